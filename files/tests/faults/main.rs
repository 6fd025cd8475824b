//! Runs the file service of three nodes, with the real table, on storage that misbehaves. Model clients check what they see (docs/simulation.md).
//!
//! ```text
//! FAULTS_SEEDS=500 cargo test -p files --test faults -- --nocapture
//! cargo test -p files --features mutations --test faults -- --nocapture bug
//! ```

mod client;
mod cluster;
mod front;
mod history;
mod model;
mod nfs;
mod node;
mod plan;
mod round;
mod steps;
mod storage;

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use cluster::Cluster;
use plan::{Plan, Sight};
use storage::Caching;

const NODES: usize = 3;
/// How long anything that should happen is waited for.
const PATIENCE: Duration = Duration::from_secs(60);
/// The seeds of `cargo test`.
const SEEDS: u64 = 15;
/// The name of the test, which runs itself as each node.
const TEST: &str = "clients_lose_nothing_on_storage_that_misbehaves";

#[derive(Debug, Clone, Copy)]
struct Share {
    name: &'static str,
    caching: Caching,
    early_answers: bool,
    /// The share is continuously available.
    syncs_each_write: bool,
}

const SHARES: [Share; 3] = [
    Share { name: "early", caching: Caching::Daemon, early_answers: true, syncs_each_write: false },
    Share { name: "daemon", caching: Caching::Daemon, early_answers: false, syncs_each_write: false },
    Share { name: "kernel", caching: Caching::Kernel, early_answers: false, syncs_each_write: true },
];

fn setting(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|value| value.parse().expect("a number"))
}

fn happens_within(time: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let begun = Instant::now();
    while !condition() {
        if begun.elapsed() > time {
            return false;
        }
        std::thread::sleep((begun.elapsed() / 32).clamp(Duration::from_micros(200), Duration::from_millis(50)));
    }
    true
}

fn wait_until(what: &str, condition: impl FnMut() -> bool) {
    assert!(happens_within(PATIENCE, condition), "waited in vain until {what}");
}

#[test]
fn clients_lose_nothing_on_storage_that_misbehaves() {
    if let Ok(setup) = std::env::var(node::SETUP) {
        #[cfg(feature = "mutations")]
        if let Some(bug) = setting("FAULTS_BUG") {
            ::storage::mutation::Mutation::ALL[usize::try_from(bug).unwrap()].choose();
        }
        return node::run(&serde_json::from_str(&setup).expect("the test has written it"));
    }
    let mut cluster = match Cluster::mount() {
        Ok(cluster) => cluster,
        Err(why) => return eprintln!("SKIPPED, since this machine cannot mount FUSE: {why}"),
    };
    (0..NODES).for_each(|node| cluster.start(node));
    let (first, count) = (setting("FAULTS_FIRST_SEED").unwrap_or(0), setting("FAULTS_SEEDS"));
    let named = |seed| format!("seed {seed}; to repeat it: FAULTS_FIRST_SEED={seed} FAULTS_SEEDS=1");
    let rounds = |seeds: Range<u64>| seeds.flat_map(|seed| [false, true].map(|with_nfs| (named(seed), Plan::of(seed, with_nfs))));
    let mut met = BTreeMap::<Sight, u64>::new();
    for round in rounds(first..first + count.unwrap_or(SEEDS)) {
        play(&mut cluster, round, count == Some(1), &mut met);
    }
    for (number, plan) in steps::plans().enumerate().filter(|_| count.is_none()) {
        play(&mut cluster, (format!("step {number}"), plan), false, &mut met);
    }
    // On a busy machine a request can fail before it meets its fault. Further seeds make up for that.
    for (name, plan) in rounds(first + SEEDS..first + 20 * SEEDS).filter(|_| count.is_none()) {
        if Sight::all().any(|sight| !met.contains_key(&sight) && sight.may_come_in(&plan)) {
            play(&mut cluster, (name, plan), false, &mut met);
        }
    }
    println!("the rounds have seen: {met:?}");
    let missing: Vec<_> = Sight::all().filter(|sight| count.is_none() && !met.contains_key(sight)).collect();
    assert!(missing.is_empty(), "no round has seen {missing:?}");
}

/// Plays a round, and counts what it sees. Prints the history if the round fails, or if the caller `wants_history`.
fn play(cluster: &mut Cluster, (name, plan): (String, Plan), wants_history: bool, met: &mut BTreeMap<Sight, u64>) {
    let nfs = if plan.nfs.contains(&true) { ", with NFS clients" } else { "" };
    let round = name.split(';').next().unwrap_or_default();
    eprintln!("{round}: {:?} during {:?} on the share {}{nfs}", plan.fault, plan.struck, plan.share.name);
    let played = catch_unwind(AssertUnwindSafe(|| round::play(cluster, &plan)));
    if played.is_err() || wants_history {
        eprintln!("the history of {round}:\n{}", cluster.history);
        cluster.print_logs();
    }
    for sight in played.unwrap_or_else(|_| panic!("found by {name}")) {
        *met.entry(sight).or_default() += 1;
    }
}

/// A bug stays switched on, so each gets a cluster of its own.
#[cfg(feature = "mutations")]
#[test]
fn each_bug_made_on_purpose_is_found() {
    for (number, bug) in ::storage::mutation::Mutation::ALL.into_iter().enumerate() {
        let mut run = std::process::Command::new(std::env::current_exe().unwrap());
        run.args(["--exact", TEST, "--nocapture"]).env("FAULTS_BUG", number.to_string()).env("FAULTS_SEEDS", "500");
        let said = String::from_utf8(run.output().unwrap().stderr).unwrap();
        if said.contains("SKIPPED") {
            return eprint!("{said}");
        }
        let found = said.lines().find(|line| line.starts_with("found by")).unwrap_or_else(|| panic!("no seed finds {bug:?}"));
        let why = said.lines().find_map(|line| line.strip_prefix(round::WRONG)).unwrap_or_else(|| panic!("with {bug:?}:\n{said}"));
        println!("{bug:?}: {}: {why}", found.split(';').next().unwrap_or_default());
    }
}
