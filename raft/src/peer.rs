//! What a node answers other nodes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest};
use openraft::type_config::alias::InstantOf;
use openraft::{Instant as _, RaftState, ReadPolicy};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use crate::codec::CodecError;
use crate::codec::entry::decode_batch;
use crate::codec::peer::{DescriptionRecord, PeerMessage, ReadIndexRecord, decode_vote_request};
use crate::error::PeerError;
use crate::leadership::{Heard, Leadership};
use crate::machine::Raft;
use crate::pace::Pace;
use crate::proposer::{Proposal, Proposer};
use crate::receive::receive;
use crate::store::{SnapshotFile, SnapshotStore};
use crate::transport::Verb;
use crate::types::{Batch, NodeId, TypeConfig, Vote};

/// Far less than the second after which a leader gives a stream up.
const REPEAT_HELD_FOR: Duration = Duration::from_millis(50);

type Snapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, SnapshotFile>;

/// The answering side of [`Transport`](crate::Transport): the peer service calls it with what arrives. Cheap to clone.
#[derive(Clone)]
pub struct PeerEndpoint {
    pub(crate) raft: Raft,
    pub(crate) proposer: Proposer,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) heard: Heard,
    pub(crate) pace: Pace,
    /// The newest level of the lease rules that this node takes part in.
    pub(crate) rule_level: u32,
}

impl std::fmt::Debug for PeerEndpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PeerEndpoint").field("leadership", &*self.leadership.borrow()).finish_non_exhaustive()
    }
}

impl PeerEndpoint {
    /// Answers one request.
    pub async fn call(&self, verb: Verb, message: Bytes) -> Result<Bytes, PeerError> {
        match verb {
            Verb::Heartbeat => self.heartbeat(message).await,
            Verb::Vote => {
                let own_vote = self.raft.server_metrics().borrow_watched().vote;
                let request = decode_vote_request(message, Some(own_vote)).map_err(|error| malformed(&error))?;
                self.raft.vote(request).await.map(|response| response.encode()).map_err(stopping)
            }
            Verb::PreVote => {
                let request = decode::<VoteRequest<TypeConfig>>(message)?;
                self.raft.pre_vote(request).await.map(|response| response.encode()).map_err(stopping)
            }
            Verb::TransferLeader => {
                let request = decode::<TransferLeaderRequest<TypeConfig>>(message)?;
                self.raft.handle_transfer_leader(request).await.map(|response| response.encode()).map_err(stopping)
            }
            Verb::ReadIndex => self.read_index().await,
            Verb::Describe => Ok(DescriptionRecord { rule_level: self.rule_level }.encode()),
        }
    }

    /// Appends a stream of entries; responses in the order of the requests.
    pub fn append(&self, from: NodeId, requests: BoxStream<'static, Bytes>) -> BoxStream<'static, Result<Bytes, PeerError>> {
        // An unreadable request ends the stream of requests; what was readable before it is answered first.
        let unreadable = Arc::new(Mutex::new(None));
        let found = Arc::clone(&unreadable);
        let requests = requests
            .map(<AppendEntriesRequest<TypeConfig> as PeerMessage>::decode)
            .scan((), move |(), decoded| {
                let request = decoded
                    .map_err(|error| {
                        tracing::warn!(%from, %error, "cannot decode an AppendEntries request; closing the stream");
                        *found.lock() = Some(error);
                    })
                    .ok();
                std::future::ready(request)
            })
            .boxed();
        let heard = self.heard.clone();
        let results = self.raft.stream_append(requests).map(move |result| match result {
            Ok(result) => {
                if accepted(&result) {
                    heard.note();
                }
                Ok(result.encode())
            }
            Err(fatal) => Err(stopping(fatal)),
        });
        let results = with_repeats_held(results.boxed());
        let last = futures::stream::once(async move {
            let error = unreadable.lock().take();
            error.map(|error: CodecError| Err(PeerError::Malformed(error.to_string())))
        });
        results.chain(last.filter_map(std::future::ready)).boxed()
    }

    /// Receives and installs a snapshot. An error in the stream of chunks abandons it.
    pub async fn snapshot(
        &self,
        from: NodeId,
        mut chunks: BoxStream<'static, Result<Bytes, PeerError>>,
    ) -> Result<Bytes, PeerError> {
        let head = chunks.next().await.ok_or_else(|| PeerError::Malformed("the snapshot stream is empty".to_owned()))??;
        let vote = decode::<Vote>(head)?;
        let file = receive(self.snapshots.clone(), chunks).await?;
        tracing::info!(%from, meta = %file.meta(), bytes = file.size(), "installing a snapshot of the leader");
        let meta = file.meta().clone();
        let response = self.raft.install_full_snapshot(vote, Snapshot { meta, snapshot: file }).await.map_err(stopping)?;
        Ok(response.vote.encode())
    }

    async fn heartbeat(&self, message: Bytes) -> Result<Bytes, PeerError> {
        let request = decode::<AppendEntriesRequest<TypeConfig>>(message)?;
        let previous = request.prev_log_id;
        let (vote, has_entries) = (request.vote, !request.entries.is_empty());
        // Consensus answers only when all that came before is on disk, also when there is nothing new. But a leader that hears nothing while the disks are
        // busy takes itself for cut off, and refuses everything.
        let result: AppendResult<TypeConfig> = tokio::select! {
            biased;
            response = self.raft.append_entries(request) => response.map_err(stopping)?,
            true = self.follows(vote), if !has_entries => Ok(previous),
        };
        if accepted(&result) {
            self.heard.note();
        }
        Ok(result.encode())
    }

    /// Waits until consensus has noted a heartbeat of this leader. From then on this node elects no other for a while; that needs no disk.
    async fn follows(&self, leader: Vote) -> bool {
        let begun = InstantOf::<TypeConfig>::now();
        let (told, follows) = oneshot::channel();
        let look = move |state: &RaftState<TypeConfig>| {
            let heard = state.vote_last_modified().is_some_and(|heard| heard >= begun);
            // The receiver is gone if consensus has answered before.
            let _unheard = told.send(*state.vote_ref() == leader && heard);
        };
        self.raft.external_request(look).await.is_ok() && follows.await.unwrap_or(false)
    }

    /// Hands requests of another node to the proposer, batch after batch, until the stream ends; waits while there is no room for them.
    /// That they were taken says nothing of their outcome.
    ///
    /// # Errors
    /// Why no more are taken: the sender brings everything that it has no outcome of to the leader again.
    pub async fn forward(&self, from: NodeId, mut batches: BoxStream<'static, Bytes>) -> Result<(), PeerError> {
        while let Some(batch) = batches.next().await {
            self.take_forward(from, batch).await?;
        }
        Ok(())
    }

    async fn take_forward(&self, from: NodeId, batch: Bytes) -> Result<(), PeerError> {
        let entries = decode_batch(&Batch(batch)).map_err(|error| malformed(&error))?.entries;
        if entries.iter().any(|entry| entry.request.is_none()) {
            return Err(PeerError::Malformed("a forwarded command has no request id".to_owned()));
        }
        let leadership = self.leadership.borrow().clone();
        if leadership.mine.is_none() {
            return Err(PeerError::NotLeader { leader: leadership.leader });
        }
        tracing::trace!(%from, requests = entries.len(), "forwarded");
        self.pace.forwarded(from, &entries);
        let proposals = entries.into_iter().map(|entry| Proposal::new(entry.request, entry.action)).collect();
        self.proposer.offer_patiently(proposals).await.map_err(|_| stopping("shutdown"))
    }

    async fn read_index(&self) -> Result<Bytes, PeerError> {
        let index = read_index(&self.raft, &self.leadership).await?;
        // The reader may be a learner, and waits for this index.
        self.pace.hurry_all();
        Ok(ReadIndexRecord { index }.encode())
    }
}

/// Holds back a response that says the same as the one before, so that it travels with the next. It answers the news of a commit, and would wake the
/// leader for nothing.
fn with_repeats_held<T: Clone + PartialEq + Send + 'static, E: Send + 'static>(
    responses: BoxStream<'static, Result<T, E>>,
) -> impl Stream<Item = Result<T, E>> {
    futures::stream::unfold((Box::pin(responses.peekable()), None), |(mut responses, last)| async move {
        let response = responses.next().await?;
        let said = response.as_ref().ok().cloned();
        if said.is_some() && said == last {
            tokio::time::timeout(REPEAT_HELD_FOR, responses.as_mut().peek().map(drop)).await.ok();
        }
        Some((response, (responses, said)))
    })
}

/// Up to where a reader must have applied to see all that was answered before now. Asks a majority; only the leader can.
pub(crate) async fn read_index(raft: &Raft, leadership: &watch::Receiver<Leadership>) -> Result<u64, PeerError> {
    match raft.get_read_log_id(ReadPolicy::ReadIndex).await {
        Ok((read, _applied)) => Ok(read.index()),
        Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(_))) => {
            Err(PeerError::NotLeader { leader: leadership.borrow().other().cloned() })
        }
        Err(RaftError::APIError(error)) => Err(PeerError::Busy(error.to_string())),
        Err(RaftError::Fatal(fatal)) => Err(stopping(fatal)),
    }
}

/// Whether the sender of an append was taken for the leader.
fn accepted(result: &AppendResult<TypeConfig>) -> bool {
    !matches!(result, Err(AppendError::HigherVote(_)))
}

fn decode<M: PeerMessage>(message: Bytes) -> Result<M, PeerError> {
    M::decode(message).map_err(|error| malformed(&error))
}

fn malformed(error: &CodecError) -> PeerError {
    PeerError::Malformed(error.to_string())
}

fn stopping(error: impl std::fmt::Display) -> PeerError {
    PeerError::Stopping(error.to_string())
}
