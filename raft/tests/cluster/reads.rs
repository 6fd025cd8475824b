//! Reads that have to see all that any node has answered.

use std::time::Duration;

use futures::future::{try_join, try_join_all};
use raft::testing::TestCluster;
use raft::{Consistency, Verb};
use tokio::time::Instant;

/// The time that a message takes in each direction.
const DELAY: Duration = Duration::from_millis(10);

#[tokio::test(start_paused = true)]
async fn concurrent_reads_share_a_question_to_the_leader() {
    let cluster = TestCluster::in_memory(3).await;
    let follower = cluster.node(cluster.follower().await);
    cluster.agree().await;
    cluster.network.delay(DELAY);
    let before = cluster.network.calls(Verb::ReadIndex);
    try_join_all((0..1000).map(|_| follower.read(Consistency::Linearizable, |_| ()))).await.unwrap();
    let questions = cluster.network.calls(Verb::ReadIndex) - before;
    assert!(questions < 100, "1000 reads have asked {questions} questions");
}

#[tokio::test(start_paused = true)]
async fn a_read_takes_no_answer_to_a_question_that_began_before_it() {
    let cluster = TestCluster::in_memory(3).await;
    let follower = cluster.node(cluster.follower().await);
    cluster.agree().await;
    cluster.network.delay(DELAY);
    let duration_after = async |pause| {
        tokio::time::sleep(pause).await;
        let begun = Instant::now();
        follower.read(Consistency::Linearizable, |_| ()).await.map(|()| begun.elapsed())
    };
    let (_, later) = try_join(duration_after(Duration::ZERO), duration_after(DELAY * 3)).await.unwrap();
    // A question and its answer take four delays, with the leader's heartbeats in between.
    assert!(later >= DELAY * 4, "the later read took only {later:?}");
}
