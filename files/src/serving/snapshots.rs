//! The file service's part in taking a snapshot: clients write back their caches, and the node lists, makes and removes snapshots.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use lease::{CachedWrites, ClientGuid, ForeignAccess, Operation};
use storage::{Snapshot, Threads, Volume};
use tenure_boxed::boxed;
use tokio::time::timeout;

use super::Shares;
use crate::base::Cost;
use crate::share::Share;
use crate::table::Service;

/// How long a client may take to write back a batch of files, and all of its files.
const BATCH_WITHIN: Duration = Duration::from_secs(10);
const CLIENT_WITHIN: Duration = Duration::from_secs(60);
/// The files of one client whose leases break at a time.
const BATCH: usize = 32;
/// How long the writes under way may take. New ones wait meanwhile.
const WRITES_WITHIN: Duration = Duration::from_secs(2);
/// How long the file system may take to list, make or remove snapshots.
const STORAGE_WITHIN: Duration = Duration::from_secs(60);

/// A share that this node serves.
#[derive(Debug, Clone)]
pub struct Snapshotting {
    share: Arc<Share>,
    service: Arc<Service>,
}

/// A client that has not written back its cache in time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LateClient {
    /// One of its files.
    pub first: CachedWrites,
    /// The number of its files whose last writes may be missing.
    pub files: usize,
}

impl Shares {
    /// None unless the node serves the share with this id, and its file system answers.
    pub fn snapshotting(&self, id: u64) -> Option<Snapshotting> {
        let share = self.with_id(id).filter(|slot| slot.is_working())?.served_now()?;
        Some(Snapshotting { share, service: self.service()? })
    }
}

impl Snapshotting {
    /// Has the clients of all nodes write back what they have cached. They keep their other caching, and their durable handles.
    #[boxed]
    pub async fn write_back(&self) -> Result<Vec<LateClient>, String> {
        let (config, unavailable) = (self.share.config(), || "the node has no contact with a majority of its cluster".to_owned());
        self.service.recall_folders(config.volume).await.map_err(|_| unavailable())?;
        let read = move |state: &lease::State| (state.cached_writes(config.volume), state.break_timeout_of(config.share));
        let (cached, break_timeout) = self.service.near.read_newest(read).await.ok_or_else(unavailable)?;
        let mut clients: BTreeMap<ClientGuid, Vec<CachedWrites>> = BTreeMap::new();
        for file in cached {
            clients.entry(file.client).or_default().push(file);
        }
        // After a break has timed out, the table answers as if the client had.
        let patience = BATCH_WITHIN.min(break_timeout * 3 / 4);
        Ok(join_all(clients.into_values().map(|files| self.write_back_files(files, patience)))
            .await
            .into_iter()
            .flatten()
            .collect())
    }

    async fn write_back_files(&self, files: Vec<CachedWrites>, patience: Duration) -> Option<LateClient> {
        // A break would close the durable handle of a client that is about to reconnect.
        let (connected, mut late): (Vec<_>, Vec<_>) = files.into_iter().partition(|file| file.is_connected);
        let (begun, mut has_failed) = (tokio::time::Instant::now(), false);
        let recall = async |file: &CachedWrites| {
            let read = ForeignAccess { file: file.file.clone(), parent: None, operation: Operation::Read { range: None } };
            matches!(timeout(patience, self.service.table.begin_foreign_access(&read).answer()).await, Ok(Ok(())))
        };
        for batch in connected.chunks(BATCH) {
            let gives_up = has_failed || begun.elapsed() > CLIENT_WITHIN;
            let answers = if gives_up { vec![false; batch.len()] } else { join_all(batch.iter().map(&recall)).await };
            has_failed = answers.contains(&false);
            late.extend(batch.iter().zip(answers).filter(|(_, answered)| !answered).map(|(file, _)| file.clone()));
        }
        Some(LateClient { files: late.len(), first: late.into_iter().min_by(|one, other| one.path.cmp(&other.path))? })
    }

    /// Waits for the writes that this node has received, because Linux acknowledges a break before they are answered. False if they take too long.
    #[boxed]
    pub async fn await_writes(&self) -> bool {
        timeout(WRITES_WITHIN, self.share.writing.write()).await.is_ok()
    }

    async fn on_volume<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Volume) -> storage::Result<T> + Send + 'static,
    ) -> Result<T, String> {
        let volume = self.share.volume.clone();
        match timeout(STORAGE_WITHIN, self.share.run(Cost::Long, move || work(&volume))).await {
            Ok(Err(storage::Error::TooManyLinks)) => {
                Err("the folder has as many snapshots as mds_max_snaps_per_dir allows".to_owned())
            }
            Ok(done) => done.map_err(|error| error.to_string()),
            Err(_) => Err("the file system does not answer".to_owned()),
        }
    }

    /// The share's snapshots, oldest first.
    #[boxed]
    pub async fn list(&self) -> Result<Arc<[Snapshot]>, String> {
        let resolve = self.service.settings.resolver();
        self.on_volume(move |volume| volume.snapshots(&resolve)).await
    }

    /// Lists the extended attributes in a snapshot, for a mirror. Returns the number of entries that
    /// the node may not read.
    #[boxed]
    pub async fn list_attributes(&self, name: String) -> Result<u64, String> {
        let (volume, resolve) = (self.share.volume.clone(), self.service.settings.resolver());
        // This can take hours, and a job that long on the share's threads would count as a hang.
        Threads::new(1).run(move || volume.list_attributes(&name, &resolve)).await.map_err(|error| error.to_string())
    }

    /// The name of the newest snapshot whose extended attributes a node has listed for the mirror.
    #[boxed]
    pub async fn newest_listed(&self) -> Result<Option<String>, String> {
        self.on_volume(Volume::newest_listed_snapshot).await
    }

    /// Makes sure that a copy of an earlier snapshot is noticed, if it comes back without its
    /// attributes.
    #[boxed]
    pub async fn renew_proof(&self) -> Result<(), String> {
        self.on_volume(Volume::renew_proof).await
    }

    /// Replaces the backup of the catalog in the share.
    #[boxed]
    pub async fn store_catalog_backup(&self, bytes: Vec<u8>) -> Result<(), String> {
        self.on_volume(move |volume| volume.store_catalog_backup(&bytes)).await
    }

    /// The first bytes of that backup. None if the share has none.
    #[boxed]
    pub async fn start_of_catalog_backup(&self, bytes_max: u64) -> Result<Option<Vec<u8>>, String> {
        self.on_volume(move |volume| volume.start_of_catalog_backup(bytes_max)).await
    }

    /// True if they are those of CephFS, which the node makes itself.
    #[boxed]
    pub async fn is_of_ceph(&self) -> Result<bool, String> {
        self.on_volume(Volume::has_ceph_snapshots).await
    }

    /// Takes a snapshot of CephFS.
    #[boxed]
    pub async fn take_of_ceph(&self, name: String) -> Result<(), String> {
        let take = move |volume: &Volume| match volume.take_ceph_snapshot(&name) {
            Err(storage::Error::AccessDenied) => Ok(false),
            taken => taken.map(|()| true),
        };
        let refusal = "CephFS refuses it: the node's Ceph user needs the flag s, the mount has to show the top of a subvolume, and the \
                       node's own user needs the right to write there";
        self.on_volume(take).await?.then_some(()).ok_or_else(|| refusal.to_owned())
    }

    /// The names of the snapshots of CephFS at the place of the last one, which is the top of a subvolume if the share lies in one.
    #[boxed]
    pub async fn names_of_ceph(&self) -> Result<Vec<String>, String> {
        self.on_volume(Volume::ceph_snapshot_names).await
    }

    /// Removes any snapshot of the share's folder. With `may_be_above`, the snapshot may also be
    /// one of the subvolume around the share.
    #[boxed]
    pub async fn remove_nearest_of_ceph(&self, name: String, may_be_above: bool) -> Result<(), String> {
        self.on_volume(move |volume| volume.remove_nearest_ceph_snapshot(&name, may_be_above)).await
    }

    /// Removes a snapshot that [`names_of_ceph`](Snapshotting::names_of_ceph) lists.
    #[boxed]
    pub async fn remove_of_ceph(&self, name: String) -> Result<(), String> {
        self.on_volume(move |volume| volume.remove_ceph_snapshot(&name)).await
    }
}
