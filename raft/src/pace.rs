//! Lets the leader send entries to learners in batches.
//!
//! No commit waits for a learner, and each message costs the learner a write to its disk. So a learner gets its entries every [`BATCH_EVERY`], and at
//! once if one of its SMB servers waits for them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use lease::{Action, ActionEntry, Command, Effect, Operation, ServerId};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::AppendEntriesRequest;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::machine::Raft;
use crate::types::{NodeId, TypeConfig};

/// The longest time for which the leader keeps a committed entry from a learner.
const BATCH_EVERY: Duration = Duration::from_millis(50);

/// The learners, and the nodes that SMB servers are attached to. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Pace(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    /// Each with the signal that ends its pause.
    learners: BTreeMap<NodeId, Arc<Notify>>,
    /// The learner that has last forwarded a request of each server.
    attached: BTreeMap<ServerId, NodeId>,
}

impl Pace {
    /// Follows the membership until consensus ends.
    pub(crate) async fn follow(self, raft: Raft) {
        let mut metrics = raft.server_metrics();
        loop {
            let learners: Vec<NodeId> = metrics.borrow_and_update().membership_config.membership().learner_ids().collect();
            self.set_learners(&learners);
            if metrics.changed().await.is_err() {
                return;
            }
        }
    }

    fn set_learners(&self, learners: &[NodeId]) {
        self.hurry_all();
        let mut known = self.0.lock();
        known.learners = learners.iter().map(|node| (*node, known.learners.get(node).cloned().unwrap_or_default())).collect();
        known.attached.retain(|_, node| learners.contains(node));
    }

    /// Notes the node through which these requests have come.
    pub(crate) fn forwarded(&self, from: NodeId, entries: &[ActionEntry]) {
        let mut known = self.0.lock();
        let is_learner = known.learners.contains_key(&from);
        for server in entries.iter().filter_map(|entry| Some(entry.request?.id.server)) {
            if is_learner && known.attached.len() < lease::limits::SERVERS_MAX {
                known.attached.insert(server, from);
            } else {
                known.attached.remove(&server);
            }
        }
    }

    /// Ends the pause of each learner that has to know of an entry which this node has applied.
    pub(crate) fn applied(&self, entry: &ActionEntry, effects: &[Effect]) {
        // Every node answers opens for attributes from its own table, and these have to see a pending deletion.
        if matches!(entry.action, Action::Command(Command::Operate { operation: Operation::Dispose { .. }, .. })) {
            return self.hurry_all();
        }
        let known = self.0.lock();
        for effect in effects.iter().filter(|_| !known.attached.is_empty()) {
            if let Some(hurry) = known.attached.get(&effect.server().0).and_then(|node| known.learners.get(node)) {
                hurry.notify_one();
            }
        }
    }

    /// Ends the pause of all learners.
    pub(crate) fn hurry_all(&self) {
        self.0.lock().learners.values().for_each(|hurry| hurry.notify_one());
    }

    /// The requests for a node, with a pause after each if it is a learner. Consensus puts all entries that gather meanwhile into the next one.
    pub(crate) fn paced<S>(&self, node: NodeId, requests: S) -> impl Stream<Item = S::Item> + Send + use<S>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin,
    {
        futures::stream::unfold((self.clone(), requests, false), move |(pace, mut requests, pauses)| async move {
            let hurry = pace.0.lock().learners.get(&node).filter(|_| pauses).cloned();
            if let Some(hurry) = hurry {
                tokio::time::timeout(BATCH_EVERY, hurry.notified()).await.ok();
            }
            let request = requests.next().await?;
            // A learner that catches up gets no pause.
            let has_all = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id) >= request.leader_commit;
            Some((request, (pace, requests, has_all)))
        })
    }
}

#[cfg(test)]
mod tests {
    use lease::{Incarnation, LogTime, NoticeNumber, Request, RequestId, Sequence};
    use openraft::Vote;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_learner_that_nobody_waits_for_gets_batches() {
        let (pace, voter, learner) = (Pace::default(), NodeId::new(2), NodeId::new(4));
        pace.set_learners(&[learner]);
        let heartbeat = || AppendEntriesRequest {
            vote: Vote::new(1, NodeId::new(1)),
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        };
        let [mut to_voter, mut to_learner] =
            [voter, learner].map(|node| pace.paced(node, futures::stream::repeat_with(heartbeat)).boxed());
        let pause = async |requests: &mut futures::stream::BoxStream<'_, _>| {
            let begun = Instant::now();
            requests.next().await;
            begun.elapsed()
        };
        assert_eq!([pause(&mut to_voter).await, pause(&mut to_voter).await], [Duration::ZERO; 2]);
        assert_eq!([pause(&mut to_learner).await, pause(&mut to_learner).await], [Duration::ZERO, BATCH_EVERY]);

        let id = RequestId { server: ServerId::new(7), incarnation: Incarnation::new(1), sequence: Sequence::new(1) };
        let request = Some(Request { id, floor: Sequence::new(1), notices_seen: NoticeNumber::new(0) });
        let entry = ActionEntry::new(LogTime::ZERO, request, Command::RenewServer.into());
        for (through, expected) in [(learner, Duration::ZERO), (voter, BATCH_EVERY)] {
            pace.forwarded(through, std::slice::from_ref(&entry));
            pace.applied(&entry, &[Effect::Parked { to: id }]);
            assert_eq!(pause(&mut to_learner).await, expected, "a request through {through}");
        }
    }
}
