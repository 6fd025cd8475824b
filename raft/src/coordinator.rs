//! The handle that everything outside works with.

mod look;
mod orders;
mod start;
mod succession;

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use lease::{Action, Caching, ClientGuid, Command, Incarnation, IntentCounts, LeaseKey, Outcome, Rejection, Request, ServerId};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use self::look::Consistency;
use crate::config::Config;
use crate::error::{MembershipError, StartError, Unavailable};
use crate::fatal::FatalSignal;
use crate::host::Host;
use crate::leadership::{Failover, Leadership};
use crate::machine::{MachineHandle, Raft};
use crate::membership::Membership;
use crate::operator::Operator;
use crate::outbox::{Answered, AttachError, Attachment, Reporter, Waiter};
use crate::peer::PeerEndpoint;
use crate::probe::{Probed, probe};
use crate::progress::Progress;
use crate::proposer::Proposer;
use crate::read::Reader;
use crate::router::Router;
use crate::rules::Rules;
use crate::status::{StateHash, Status};
use crate::storage::Store;
use crate::store::{DataDir, LogStore};
use crate::times::Times;
use crate::transport::Transport;
use crate::types::{Member, NodeId};

/// What the lease table said: carried out, or a committed "no" that is the same on every node.
pub type Answer = Result<Outcome, Rejection>;

/// How long the state machine may take to be let go when the node stops.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// How long another member may take to say what it is able to do.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// A running node of the cluster: the lease table, made durable and replicated. Clones are handles to the same node.
///
/// Dropping the handles does not stop the node; [`stop`](Coordinator::stop) does.
#[derive(Clone)]
pub struct Coordinator {
    inner: Arc<Inner>,
}

struct Inner {
    config: Config,
    raft: Raft,
    machine: MachineHandle,
    router: Router,
    proposer: Proposer,
    reader: Reader,
    commits: Arc<Times>,
    leadership: watch::Receiver<Leadership>,
    leader: watch::Receiver<Option<(NodeId, Member)>>,
    transport: Arc<dyn Transport>,
    rules: Rules,
    peer: PeerEndpoint,
    /// Numbers the attachments, so that a later one cuts off an earlier one.
    attachments: AtomicU64,
    /// False while the node is drained.
    may_lead: AtomicBool,
    /// Held while orders are entered.
    ordering: tokio::sync::Mutex<()>,
    fatal: FatalSignal,
    stop: CancellationToken,
    tasks: TaskTracker,
    log: LogStore,
    /// Locked until the node has stopped.
    dir: Mutex<Option<DataDir>>,
}

impl std::fmt::Debug for Coordinator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Coordinator").field("node", &self.inner.config.node).finish_non_exhaustive()
    }
}

impl Coordinator {
    /// Starts a node on its store. It joins what its log says it belongs to; a node with an empty log waits to be formed or added.
    pub fn start(
        config: Config,
        store: Store,
        transport: Arc<dyn Transport>,
    ) -> BoxFuture<'static, Result<Coordinator, StartError>> {
        Coordinator::start_on(Host::default(), config, store, transport)
    }

    /// The same on a machine that is simulated, or watched.
    pub fn start_on(
        host: Host,
        config: Config,
        store: Store,
        transport: Arc<dyn Transport>,
    ) -> BoxFuture<'static, Result<Coordinator, StartError>> {
        async move {
            let inner = Box::pin(start::start(host, config, store, transport)).await?;
            Ok(Coordinator { inner: Arc::new(inner) })
        }
        .boxed()
    }

    /// Makes these members a new cluster. Refused if this node belongs to one already.
    pub fn form(&self, members: BTreeMap<NodeId, Member>) -> BoxFuture<'_, Result<(), MembershipError>> {
        async move { self.membership().form(members).await }.boxed()
    }

    /// Asks, and waits for the answer: for at most the request timeout, except while the request is parked.
    pub async fn submit(&self, request: Request, command: Command) -> Result<Answered, Unavailable> {
        self.submit_watched(request, command).answer().await
    }

    /// Asks, and lets the caller see whether the request is parked.
    pub fn submit_watched(&self, request: Request, command: Command) -> Submission {
        Submission { waiter: self.inner.router.submit(request, command) }
    }

    /// Attaches a server to this node. `seen` is the highest log position that the server was told of anywhere; the node catches up to
    /// it first. An older attachment of the same server is cut off.
    pub fn attach(
        &self,
        server: ServerId,
        incarnation: Incarnation,
        seen: u64,
    ) -> impl Future<Output = Result<Attachment, AttachError>> + Send + use<> {
        let generation = self.inner.attachments.fetch_add(1, Ordering::Relaxed);
        let machine = self.inner.machine.clone();
        // A node that is cut off does not catch up: the server is better off elsewhere.
        let patience = self.inner.config.election_timeout_max * 4;
        async move { machine.attach(server, incarnation, generation, seen, patience).await }
    }

    /// Asks on behalf of an attached server ([`Attachment::reporter`]). Answers come through the attachment; so does an [`Unavailable`]
    /// when none came in time.
    ///
    /// # Errors
    ///
    /// [`Unavailable::Busy`] and [`Unavailable::Stopping`]: none of the requests was taken.
    pub fn propose(&self, from: &Reporter, requests: Vec<(Request, Action)>) -> Result<(), Unavailable> {
        self.inner.router.propose(from, requests)
    }

    /// The counts of intents as this node has applied them. The receiver always has the newest, and wakes only for doubts.
    #[doc(hidden)]
    pub fn intent_counts(&self) -> BoxFuture<'_, Result<watch::Receiver<IntentCounts>, Unavailable>> {
        self.inner.machine.with(|machine| machine.intents.subscribe()).boxed()
    }

    /// What this node knows of the cluster.
    pub fn status(&self) -> BoxFuture<'_, Result<Status, Unavailable>> {
        async move {
            let leader = self.inner.leader.borrow().as_ref().map(|(leader, _)| *leader);
            Status::of(&self.inner.config, &self.inner.raft, &self.inner.machine, leader).await
        }
        .boxed()
    }

    /// Takes from a lease, on an operator's word, what it has beyond a state, as a conflict would ([`Command::BreakLease`]). On the leader
    /// only. Says where in the log it is carried out.
    ///
    /// # Errors
    ///
    /// [`Unavailable`]; a repeat does no harm.
    pub fn break_lease(&self, client: ClientGuid, key: LeaseKey, into: Caching) -> BoxFuture<'_, Result<u64, Unavailable>> {
        async move { self.operator().enter(Command::BreakLease { client, key, into }).await }.boxed()
    }

    /// Throws a client out, on an operator's word ([`Command::Evict`]). As [`Coordinator::break_lease`].
    ///
    /// # Errors
    ///
    /// [`Unavailable`]; a repeat costs the client what it has opened since.
    pub fn evict(&self, client: ClientGuid) -> BoxFuture<'_, Result<u64, Unavailable>> {
        async move { self.operator().enter(Command::Evict { client }).await }.boxed()
    }

    /// Moves an address of the pool for an operator ([`Command::MoveAddress`]). The caller has seen a server offer it, so all nodes know the command.
    ///
    /// # Errors
    ///
    /// [`Unavailable`]; a repeat does no harm.
    pub fn move_address(&self, address: std::net::IpAddr, to: ServerId) -> BoxFuture<'_, Result<u64, Unavailable>> {
        async move { self.operator().enter(Command::MoveAddress { address, to }).await }.boxed()
    }

    /// Adds a node that receives the log and has no vote. One that is too old for the rules that the cluster follows is refused.
    pub fn add_learner(&self, node: NodeId, member: Member) -> BoxFuture<'_, Result<(), MembershipError>> {
        async move {
            let leads = self.inner.leadership.borrow().mine.is_some();
            let _no_newer_rules = if leads { Some(self.inner.rules.admit(node, &member).await?) } else { None };
            self.membership().add_learner(node, member).await
        }
        .boxed()
    }

    /// Stores the address at which the other nodes reach a member from now on. The member keeps its role.
    pub fn set_address(&self, node: NodeId, member: Member) -> BoxFuture<'_, Result<(), MembershipError>> {
        async move { self.membership().set_address(node, member).await }.boxed()
    }

    /// Gives a learner a vote, once it has caught up.
    pub fn promote(&self, node: NodeId) -> BoxFuture<'_, Result<(), MembershipError>> {
        async move { self.membership().promote(node).await }.boxed()
    }

    /// Removes a member. A leader that is to remove itself hands leadership over and answers [`MembershipError::NotLeader`] with the
    /// new leader's address: ask there. The id must never be used again.
    pub fn remove(&self, node: NodeId) -> BoxFuture<'_, Result<(), MembershipError>> {
        async move { self.membership().remove(node).await }.boxed()
    }

    /// Hands leadership over, to the voter that is furthest if none is named.
    pub fn transfer_leadership(&self, to: Option<NodeId>) -> BoxFuture<'_, Result<(), MembershipError>> {
        async move { self.membership().transfer(to).await }.boxed()
    }

    /// The hash of the whole table, and the applied entry that it belongs to.
    pub fn state_hash(&self) -> BoxFuture<'_, Result<(u64, StateHash), Unavailable>> {
        async move {
            let (index, hash) = self.inner.machine.state_hash().await?;
            Ok((index, StateHash(hash)))
        }
        .boxed()
    }

    /// How far this node's state is.
    pub fn progress(&self) -> watch::Receiver<Progress> {
        self.inner.machine.progress()
    }

    /// Who leads, as this node sees it; changes are seen at once.
    pub fn leader(&self) -> watch::Receiver<Option<(NodeId, Member)>> {
        self.inner.leader.clone()
    }

    /// This node.
    pub fn node(&self) -> NodeId {
        self.inner.config.node
    }

    /// How long a sync of the log takes, how many there were, and whether one hangs.
    pub fn sync_gauge(&self) -> Arc<crate::store::SyncGauge> {
        self.inner.log.gauge()
    }

    /// How long batches of requests took, while this node led, from entering the log until they were carried out.
    pub fn commit_times(&self) -> Arc<Times> {
        Arc::clone(&self.inner.commits)
    }

    /// The last time that this node took leadership over from another one.
    pub fn failover(&self) -> Option<Failover> {
        self.inner.peer.heard.failover()
    }

    /// How this node is configured.
    pub fn config(&self) -> &Config {
        &self.inner.config
    }

    /// Asks all other members what they are able to do, and how long that takes.
    pub fn probe(&self) -> BoxFuture<'_, Vec<Probed>> {
        async move {
            let Inner { config, raft, transport, .. } = &*self.inner;
            probe(config.node, raft, &**transport, PROBE_TIMEOUT).await
        }
        .boxed()
    }

    /// Lets this node lead, or has it stay away from leadership: it hands over what it has and stands for no election. It goes on voting.
    pub fn may_lead(&self, may: bool) -> BoxFuture<'_, Result<(), MembershipError>> {
        async move {
            self.inner.raft.runtime_config().elect(may);
            self.inner.may_lead.store(may, Ordering::Relaxed);
            let leads = self.inner.leadership.borrow().mine.is_some();
            if may || !leads { Ok(()) } else { self.transfer_leadership(None).await }
        }
        .boxed()
    }

    /// What the peer service calls.
    pub fn peer(&self) -> PeerEndpoint {
        self.inner.peer.clone()
    }

    /// Resolves, with the reason, when the node must stop: the process should end with an error.
    pub fn fatal(&self) -> impl Future<Output = String> + Send + use<> {
        self.inner.fatal.wait()
    }

    /// Stops the node, after handing leadership over if `transfer`. Requests still without an answer get [`Unavailable::Stopping`].
    pub fn stop(self, transfer: bool) -> BoxFuture<'static, ()> {
        async move {
            let inner = &self.inner;
            if transfer && inner.leadership.borrow().mine.is_some() {
                let patience = inner.config.election_timeout_max * 4;
                if let Err(error) = self.membership_within(patience).transfer(None).await {
                    tracing::info!(%error, "leadership could not be handed over before the stop");
                }
            }
            inner.stop.cancel();
            // The keeper writes a last checkpoint, for which the state machine has to run.
            inner.tasks.close();
            inner.tasks.wait().await;
            if let Err(error) = inner.raft.shutdown().await {
                tracing::warn!(%error, "Raft did not shut down cleanly");
            }
            // The state machine goes a moment after consensus has ended; only then is the folder free for another start.
            if tokio::time::timeout(END_TIMEOUT, inner.machine.gone()).await.is_err() {
                tracing::warn!("timed out waiting for the state machine to stop; the shutdown continues");
            }
            inner.log.end().await;
            drop(inner.dir.lock().take());
        }
        .boxed()
    }

    fn membership(&self) -> Membership<'_> {
        self.membership_within(self.inner.config.request_timeout)
    }

    fn membership_within(&self, timeout: Duration) -> Membership<'_> {
        let Inner { config, raft, leadership, .. } = &*self.inner;
        Membership { node: config.node, raft, leadership, timeout, election_timeout: config.election_timeout_max }
    }

    fn operator(&self) -> Operator<'_> {
        Operator { proposer: &self.inner.proposer, leadership: &self.inner.leadership, timeout: self.inner.config.request_timeout }
    }
}

/// A request on its way.
#[derive(Debug)]
pub struct Submission {
    waiter: Result<Waiter, Unavailable>,
}

impl Submission {
    /// Waits until the request is parked, answered or given up; whether it is parked.
    pub async fn parked(&mut self) -> bool {
        match &mut self.waiter {
            Ok(waiter) => waiter.parked().await.is_ok() && waiter.is_parked(),
            Err(_) => false,
        }
    }

    /// Waits for the answer.
    pub async fn answer(self) -> Result<Answered, Unavailable> {
        self.waiter?.answer().await
    }
}

#[cfg(test)]
impl Coordinator {
    /// The state machine, for tests that break it on purpose.
    pub(crate) fn machine(&self) -> &MachineHandle {
        &self.inner.machine
    }
}
