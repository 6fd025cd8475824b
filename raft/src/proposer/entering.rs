//! Hands one batch to Raft, and repeats that while no majority answers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft::errors::{ClientWriteError, ForwardReason};
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use openraft::type_config::alias::OneshotReceiverOf;
use tokio::time::Instant;

use crate::leadership::Term;
use crate::machine::Raft;
use crate::types::{Batch, TypeConfig};

/// The leader's pause before it repeats a batch that Raft has refused for lack of a majority.
const AGAIN_AFTER: Duration = Duration::from_millis(10);
/// The leader repeats a batch for this long. By then the SMB servers have repeated their requests.
const AGAIN_FOR: Duration = Duration::from_secs(1);

/// A batch on its way into the log. The senders of its requests learn the outcome when their own node applies it.
pub(super) struct Entering {
    pub(super) raft: Raft,
    pub(super) term: Term,
    pub(super) batch: Batch,
    pub(super) no_quorum: Arc<AtomicBool>,
}

/// Resolves when a batch is carried out, or will not be.
type Done = OneshotReceiverOf<TypeConfig, ClientWriteResult<TypeConfig>>;

impl Entering {
    /// Hands the batch to Raft. `None` if Raft has stopped.
    pub(super) async fn begin(&self) -> Option<Done> {
        let (responder, done) = ProgressResponder::complete_only();
        self.raft.write(self.batch.clone()).responder(responder).with_leader(self.term).await.ok()?;
        Some(done)
    }

    /// Waits for the batch's outcome. Raft refuses a batch while no majority answers, so the leader repeats it. An SMB server would notice
    /// the loss of its request only much later.
    pub(super) async fn end(&self, mut done: Done) -> Option<ClientWriteResult<TypeConfig>> {
        let begun = Instant::now();
        loop {
            let result = done.await.ok();
            let no_quorum = match &result {
                Some(Ok(_)) => false,
                Some(Err(ClientWriteError::ForwardToLeader(forward))) => forward.reason == ForwardReason::LeaseExpired,
                Some(Err(_)) | None => return result,
            };
            self.no_quorum.store(no_quorum, Ordering::Relaxed);
            if !no_quorum || begun.elapsed() >= AGAIN_FOR {
                return result;
            }
            tokio::time::sleep(AGAIN_AFTER).await;
            done = self.begin().await?;
        }
    }
}
