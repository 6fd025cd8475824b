//! A lease table outside of its cluster: a snapshot that was saved, and can be the beginning of another cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use lease::State;
use openraft::Membership;
use openraft::storage::RaftLogStorage;

use super::archive::{Archive, load};
use super::records::Unusable;
use crate::store::{DataDir, Identity, LogConfig, LogStore, OpenError, SnapshotFile, SnapshotStore, StoreError};
use crate::types::{ClusterId, LogId, Member, NodeId, SnapshotMeta, StoredMembership, Vote};

/// What a file system puts into an empty folder by itself.
const LOST_AND_FOUND: &str = "lost+found";

/// Why a saved snapshot can not be looked at, or not be the beginning of a cluster.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// It can not be read, or is not what was written.
    #[error("{0}")]
    Unusable(String),
    /// The new cluster would have the name of the one that the snapshot is of.
    #[error(
        "the snapshot is of a cluster of the same name: if any of its nodes came back, there would be two; give the new one another name (cluster)"
    )]
    SameCluster,
    /// There is something in the data folder.
    #[error("{} is not empty; a cluster begins in an empty folder", .0.display())]
    NotEmpty(PathBuf),
    /// The data folder can not be made.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The data folder can not be written.
    #[error("cannot write the data folder: {0}")]
    Write(#[from] io::Error),
}

impl From<Unusable> for BackupError {
    fn from(error: Unusable) -> BackupError {
        BackupError::Unusable(error.to_string())
    }
}

impl From<StoreError> for BackupError {
    fn from(error: StoreError) -> BackupError {
        BackupError::Unusable(error.to_string())
    }
}

/// A snapshot that was saved, and has proven to be what was written.
#[derive(Debug)]
pub struct Backup {
    cluster: ClusterId,
    meta: SnapshotMeta,
    size: u64,
    state: State,
}

impl Backup {
    /// Reads a saved snapshot whole, and builds its table. Blocks.
    ///
    /// # Errors
    ///
    /// [`BackupError::Unusable`], with what is wrong with it.
    pub fn open(path: &Path) -> Result<Backup, BackupError> {
        let file = SnapshotFile::saved(path)?;
        let state = load(&file)?;
        Ok(Backup { cluster: file.cluster(), meta: file.meta().clone(), size: file.size(), state })
    }

    /// A table that was kept in a file of another format, with `size` bytes. Its log begins anew.
    #[doc(hidden)]
    pub fn of_table(state: State, cluster: ClusterId, members: BTreeMap<NodeId, Member>, size: u64) -> Result<Backup, BackupError> {
        let first = members.keys().next().ok_or_else(|| BackupError::Unusable("it names no member".to_owned()))?;
        let last = Some(LogId::new(Vote::new(1, *first).leader_id, 1));
        let membership = Membership::new(vec![members.keys().copied().collect()], members);
        let membership = membership.map_err(|error| BackupError::Unusable(error.to_string()))?;
        let meta = SnapshotMeta { last_log_id: last, last_membership: StoredMembership::new(last, membership) };
        Ok(Backup { cluster, meta, size, state })
    }

    /// The cluster that it is of.
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// What it covers.
    pub fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// Its size, bytes.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// The lease table.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// The members that the cluster had.
    #[doc(hidden)]
    pub fn members(&self) -> Vec<(NodeId, Member)> {
        self.meta().last_membership.nodes().map(|(node, member)| (*node, member.clone())).collect()
    }

    /// Changes the table before it is restored. Nobody is attached who could be told of an effect.
    #[doc(hidden)]
    pub fn apply_orders(&mut self, orders: &[lease::Order]) {
        for order in orders {
            drop(self.state.apply_order(order));
        }
    }

    /// For how long an SMB server of the old cluster may have gone on after the table was saved: [`restore`](Backup::restore) waits as long.
    pub fn servers_last(&self) -> Duration {
        let over = self.state.servers().filter_map(|server| server.until).max();
        over.map_or(Duration::ZERO, |over| over.since(self.state.now()))
    }

    /// Makes an empty folder that of the only member of a new cluster, which goes on from this table ([`State::begin_anew`]). Waits until every SMB
    /// server of the old cluster has noticed that its life is over.
    ///
    /// # Errors
    ///
    /// [`BackupError`]. A folder that was begun is of no use then, and has to be deleted before another try.
    pub fn restore(self, path: &Path, identity: Identity, member: Member) -> BoxFuture<'_, Result<(), BackupError>> {
        async move {
            let Backup { cluster, meta, size: _, mut state } = self;
            if cluster == identity.cluster {
                return Err(BackupError::SameCluster);
            }
            check_empty(path)?;
            tokio::time::sleep(state.begin_anew()).await;
            let last = meta.last_log_id;
            let members = BTreeMap::from([(identity.node, member)]);
            let membership = Membership::new(vec![BTreeSet::from([identity.node])], members).map_err(io::Error::other)?;
            let dir = DataDir::open(path, identity)?;
            let config = LogConfig { threads: false, ..LogConfig::default() };
            let mut log =
                LogStore::open(&dir, &config, Box::new(|failure| tracing::error!(%failure, "the log cannot be written")))?;
            if let Some(last) = last {
                log.save_vote(&Vote::new(last.leader_id.term, identity.node)).await?;
                log.purge(last).await?;
            }
            log.close();
            // At the end: without it the node does not start on what was begun.
            let meta = SnapshotMeta { last_log_id: last, last_membership: StoredMembership::new(last, membership) };
            Archive::new(SnapshotStore::open(&dir)?, None).write(&meta, &state.view())?;
            Ok(())
        }
        .boxed()
    }
}

fn check_empty(path: &Path) -> Result<(), BackupError> {
    match fs::read_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error.into()),
        Ok(entries) => {
            for entry in entries {
                if entry?.file_name() != LOST_AND_FOUND {
                    return Err(BackupError::NotEmpty(path.to_owned()));
                }
            }
            Ok(())
        }
    }
}
