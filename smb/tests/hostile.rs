//! The functions that the fuzz targets run, as ordinary tests: the corpus, and some random input.

#[path = "hostile/connection.rs"]
mod connection;
#[path = "hostile/frames.rs"]
mod frames;
#[path = "hostile/limits.rs"]
mod limits;
#[path = "hostile/order.rs"]
mod order;
#[path = "hostile/peer.rs"]
mod peer;
#[path = "hostile/reading.rs"]
mod reading;
#[path = "hostile/stage.rs"]
mod stage;

use fuzz_input::{Shown, corpus, panics, random, watch_for_panics};
use smb_wire::wire;
use stage::Stage;

/// How many random inputs are tried.
const RANDOM: usize = 1000;
/// The fuzz target for whole connections, as an ordinary test.
const RANDOM_CONNECTIONS: usize = 100;

#[test]
fn frames_are_read_or_refused() {
    let corpus = corpus("frames");
    let mut taken = 0;
    for input in &corpus {
        let _shown = Shown(input);
        taken += frames::run(input);
    }
    assert!(taken > 20, "the corpus leads nowhere: {taken} frames were taken");
    for input in random(&corpus, RANDOM) {
        let _shown = Shown(&input);
        frames::run(&input);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_left_of_a_connection_whatever_came_on_it() {
    watch_for_panics();
    let stage = Stage::set(smb::Limits::default()).await;
    let corpus = corpus("connection");
    let mut answered = 0;
    for input in corpus.iter().cloned().chain(random(&corpus, RANDOM_CONNECTIONS)) {
        let _shown = Shown(&input);
        answered += connection::run(&stage, &input).await;
        assert_eq!(panics(), 0, "a task of the server has panicked");
    }
    assert!(answered > 100, "the corpus leads nowhere: {answered} requests were answered");
    stage.strike().await;
}
