//! Changes that nobody finishes.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::ChangeMembers;

use super::Metrics;
use crate::testing::TestCluster;

#[tokio::test(start_paused = true)]
async fn a_change_of_the_voters_that_was_left_half_done_is_finished() {
    let cluster = TestCluster::in_memory(5).await;
    let leader = cluster.leader().await;
    // If two of five voters are removed, an old and a new majority may share no node, so the change takes two steps.
    let gone: BTreeSet<_> = cluster.nodes().map(|(node, _)| *node).filter(|node| *node != leader).take(2).collect();
    cluster.network.delay(Duration::from_millis(10));
    let raft = cluster.node(leader).peer().raft;
    let change = raft.change_membership(ChangeMembers::RemoveVoters(gone), true);
    let sets = async |number: usize| {
        let patience = Some(Duration::from_secs(60));
        let are = move |metrics: &Metrics| metrics.membership_config.membership().get_joint_config().len() == number;
        raft.wait(patience).metrics(are, "sets of voters").await
    };
    tokio::select! {
        biased;
        // The first step is in the log, and whoever would take the second is not there any more.
        begun = sets(2) => drop(begun.expect("it begins")),
        changed = change => panic!("too quick to be left half done: {changed:?}"),
    }
    sets(1).await.expect("it is finished");
}
