//! openraft's network on top of a [`Transport`]: encodes, decodes, and translates errors.

use std::convert::Infallible;
use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::metrics::RaftServerMetrics;
use openraft::network::{Backoff, RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::WatchReceiverOf;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::codec::peer::PeerMessage;
use crate::error::TransportError;
use crate::pace::Pace;
use crate::runtime::unhurried;
use crate::store::SnapshotFile;
use crate::transport::{Transport, Verb};
use crate::types::{Member, NodeId, TypeConfig, Vote};

type RpcError = RPCError<TypeConfig>;
type Snapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, SnapshotFile>;
type Responses = BoxStream<'static, Result<Bytes, TransportError>>;

/// How long a node may take to grant a vote: its disk may be busy. The candidate may have asked again by then, or follow another leader.
const VOTE_TIMEOUT: Duration = Duration::from_secs(5);
/// The leader waits for at most so many intervals for the answer to a heartbeat.
const HEARTBEAT_INTERVALS_MAX: u32 = 4;
/// Chunks of a snapshot that are read ahead of the network.
const SNAPSHOT_CHUNKS_AHEAD: usize = 4;

/// How long a node is left alone that did not take a snapshot, at first and at most: it doubles. It may have no room for it, and each attempt
/// costs as much as one that succeeds.
const SNAPSHOT_PAUSE_MIN: Duration = Duration::from_millis(250);
/// See [`SNAPSHOT_PAUSE_MIN`].
const SNAPSHOT_PAUSE_MAX: Duration = Duration::from_secs(30);

/// The present members, once consensus runs. openraft keeps its links to a member whose address changes.
pub(crate) type Members = Arc<OnceLock<WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>>>;

/// Makes the links to the other nodes.
pub(crate) struct Links {
    node: NodeId,
    transport: Arc<dyn Transport>,
    /// How long an append may go without an answer before its stream is given up.
    append_timeout: Duration,
    snapshot_timeout: Duration,
    /// Who has not got this entry yet gets a snapshot instead of it.
    left_behind: Arc<AtomicU64>,
    pace: Pace,
    pub(crate) members: Members,
    /// The pause between two heartbeats to a learner.
    pub(crate) learner_heartbeat: Duration,
}

impl Links {
    pub(crate) fn new(
        node: NodeId,
        transport: Arc<dyn Transport>,
        append_timeout: Duration,
        snapshot_timeout: Duration,
        left_behind: Arc<AtomicU64>,
        pace: Pace,
    ) -> Links {
        let (members, learner_heartbeat) = Default::default();
        Links { node, transport, append_timeout, snapshot_timeout, left_behind, pace, members, learner_heartbeat }
    }

    fn link(&self, target: NodeId, member: &Member, purpose: Purpose) -> Link {
        Link {
            node: self.node,
            target,
            member: member.clone(),
            members: Arc::clone(&self.members),
            purpose,
            transport: Arc::clone(&self.transport),
            append_timeout: self.append_timeout,
            snapshot_timeout: self.snapshot_timeout,
            snapshot_pause: SNAPSHOT_PAUSE_MIN,
            heartbeat_intervals: 1,
            learner_heartbeat: self.learner_heartbeat,
            next_learner_heartbeat: Instant::now(),
            left_behind: Arc::clone(&self.left_behind),
            pace: self.pace.clone(),
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Links {
    type Network = Link;

    async fn new_client(&mut self, target: NodeId, node: &Member) -> Link {
        self.link(target, node, Purpose::Append)
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, node: &Member) -> Link {
        self.link(target, node, Purpose::Heartbeat)
    }
}

/// What a link is used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// Entries, on a stream with many requests under way.
    Append,
    /// Heartbeats, one call each.
    Heartbeat,
}

/// The way to one node.
pub(crate) struct Link {
    node: NodeId,
    target: NodeId,
    member: Member,
    members: Members,
    purpose: Purpose,
    transport: Arc<dyn Transport>,
    append_timeout: Duration,
    snapshot_timeout: Duration,
    snapshot_pause: Duration,
    /// How many intervals the next heartbeat may take. One would be too short for a busy follower.
    ///
    /// A heartbeat that is lost delays the next one by that time, so the number rises only after a timeout.
    heartbeat_intervals: u32,
    learner_heartbeat: Duration,
    next_learner_heartbeat: Instant,
    left_behind: Arc<AtomicU64>,
    pace: Pace,
}

impl Link {
    /// The target with its present address.
    fn member(&self) -> Member {
        let present =
            self.members.get().and_then(|all| all.borrow_watched().membership_config.membership().get_node(&self.target).cloned());
        present.unwrap_or_else(|| self.member.clone())
    }

    async fn call<Q: PeerMessage, A: PeerMessage>(
        &self,
        verb: Verb,
        action: RPCTypes,
        request: &Q,
        timeout: Duration,
    ) -> Result<A, RpcError> {
        let bytes = self
            .transport
            .call(self.target, &self.member(), verb, request.encode(), timeout)
            .await
            .map_err(|error| self.failed(&error, action, timeout))?;
        A::decode(bytes).map_err(|error| RPCError::Network(NetworkError::from_string(error)))
    }

    /// Translates an error. What openraft calls unreachable makes it pause before it tries again.
    fn failed(&self, error: &TransportError, action: RPCTypes, timeout: Duration) -> RpcError {
        match error {
            TransportError::Timeout => RPCError::Timeout(Timeout { action, id: self.node, target: self.target, timeout }),
            TransportError::Unreachable(_) | TransportError::Refused(_) | TransportError::Remote(_) => {
                RPCError::Unreachable(Unreachable::from_string(error))
            }
        }
    }

    async fn open_stream(&self, requests: BoxStream<'static, Bytes>) -> Result<Responses, RpcError> {
        let opening = self.transport.append(self.target, &self.member(), requests);
        match tokio::time::timeout(self.append_timeout, opening).await {
            Ok(Ok(responses)) => Ok(responses),
            Ok(Err(error)) => Err(self.failed(&error, RPCTypes::AppendEntries, self.append_timeout)),
            Err(_) => Err(self.failed(&TransportError::Timeout, RPCTypes::AppendEntries, self.append_timeout)),
        }
    }

    /// The next response. A stream that ends has failed if a request is without an answer, and only then: consensus takes an error for one of what it
    /// has asked for since, and goes on with an outdated order when a stream ends without the answers.
    async fn next_response(
        &self,
        responses: &mut Responses,
        sent: &AtomicU64,
        answered: u64,
        began_at: u64,
    ) -> Option<Result<AppendResult<TypeConfig>, RpcError>> {
        let is_waiting = || sent.load(Ordering::Acquire) > answered;
        let failed = |error| self.failed(error, RPCTypes::AppendEntries, self.append_timeout);
        loop {
            let waited = is_waiting();
            let ended = match tokio::time::timeout(self.append_timeout, responses.next()).await {
                Ok(Some(Ok(bytes))) => {
                    let result = PeerMessage::decode(bytes).map_err(|error| RPCError::Network(NetworkError::from_string(error)));
                    return Some(result.and_then(|result| self.keeps_up(result, began_at)));
                }
                Ok(Some(Err(error))) => failed(&error),
                Ok(None) => RPCError::Network(NetworkError::from_string("the stream has ended")),
                Err(_) if waited => failed(&TransportError::Timeout),
                // Nothing was asked, so nothing needs to be answered.
                Err(_) => continue,
            };
            return is_waiting().then_some(Err(ended));
        }
    }

    /// Passes on what a follower has got by a stream that began at this entry, unless that is so little that he is to get a snapshot: after an
    /// error, consensus looks what he needs. Who has got nothing may be getting one already.
    fn keeps_up(&self, result: AppendResult<TypeConfig>, began_at: u64) -> Result<AppendResult<TypeConfig>, RpcError> {
        let has = result.as_ref().ok().and_then(|matched| matched.map(|id| id.index));
        has.inspect(|has| self.pace.answered(self.target, *has));
        match has.filter(|has| *has > began_at && *has < self.left_behind.load(Ordering::Relaxed)) {
            None => Ok(result),
            Some(has) => {
                tracing::warn!(follower = %self.target, has, "a follower cannot keep up with the Raft log and will get a snapshot");
                Err(RPCError::Network(NetworkError::from_string("the follower is too far behind and needs a snapshot")))
            }
        }
    }
}

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RpcError> {
        if self.pace.is_learner(self.target) {
            unhurried(tokio::time::sleep_until(self.next_learner_heartbeat)).await;
        }
        let (interval, begun) = (option.hard_ttl(), Instant::now());
        self.next_learner_heartbeat = begun + self.learner_heartbeat;
        let calling = self.call(Verb::Heartbeat, RPCTypes::AppendEntries, &rpc, interval * self.heartbeat_intervals);
        let result = unhurried(calling).await;
        self.heartbeat_intervals =
            if begun.elapsed() < interval { 1 } else { (self.heartbeat_intervals * 2).min(HEARTBEAT_INTERVALS_MAX) };
        result
    }

    fn stream_append<S>(
        &mut self,
        mut input: S,
        option: RPCOption,
    ) -> BoxFuture<'_, Result<BoxStream<'_, Result<AppendResult<TypeConfig>, RpcError>>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        if self.purpose == Purpose::Heartbeat {
            return stream_append_sequential(self, input, option);
        }
        Box::pin(async move {
            // The first request tells where the stream begins.
            let Some(first) = input.next().await else { return Ok(futures::stream::empty().boxed()) };
            let began_at = first.prev_log_id.map_or(0, |id| id.index);
            // It waits for its answer from here on, whatever becomes of the connection.
            let sent = Arc::new(AtomicU64::new(1));
            let counter = Arc::clone(&sent);
            let others = self.pace.paced(self.target, input).inspect(move |_| {
                counter.fetch_add(1, Ordering::AcqRel);
            });
            let input = futures::stream::once(std::future::ready(first)).chain(others);
            // Whoever reads the requests may go on when the responses are given up. What he would get then belongs to the next stream, and
            // may begin behind a hole, where the log has been purged since.
            let (wanted, given_up) = oneshot::channel::<Infallible>();
            let requests = input.take_until(given_up).map(|request| request.encode());
            let responses = self.open_stream(requests.boxed()).await?;
            let link = &*self;
            // After an error the stream ends, and openraft begins another one.
            let results = futures::stream::unfold(Some((responses, wanted, 0)), move |state| {
                let sent = Arc::clone(&sent);
                async move {
                    let (mut responses, wanted, answered) = state?;
                    let result = link.next_response(&mut responses, &sent, answered, began_at).await?;
                    let next = result.as_ref().is_ok_and(Result::is_ok).then_some((responses, wanted, answered + 1));
                    Some((result, next))
                }
            });
            Ok(results.boxed())
        })
    }

    async fn vote(&mut self, rpc: VoteRequest<TypeConfig>, _option: RPCOption) -> Result<VoteResponse<TypeConfig>, RpcError> {
        unhurried(self.call(Verb::Vote, RPCTypes::Vote, &rpc, VOTE_TIMEOUT)).await
    }

    async fn pre_vote(&mut self, rpc: VoteRequest<TypeConfig>, option: RPCOption) -> Result<VoteResponse<TypeConfig>, RpcError> {
        self.call(Verb::PreVote, RPCTypes::Vote, &rpc, option.hard_ttl()).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let chunks = snapshot_chunks(&vote, &snapshot.snapshot);
        let (target, pause) = (self.target, self.snapshot_pause);
        let sending = self.transport.snapshot(target, &self.member(), chunks, self.snapshot_timeout);
        let sending = async move {
            let sent = sending.await;
            if let Err(error @ TransportError::Remote(_)) = &sent {
                tracing::warn!(to = %target, %error, again = ?pause, "a follower refused a snapshot; the leader will retry");
                tokio::time::sleep(pause).await;
            }
            sent
        };
        let sent = tokio::select! {
            closed = cancel => return Err(StreamingError::Closed(closed)),
            sent = sending => sent,
        };
        let refused = matches!(sent, Err(TransportError::Remote(_)));
        self.snapshot_pause = if refused { (pause * 2).min(SNAPSHOT_PAUSE_MAX) } else { SNAPSHOT_PAUSE_MIN };
        let bytes =
            sent.map_err(|error| StreamingError::from(self.failed(&error, RPCTypes::InstallSnapshot, self.snapshot_timeout)))?;
        let vote = Vote::decode(bytes).map_err(|error| StreamingError::Network(NetworkError::from_string(error)))?;
        Ok(SnapshotResponse::new(vote))
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        self.call(Verb::TransferLeader, RPCTypes::TransferLeader, &req, option.hard_ttl()).await
    }

    /// Short, since a node that restarts is caught up within that time; and never the default's whole election timeout.
    fn backoff(&self) -> Option<Backoff> {
        let pauses = [10, 20, 40, 80].into_iter().chain(std::iter::repeat(100));
        Some(Backoff::new(pauses.map(Duration::from_millis)))
    }
}

/// A snapshot as it is sent: the leader's vote, then the file. Reading the file happens on a blocking thread, a few chunks ahead; if it
/// fails, the stream ends early and the receiver finds the file incomplete.
fn snapshot_chunks(vote: &Vote, file: &SnapshotFile) -> BoxStream<'static, Bytes> {
    let head = futures::stream::once(std::future::ready(vote.encode()));
    let mut chunks = file
        .chunks()
        .map_while(|chunk| chunk.map_err(|error| tracing::error!(%error, "cannot read the snapshot that is being sent")).ok());
    if !file.blocks() {
        return head.chain(futures::stream::iter(chunks)).boxed();
    }
    let (tx, rx) = tokio::sync::mpsc::channel(SNAPSHOT_CHUNKS_AHEAD);
    tokio::task::spawn_blocking(move || while chunks.next().is_some_and(|chunk| tx.blocking_send(chunk).is_ok()) {});
    head.chain(tokio_stream::wrappers::ReceiverStream::new(rx)).boxed()
}

#[cfg(test)]
mod tests;
