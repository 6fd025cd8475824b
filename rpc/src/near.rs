//! What a node does for an SMB server that runs in the same process.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use lease::{FileKey, Incarnation, Loan, SERVING_SINCE, ServerId};
use raft::Coordinator;
use raft::coordinator::Consistency;
use raft::types::NodeId;
use tenure_sdk::Dialer;
use tenure_sdk::near::NearNode;
use tokio_util::sync::CancellationToken;

use crate::proto::v1 as pb;
use crate::server::ServeOptions;
use crate::service::Leases;

/// Has an SMB server of this process talk to its node, which others reach at `address`, without a connection. It reaches other nodes by `others`, or over
/// plain TCP. The node lets go of it at `shutdown`.
pub fn near_dialer(
    address: impl Into<String>,
    coordinator: Coordinator,
    options: &ServeOptions,
    shutdown: CancellationToken,
    others: Option<Dialer>,
) -> Dialer {
    let leases = Arc::new(Leases::new(coordinator, options, shutdown));
    let attach = move |requests| {
        let leases = Arc::clone(&leases);
        Box::pin(async move { leases.attach_server(requests).await.map(StreamExt::boxed) }) as _
    };
    Dialer::beside(NearNode::new(address, attach), others)
}

/// The start of a problem of a share that is served although its mount has a defect. Tools show such a problem as BAD.
pub const ENDANGERS_DATA: &str = "clients can read old data or lose writes: ";
/// The start of the problem text of a share whose calls hang. Tools show that problem as BAD.
#[doc(hidden)]
pub const HANGS: &str = "its file system does not answer";

/// The shares of the SMB server in a node's process, as operators and other nodes ask about them.
pub trait NearShares: Debug + Send + Sync {
    /// The state of each share. It comes from memory, so a file system that hangs does not hold it up.
    fn statuses(&self) -> Vec<pb::ShareStatus>;

    /// True until the server has the catalog's shares, after the node's start.
    fn are_awaited(&self) -> bool;

    /// True if each share is served and its file system answers.
    fn all_work(&self) -> bool;

    /// The figures of custody in the present life of the SMB server. All are zero without early answers.
    fn custody(&self) -> lease::CustodyCounts;

    /// Carries out `FindFile`.
    fn find(&self, request: pb::FindFileRequest) -> BoxFuture<'_, pb::FindFileResponse>;

    /// Carries out `AwaitChanges`.
    #[doc(hidden)]
    fn await_changes(&self, request: pb::AwaitChangesRequest) -> BoxFuture<'_, pb::AwaitChangesResponse>;

    /// Carries out `ProbeShare`. The error is a sentence for operators.
    fn probe(&self, request: pb::ProbeShareRequest) -> BoxFuture<'_, Result<pb::ProbeShareResponse, String>>;

    /// Carries out `TakeProbeTurn`.
    fn take_probe_turn(&self, request: pb::TakeProbeTurnRequest) -> BoxFuture<'_, Result<pb::TakeProbeTurnResponse, String>>;

    /// Carries out `DescribeShares`.
    fn describe(&self) -> BoxFuture<'_, pb::DescribeSharesResponse>;

    /// Carries out `CompareUsers`.
    fn compare_users(&self, request: pb::CompareUsersRequest) -> BoxFuture<'_, Result<pb::CompareUsersResponse, String>>;
}

/// The answer to `AwaitChanges` of a node that has no journals.
pub(crate) fn no_changes(request: pb::AwaitChangesRequest) -> BoxFuture<'static, pb::AwaitChangesResponse> {
    Box::pin(async move {
        tokio::time::sleep(Duration::from_secs(2)).await;
        pb::AwaitChangesResponse { run: request.run, count: request.count, volumes: Vec::new() }
    })
}

/// The domain of the SMB server in a node's process.
pub trait NearNames: Debug + Send + Sync {
    /// Carries out `LookUpSids`.
    fn names(&self, sids: Vec<String>) -> BoxFuture<'_, Vec<String>>;
}

/// The address pool of the SMB server in a node's process.
pub trait NearPool: Debug + Send + Sync {
    /// The state of each address.
    fn statuses(&self) -> Vec<pb::AddressStatus>;

    /// Takes another node's `ReportConnections`: the local and the client's end of each.
    fn note_connections(&self, node: NodeId, connections: Vec<(SocketAddr, SocketAddr)>);

    /// Gives all addresses away and waits a moment for that, or takes addresses again.
    fn drain(&self, drained: bool) -> BoxFuture<'_, ()>;
}

/// What the node knows of the lease table, as far as it has carried out the log. Whoever is attached to it has no answer of later than that.
#[derive(Debug, Clone)]
pub struct NearTable(Coordinator);

impl NearTable {
    /// What this node knows.
    pub fn new(coordinator: Coordinator) -> NearTable {
        NearTable(coordinator)
    }

    /// Waits until the table has reached the [rule level](SERVING_SINCE) at which a node serves
    /// clients. It never returns if the node stops first.
    pub async fn await_serving_level(&self) {
        if self.0.progress().wait_for(|progress| progress.rule_level >= SERVING_SINCE).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// The rule level that this node's table has reached.
    pub fn rule_level(&self) -> u32 {
        self.0.progress().borrow().rule_level
    }

    /// The table's [seed](lease::State::seed). Waits until this node has applied the start of a server, because the seed is final from then on.
    ///
    /// # Errors
    ///
    /// [`Unavailable`](raft::Unavailable) if the node stops.
    pub async fn seed(&self) -> Result<Option<NonZeroU64>, raft::Unavailable> {
        let mut progress = self.0.progress();
        loop {
            progress.mark_unchanged();
            let read = |state: &lease::State| (state.has_known_a_server(), state.seed());
            let read = self.ask(async move |node| node.read(Consistency::Stale, read).await.ok());
            if let (true, seed) = read.await.ok_or(raft::Unavailable::Stopping)? {
                return Ok(seed);
            }
            progress.changed().await.map_err(|_| raft::Unavailable::Stopping)?;
        }
    }

    /// The names and addresses of the other members. None while this node is no member of a cluster.
    pub async fn other_members(&self) -> Option<Vec<(String, String)>> {
        let status = self.ask(async |node| node.status().await.ok()).await?;
        let (own, others): (Vec<_>, Vec<_>) = status.members.into_iter().partition(|member| member.node == status.node);
        (!own.is_empty()).then(|| others.into_iter().map(|other| (other.node.to_string(), other.member.address)).collect())
    }

    /// Asks the node in a task of its own, because openraft logs an error for a question that is given up.
    async fn ask<T: Send + 'static, F: Future<Output = Option<T>> + Send + 'static>(
        &self,
        ask: impl FnOnce(Coordinator) -> F,
    ) -> Option<T> {
        tokio::spawn(ask(self.0.clone())).await.ok()?
    }

    /// This node.
    pub fn node(&self) -> NodeId {
        self.0.node()
    }

    /// The addresses that are lent to one life of a server, once this node has applied the log up to `index`. The number is for [`loans_change`](Self::loans_change).
    pub async fn loans(&self, server: ServerId, life: Incarnation, index: u64) -> Option<(u64, BTreeMap<IpAddr, Loan>)> {
        self.0.progress().wait_for(|progress| progress.applied.is_some_and(|applied| applied.index >= index)).await.ok()?;
        let read = move |state: &lease::State| {
            let own = state.loans().filter(|(_, to, _)| *to == server && state.is_current(server, life));
            (state.address_changes(), own.map(|(address, _, loan)| (address, loan)).collect())
        };
        self.ask(async move |node| node.read(Consistency::Stale, read).await.ok()).await
    }

    /// The SMB servers that live, and the addresses of the pool that are lent to one of them. None once the node stops.
    pub async fn live_servers_and_addresses(&self) -> Option<(Vec<ServerId>, Vec<IpAddr>)> {
        let read = |state: &lease::State| {
            let lent = state.loans().filter(|(_, _, loan)| !matches!(loan, Loan::Expiring { .. })).map(|(address, ..)| address);
            (state.servers().filter(|server| server.until.is_some()).map(|server| server.id).collect(), lent.collect())
        };
        self.ask(async move |node| node.read(Consistency::Stale, read).await.ok()).await
    }

    /// Waits until the loans may differ from those that came with this number.
    pub async fn loans_change(&self, seen: u64) {
        if self.0.progress().wait_for(|progress| progress.address_changes != seen).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Reads this node's copy of the table. Also returns a log index that the copy has reached.
    pub async fn read<T: Send + 'static>(&self, read: impl FnOnce(&lease::State) -> T + Send + 'static) -> Option<(u64, T)> {
        let index = self.0.progress().borrow().applied?.index;
        Some((index, self.0.read(Consistency::Stale, read).await.ok()?))
    }

    /// See [`Coordinator::intent_counts`].
    #[doc(hidden)]
    pub async fn intent_counts(&self) -> Result<tokio::sync::watch::Receiver<lease::IntentCounts>, raft::Unavailable> {
        self.ask(async |node| node.intent_counts().await.ok()).await.ok_or(raft::Unavailable::Stopping)
    }

    /// Reads the table with every change that any node has answered. None without a quorum.
    pub async fn read_newest<T: Send + 'static>(&self, read: impl FnOnce(&lease::State) -> T + Send + 'static) -> Option<T> {
        let _wait = tenure_sdk::waits::Wait::for_log();
        self.ask(async move |node| node.read(Consistency::Linearizable, read).await.ok()).await
    }

    /// The path of an open file, after every rename that any node has answered.
    pub async fn path_of(&self, file: &FileKey) -> Option<Arc<str>> {
        let file = file.clone();
        self.0.read(Consistency::Linearizable, move |state| state.name_of(&file).cloned()).await.ok()?
    }

    /// Whether a file is being deleted: nobody opens it any more. None if the server that asks is attached to another node, which may know more.
    pub async fn deletes(&self, attached: NodeId, file: &FileKey) -> Option<bool> {
        if attached != self.0.node() {
            return None;
        }
        if self.0.progress().borrow().deleting == 0 {
            return Some(false);
        }
        let file = file.clone();
        self.0.read(Consistency::Stale, move |state| state.deletes(&file)).await.ok()
    }
}
