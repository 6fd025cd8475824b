//! A simulation of promises: the real table and real holders, with model clients, model storage and a network that fails (docs/simulation.md).
//!
//! ```text
//! PROMISES_SEEDS=10000 cargo test -p lease --test promises -- --nocapture
//! cargo test -p lease --features mutations --test promises -- --nocapture bug
//! ```

mod client;
mod reconnect;
#[path = "../naive/rng.rs"]
mod rng;
mod server;
mod world;

use std::collections::BTreeMap;

use world::World;

/// A run that has not met each of these proves nothing about it.
const DEMANDED: [&str; 9] = [
    "answers from a cache",
    "recalls",
    "recalls confirmed after a close",
    "recalls missed",
    "closes deferred",
    "opens refused",
    "free writes",
    "renames",
    "second lives",
];

fn setting(name: &str) -> Option<usize> {
    Some(std::env::var_os(name)?.to_str().and_then(|text| text.parse().ok()).expect("the setting is a number, as 500 is"))
}

#[test]
fn no_cache_hides_an_answered_change() {
    #[cfg(feature = "mutations")]
    if let Some(bug) = setting("PROMISES_BUG") {
        lease::mutation::Mutation::OF_PROMISES[bug].choose();
    }
    let (first, mut marks) = (setting("PROMISES_FIRST_SEED").unwrap_or(0), BTreeMap::<&str, u64>::new());
    let seeds = setting("PROMISES_SEEDS").unwrap_or(100);
    for seed in first..first + seeds {
        let met = std::panic::catch_unwind(|| World::new(seed as u64, seeds == 1).run())
            .unwrap_or_else(|_| panic!("found by seed {seed}"));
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
    for (number, bug) in lease::mutation::Mutation::OF_PROMISES.iter().enumerate() {
        let mut run = std::process::Command::new(std::env::current_exe().unwrap());
        run.args(["no_cache", "--nocapture"]).env("PROMISES_BUG", number.to_string()).env("PROMISES_SEEDS", "2000");
        let said = String::from_utf8(run.output().unwrap().stderr).unwrap();
        let found = said.lines().find(|line| line.starts_with("found by")).unwrap_or_else(|| panic!("no seed finds {bug:?}"));
        println!("{bug:?}: {found}: {}", said.lines().nth(2).unwrap_or_default());
    }
}
