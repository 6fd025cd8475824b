//! Elects a successor at once when the death of the leader is reported.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::TransferLeaderRequest;

use super::Coordinator;
use crate::types::NodeId;

/// The time that one voter has to ask for votes before the next one does. It fails if it is down or lacks entries.
const TURN: Duration = Duration::from_millis(25);

impl Coordinator {
    /// Stands for election without waiting for an election timeout, if this node follows the dead one. The voters take turns by their ids.
    ///
    /// A wrong report only costs an election: no read and no grant rests on the time for which followers refuse votes.
    #[doc(hidden)]
    pub fn succeed(&self, dead: NodeId) -> BoxFuture<'_, ()> {
        async move {
            let (node, raft) = (self.node(), &self.inner.raft);
            let metrics = raft.server_metrics().borrow_watched().clone();
            let turn =
                metrics.membership_config.membership().voter_ids().filter(|voter| *voter != dead).position(|voter| voter == node);
            let may_stand = metrics.current_leader == Some(dead) && self.inner.may_lead.load(Ordering::Relaxed);
            let Some(turn) = turn.filter(|_| may_stand) else { return };
            tokio::time::sleep(TURN * u32::try_from(turn).unwrap_or(u32::MAX)).await;
            // The node hands itself the dead leader's office. openraft ignores that if the node has voted for another since.
            if let Err(error) = raft.handle_transfer_leader(TransferLeaderRequest::new(metrics.vote, node, None)).await {
                tracing::debug!(%error, "Raft has ended, so this node does not succeed the dead leader");
            }
        }
        .boxed()
    }
}
