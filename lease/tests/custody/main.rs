//! A simulation of custody: the real table and real custodians, with model clients, a model file system and a network that fails.
//!
//! ```text
//! CUSTODY_SEEDS=20000 cargo test -p lease --test custody -- --nocapture
//! cargo test -p lease --features mutations --test custody -- --nocapture bug
//! ```

#![expect(clippy::print_stdout, reason = "a single seed prints its log")]

mod caches;
mod check;
mod client;
mod orphans;
#[path = "../naive/rng.rs"]
mod rng;
mod server;
mod world;

use std::collections::BTreeMap;

#[cfg(feature = "mutations")]
use lease::mutation::Mutation;
use world::World;

/// A run that has not met each of these proves nothing about it.
const DEMANDED: [&str; 21] = [
    "early opens",
    "early closes",
    "early renames",
    "early deletions",
    "records",
    "records refused",
    "recalls",
    "requests held back",
    "clients dropped",
    "files moved during their open",
    "opens reconnected",
    "servers killed",
    "private files cached",
    "promises beside another's custody",
    "early attributes",
    "early opens beside a folder's lease",
    "clients that leave a living server",
    "orphans reclaimed",
    "orphans ended by another client",
    "reclaims that wait",
    "marks for deletion recorded",
];

fn setting(name: &str) -> Option<usize> {
    Some(std::env::var_os(name)?.to_str().and_then(|text| text.parse().ok()).expect("the setting is a number, as 500 is"))
}

#[test]
fn early_answers_are_those_of_the_log() {
    #[cfg(feature = "mutations")]
    if let Some(bug) = setting("CUSTODY_BUG") {
        Mutation::OF_CUSTODY[bug].choose();
    }
    let (first, mut marks) = (setting("CUSTODY_FIRST_SEED").unwrap_or(0), BTreeMap::<&str, u64>::new());
    let seeds = setting("CUSTODY_SEEDS").unwrap_or(150);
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
    for (number, bug) in Mutation::OF_CUSTODY.iter().enumerate() {
        let mut run = std::process::Command::new(std::env::current_exe().unwrap());
        run.args(["early_answers", "--nocapture"]).env("CUSTODY_BUG", number.to_string()).env("CUSTODY_SEEDS", "2000");
        let said = String::from_utf8(run.output().unwrap().stderr).unwrap();
        let found = said.lines().find(|line| line.starts_with("found by")).unwrap_or_else(|| panic!("no seed finds {bug:?}"));
        println!("{bug:?}: {found}: {}", said.lines().nth(2).unwrap_or_default());
    }
}
