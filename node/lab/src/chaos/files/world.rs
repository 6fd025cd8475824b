//! What the clients of a run have in common: the cluster's addresses, the users, the history and the pace.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::event::Log;
use super::link::OpenLinks;
use super::pace::Pacer;
use crate::chaos::args::ShareKind;

/// How the clients reach a cluster, and what they may expect of it.
#[derive(Debug)]
pub(super) struct Cluster {
    /// Each node's own SMB address.
    pub(super) smb: Vec<SocketAddr>,
    /// The addresses of the pool with the port of NFS. Without a pool, each node's own address.
    pub(super) nfs: Vec<SocketAddr>,
    /// The addresses of the pool with the port of SMB. Empty without a pool.
    pub(super) pool: Vec<SocketAddr>,
    pub(super) users: Users,
    /// The operator has named the storage, whose mounts may show a rename late.
    pub(super) has_late_mounts: bool,
    /// A fault can discard a mount's cache, so only flushed writes are sure to survive.
    pub(super) loses_caches: bool,
}

impl Cluster {}

/// The two SMB users of a run.
#[derive(Debug)]
pub(super) struct Users {
    /// The user who makes all files.
    pub(super) owner: String,
    /// The user whom ACLs admit and keep out.
    pub(super) stranger: String,
    /// The NT hash of the password, which both users have.
    pub(super) nt_hash: [u8; 16],
}

impl Users {
    /// The lines of a node's file of users.
    pub(super) fn as_file(&self) -> String {
        let hash = u128::from_be_bytes(self.nt_hash);
        format!("{}:{hash:032x}\n{}:{hash:032x}\n", self.owner, self.stranger)
    }
}

/// What all clients of a run have in common.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) cluster: Cluster,
    pub(super) log: Log,
    pub(super) pacer: Arc<Pacer>,
    pub(super) links: OpenLinks,
    pub(super) seed: u64,
    /// The folder in each share that has all files of the run.
    pub(super) top: String,
    numbers: AtomicU64,
}

impl Run {
    pub(super) fn new(cluster: Cluster, log: Log, pacer: Pacer, seed: u64) -> Arc<Run> {
        let (pacer, top) = (Arc::new(pacer), format!("tenure-chaos-{:08x}", rand::random::<u32>()));
        Arc::new(Run { cluster, log, pacer, links: OpenLinks::default(), seed, top, numbers: 1.into() })
    }

    /// A number that no other caller gets, for a version or a name.
    pub(super) fn unique(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }
}

/// What the clients of one share have in common. A share has the name of its kind.
#[derive(Debug)]
pub(super) struct World {
    pub(super) run: Arc<Run>,
    pub(super) share: ShareKind,
    /// The files that a client may have open without knowing the open, so that nobody closes them.
    pub(super) unclosable: Mutex<BTreeSet<String>>,
}

impl World {
    pub(super) fn new(run: &Arc<Run>, share: ShareKind) -> Arc<World> {
        Arc::new(World { run: Arc::clone(run), share, unclosable: Mutex::default() })
    }

    pub(super) fn nodes(&self) -> usize {
        self.run.cluster.smb.len()
    }

    /// True if the share is continuously available, so that its durable handles are persistent.
    pub(super) fn is_available(&self) -> bool {
        self.share == ShareKind::Available
    }

    /// A path of the run as SMB names it in the share. The empty path is the run's folder.
    pub(super) fn smb_name(&self, path: &str) -> String {
        format!("{}/{path}", self.run.top).trim_end_matches('/').replace('/', "\\")
    }
}
