//! Simulated clusters: a few seeds, and the proof that a seed repeats.

use cluster_tests::cluster::sim;
use cluster_tests::sim::fleet::{Plan, Summary};
use cluster_tests::sim::marks::{DEMANDED_OF_CUSTODY, DEMANDED_OF_INTENTS, DEMANDED_OF_NFS};

fn run(seeds: Vec<u64>, seconds: u64, twice: bool) -> Summary {
    check(&Plan { seeds, seconds, twice, grpc: false, nfs: false, mutation: None })
}

fn check(plan: &Plan) -> Summary {
    // A plan uses all processors, and a seed fails after a minute of real time. So the tests take turns.
    static TURN: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
    let _turn = TURN.lock();
    let summary = plan.run(sim().expect("the program that runs seeds")).expect("seeds can be run");
    assert!(summary.failures.is_empty(), "{:?}", summary.failures);
    summary
}

#[test]
fn clusters_keep_their_promises_while_everything_goes_wrong() {
    let summary = run((0..4).collect(), 3, false);
    assert!(summary.marks.count("requests answered") > 20, "{summary:?}");
}

#[test]
fn a_cluster_recovers_from_a_long_time_of_faults() {
    run(vec![17, 18], 30, false);
}

#[test]
fn a_seed_repeats_to_the_byte() {
    run(vec![100], 2, true);
}

#[test]
fn the_same_holds_over_grpc() {
    let summary = check(&Plan { seeds: vec![0, 1, 2], seconds: 2, twice: true, grpc: true, nfs: false, mutation: None });
    assert!(summary.marks.count("requests answered") > 20, "{summary:?}");
}

#[test]
fn nfs_clients_keep_their_opens_and_locks_for_their_lease_time() {
    let summary = check(&Plan { seeds: vec![4, 6, 14], seconds: 12, twice: false, grpc: false, nfs: true, mutation: None });
    assert!(summary.marks.missing(DEMANDED_OF_NFS).is_empty() && summary.marks.count("server crashes") > 0, "{summary:?}");
    let summary = check(&Plan { seeds: vec![14], seconds: 3, twice: true, grpc: true, nfs: true, mutation: None });
    assert!(summary.marks.count("NFS locks granted") > 0, "{summary:?}");
}

#[test]
fn renames_and_early_answers_hold_wherever_their_server_dies() {
    let summary = check(&Plan { seeds: vec![4, 5, 6, 7], seconds: 5, twice: false, grpc: true, nfs: true, mutation: None });
    assert_eq!(summary.marks.missing(&[DEMANDED_OF_INTENTS, DEMANDED_OF_CUSTODY].concat()), [""; 0], "{summary:?}");
}
