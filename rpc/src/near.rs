//! What a node does for an SMB server that runs in the same process.

use std::fmt::Debug;
use std::sync::Arc;

use futures::StreamExt;
use futures::future::BoxFuture;
use lease::FileKey;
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

/// The shares of the SMB server in a node's process, as operators and other nodes ask about them.
pub trait NearShares: Debug + Send + Sync {
    /// The state of each share. It comes from memory, so a file system that hangs does not hold it up.
    fn statuses(&self) -> Vec<pb::ShareStatus>;

    /// Carries out `ProbeShare`. The error is a sentence for operators.
    fn probe(&self, request: pb::ProbeShareRequest) -> BoxFuture<'_, Result<pb::ProbeShareResponse, String>>;
}

/// What the node knows of the lease table, as far as it has carried out the log. Whoever is attached to it has no answer of later than that.
#[derive(Debug, Clone)]
pub struct NearTable(Coordinator);

impl NearTable {
    /// What this node knows.
    pub fn new(coordinator: Coordinator) -> NearTable {
        NearTable(coordinator)
    }

    /// The level of the rules that the table follows.
    pub fn rule_level(&self) -> u32 {
        self.0.progress().borrow().rule_level
    }

    /// The newest level of the rules that this node takes part in.
    pub fn rule_level_max(&self) -> u32 {
        self.0.config().rule_level.min(lease::RULE_LEVEL)
    }

    /// The names and addresses of the other members. None while this node is no member of a cluster.
    pub async fn other_members(&self) -> Option<Vec<(String, String)>> {
        let status = self.0.status().await.ok()?;
        let (own, others): (Vec<_>, Vec<_>) = status.members.into_iter().partition(|member| member.node == status.node);
        (!own.is_empty()).then(|| others.into_iter().map(|other| (other.node.to_string(), other.member.address)).collect())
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
