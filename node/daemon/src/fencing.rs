//! Keeps the late writes of a lost machine from the storage (docs/fencing.md).
//!
//! | module | runs on | job |
//! | --- | --- | --- |
//! | `own` | each node | declares the node's mounts in the table, and stops using them during a fence |
//! | `leader` | the leader | asks a node for its calls, fences it, and releases its files |
//! | `decision` | the leader | chooses the leader's next step from the node's answer, without I/O |
//! | `restart` | each node | finds out what has become of the mounts of its previous process |
//! | `reach` | each node | asks for its own fence when it alone has lost its network to Ceph |
//! | `absent` | each node | evicts the mounts of a machine that lost power after its node ended |
//! | `abort` | each node | restarts the process before the kernel's CephFS client resends calls |
//! | `cut_off` | each node | resets the connections of its GlusterFS mounts when it loses the cluster |
//! | `write_back` | each node | syncs its mounts when a fence may be near |
//! | `stalled` | each node | asks for its own fence when its `ceph-fuse` has stalled |
//! | `readmit` | each node | revives an evicted `ceph-fuse` |

mod abort;
mod absent;
mod ceph;
mod connections;
mod cut_off;
mod decision;
mod leader;
mod mounts;
mod own;
mod reach;
mod readmit;
mod restart;
mod service;
#[cfg(test)]
mod simulation;
mod stalled;
mod write_back;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use files::Shares;
use lease::{FenceOrder, FencePhase, Fencing, LogTime, Order, ServerId};
use parking_lot::Mutex;
use raft::types::NodeId;
use raft::{Consistency, Coordinator};
use rpc::proto::v1 as pb;
use rpc::{EventKind, Events, ServeOptions};
use tenure_sdk::Admin;

pub(super) use self::abort::start_anew;
use self::ceph::Ceph;
use self::mounts::Mounts;
pub(super) use self::write_back::sync as sync_mount;
use tenure_common::config::{Config, FenceCommands};

use super::catalog::CatalogNode;

/// The fences as one node takes part in them.
#[derive(Debug)]
pub(super) struct FenceNode {
    pub(super) catalog: Arc<CatalogNode>,
    commands: FenceCommands,
    ceph: Ceph,
    coordinator: Coordinator,
    others: Admin,
    events: Events,
    /// The node's SMB server and its shares.
    front: Option<(ServerId, Arc<Shares>)>,
    /// The last attempt to fence each node, while this node led.
    outcomes: Mutex<BTreeMap<NodeId, pb::FenceOutcome>>,
    /// True once the writes of the node's previous process are stored, or reported as lost.
    has_settled_restart: AtomicBool,
}

/// The fences in a node's table.
#[derive(Debug, Default)]
struct Table {
    now: LogTime,
    servers: BTreeMap<ServerId, Fencing>,
    /// The servers whose incarnation goes on.
    alive: BTreeSet<ServerId>,
}

impl FenceNode {
    /// Starts the tasks, which run until the process ends.
    pub(super) fn start(
        config: &Config,
        coordinator: Coordinator,
        (options, others): (ServeOptions, Admin),
        catalog: Arc<CatalogNode>,
    ) -> Arc<FenceNode> {
        let front = config.smb.as_ref().zip(catalog.front()).map(|(smb, front)| (smb.server, Arc::clone(&front.shares)));
        let (commands, events, outcomes) = (config.fence.clone(), options.events, Mutex::default());
        let (ceph, has_settled_restart) = (Ceph::new(&commands), false.into());
        let node =
            Arc::new(FenceNode { catalog, commands, ceph, coordinator, others, events, front, outcomes, has_settled_restart });
        tokio::spawn(Arc::clone(&node).lead());
        if let Some((server, shares)) = node.front.clone() {
            shares.set_fence_orders(Arc::new(own::Orders(Arc::downgrade(&node), server)));
            tokio::spawn(Arc::clone(&node).settle_restart(server, Arc::clone(&shares)));
            tokio::spawn(Arc::clone(&node).watch_reach(server, Arc::clone(&shares)));
            tokio::spawn(Arc::clone(&node).follow(server, Arc::clone(&shares)));
            tokio::spawn(Arc::clone(&node).readmit(server, Arc::clone(&shares)));
            tokio::spawn(Arc::clone(&node).watch_for_stall(server, Arc::clone(&shares)));
            tokio::spawn(write_back::watch(Arc::clone(&shares)));
            tokio::spawn(cut_off::watch(shares));
        }
        node
    }

    /// The shares of the node's SMB server, if it has one.
    pub(super) fn shares(&self) -> Option<&Shares> {
        self.front.as_ref().map(|(_, shares)| &**shares)
    }

    /// The mounts that a server has declared, unless its fence has begun.
    async fn armed_mounts(&self, server: ServerId) -> Option<Mounts> {
        let own = self.table(Consistency::Stale).await.ok()?.servers.remove(&server)?;
        Mounts::decode(&own.mounts).filter(|_| own.phase == FencePhase::Armed)
    }

    async fn table(&self, consistency: Consistency) -> Result<Table, raft::Unavailable> {
        let read = |state: &lease::State| {
            let alive = state.servers().filter(|server| server.until.is_some()).map(|server| server.id).collect();
            Table { now: state.now(), servers: state.fencings(), alive }
        };
        self.coordinator.read(consistency, read).await
    }

    /// Has the leader enter an order, whichever node that is.
    async fn order(&self, server: ServerId, order: FenceOrder) -> Result<(), String> {
        self.catalog.enter(vec![Order::Fence(server, order)]).await
    }

    /// Writes to the log and to the events.
    fn tell(&self, text: String) {
        tracing::warn!("{text}");
        self.events.tell(EventKind::Server, text);
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
