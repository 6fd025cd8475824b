//! What is seen of the nodes from outside.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use raft::types::NodeId;
use rpc::proto::v1::StatusResponse;
use tenure_common::exit::Failure;
use tenure_common::status::nodes;
use tenure_sdk::Admin;

use super::Testbed;
use crate::local::agreed_leader;

/// How often the nodes are asked; the time without a leader is measured no finer than this.
const ASK_EVERY: Duration = Duration::from_millis(5);
/// How long one answer may take.
const ANSWER_WITHIN: Duration = Duration::from_millis(500);

/// Who leads, since which term, and when that was seen.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Leadership {
    pub(crate) node: NodeId,
    pub(crate) term: u64,
    pub(crate) seen: Instant,
}

async fn statuses(addresses: &BTreeMap<NodeId, String>) -> BTreeMap<NodeId, StatusResponse> {
    let answers = nodes::statuses(&Admin::new(addresses.values(), ANSWER_WITHIN), addresses).await;
    answers.into_iter().filter_map(|(id, answer)| Some((id, answer.ok()?))).collect()
}

/// Waits until one of these nodes says that it leads, in a term after `term`.
pub(crate) async fn leader(addresses: &BTreeMap<NodeId, String>, term: u64) -> Leadership {
    loop {
        let answers = statuses(addresses).await;
        let leading = answers.values().filter(|answer| answer.leader == Some(answer.node) && answer.term > term);
        let leads = leading.max_by_key(|answer| answer.term);
        if let Some(leads) = leads {
            return Leadership { node: NodeId::new(leads.node), term: leads.term, seen: Instant::now() };
        }
        tokio::time::sleep(ASK_EVERY).await;
    }
}

/// Waits until all nodes of the testbed belong to the cluster and follow one leader. Fails when one of them falls.
pub(crate) async fn formed(testbed: &Testbed, addresses: &BTreeMap<NodeId, String>) -> Result<Leadership, Failure> {
    loop {
        testbed.none_fell()?;
        let members: Vec<_> = statuses(addresses).await.into_values().filter(|answer| answer.formed).collect();
        if let Some((node, term)) = agreed_leader(&members, addresses.len()) {
            return Ok(Leadership { node: NodeId::new(node), term, seen: Instant::now() });
        }
        tokio::time::sleep(ASK_EVERY).await;
    }
}

/// Waits until `node` has applied as much as any other node knows to be committed.
pub(crate) async fn caught_up(testbed: &Testbed, addresses: &BTreeMap<NodeId, String>, node: NodeId) -> Result<u64, Failure> {
    loop {
        testbed.none_fell()?;
        let answers = statuses(addresses).await;
        let goal = answers.iter().filter(|(id, _)| **id != node).map(|(_, answer)| answer.committed_index).max();
        if let (Some(own), Some(goal)) = (answers.get(&node), goal)
            && own.formed
            && own.applied_index >= goal
        {
            return Ok(own.applied_index);
        }
        tokio::time::sleep(ASK_EVERY).await;
    }
}
