//! A simulation of failovers: the real table, with model servers and with model clients that come
//! back as Linux and Macs do (docs/simulation.md).
//!
//! ```text
//! FAILOVER_SEEDS=10000 cargo test -p lease --test failover -- --nocapture
//! cargo test -p lease --features mutations --test failover -- --nocapture bug
//! ```

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "the models are parts of a test, and a single seed prints its log")]

mod client;
mod comeback;
mod programs;
#[path = "../naive/rng.rs"]
mod rng;
mod server;
mod world;

use std::collections::BTreeMap;

use world::World;

/// A run that has not met each of these proves nothing about it.
const DEMANDED: [&str; 12] = [
    "drains",
    "kills",
    "long absences",
    "hours of rest",
    "reconnects",
    "reclaims",
    "borrowed opens",
    "forgotten opens",
    "locks refused",
    "opens refused",
    "reads from a cache",
    "losses reported",
];

fn setting(name: &str) -> Option<usize> {
    Some(std::env::var_os(name)?.to_str().and_then(|text| text.parse().ok()).expect("the setting is a number, as 500 is"))
}

#[test]
fn a_client_that_comes_back_loses_nothing_and_any_other_is_told() {
    #[cfg(feature = "mutations")]
    if let Some(bug) = setting("FAILOVER_BUG") {
        lease::mutation::Mutation::OF_FAILOVER[bug].choose();
    }
    let first = setting("FAILOVER_FIRST_SEED").unwrap_or(0);
    let seeds = setting("FAILOVER_SEEDS").unwrap_or(60);
    let mut marks = BTreeMap::<&str, u64>::new();
    for seed in first..first + seeds {
        let run = || World::new(seed as u64, seeds == 1).run();
        let met = std::panic::catch_unwind(run).unwrap_or_else(|_| panic!("found by seed {seed}"));
        for (mark, times) in met {
            *marks.entry(mark).or_default() += times;
        }
    }
    println!("{marks:#?}");
    assert_eq!(DEMANDED.iter().find(|mark| !marks.contains_key(**mark)), None);
}

/// A bug stays switched on, so each gets a process of its own.
#[cfg(feature = "mutations")]
#[test]
fn each_bug_made_on_purpose_is_found() {
    for (number, bug) in lease::mutation::Mutation::OF_FAILOVER.iter().enumerate() {
        let mut run = std::process::Command::new(std::env::current_exe().unwrap());
        run.args(["a_client", "--nocapture"]).env("FAILOVER_BUG", number.to_string()).env("FAILOVER_SEEDS", "2000");
        let said = String::from_utf8(run.output().unwrap().stderr).unwrap();
        let found = said.lines().find(|line| line.starts_with("found by")).unwrap_or_else(|| panic!("no seed finds {bug:?}"));
        println!("{bug:?}: {found}: {}", said.lines().nth(2).unwrap_or_default());
    }
}
