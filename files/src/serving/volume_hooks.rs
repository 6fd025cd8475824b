//! The cluster as the threads of a volume see it: its locks and its promises.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use lease::{FileId, FileKey, Folder, State, Subject, VolumeId};
use storage::{Cluster, ClusterLock, Reach, Term, Threads};
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::{Shares, Slot};
use crate::table::{Lock, Service};

/// The lease table, for the volumes of one node.
#[derive(Debug, Clone)]
pub(super) struct NodeCluster {
    /// The shares own the volumes, which own this.
    shares: Weak<Shares>,
    service: watch::Receiver<Option<Arc<Service>>>,
    runtime: Handle,
}

struct TableLock {
    service: Arc<Service>,
    lock: Lock,
    runtime: Handle,
}

impl NodeCluster {
    pub(super) fn new(shares: &Arc<Shares>, service: watch::Receiver<Option<Arc<Service>>>) -> NodeCluster {
        NodeCluster { shares: Arc::downgrade(shares), service, runtime: Handle::current() }
    }

    fn service(&self) -> Option<Arc<Service>> {
        self.service.borrow().clone()
    }

    /// Fails while the node has no incarnation, because it may then not know all shares.
    fn shares(&self) -> storage::Result<Arc<Shares>> {
        self.service().and(self.shares.upgrade()).ok_or(storage::Error::Unavailable)
    }
}

impl Cluster for NodeCluster {
    fn lock(&self, key: FileKey, frequent: bool) -> storage::Result<Box<dyn ClusterLock>> {
        let service = self.service().ok_or(storage::Error::Unavailable)?;
        // The locks of a lost incarnation stay in quarantine until its jobs have ended. Such a job
        // would deadlock if it asked the new incarnation for one of those locks.
        Threads::refuse_superseded_job()?;
        let (kept, asking) = (service.take_kept_lock(&key), Arc::clone(&service));
        match kept.map(Ok).or_else(|| wait_for(&self.runtime, async move { asking.lock(key, frequent).await })) {
            Some(Ok(lock)) => Ok(Box::new(TableLock { service, lock, runtime: self.runtime.clone() })),
            Some(Err(error)) => {
                tracing::warn!(%error, "a client's change is refused, since the lease table has not granted the lock for it");
                Err(storage::Error::Unavailable)
            }
            None => Err(storage::Error::Unavailable),
        }
    }

    fn promise(&self, subject: Subject) -> Option<Term> {
        self.service.borrow().as_ref()?.promise(subject)
    }

    fn want_promise(&self, subject: Subject) {
        self.service().inspect(|service| service.want_promise(subject));
    }

    fn want_names(&self, folder: Folder) {
        self.service().inspect(|service| service.want_promise_of(Subject::names, folder));
    }

    fn rule_level(&self) -> u32 {
        self.service().map_or(lease::SERVING_SINCE, |service| service.near.rule_level())
    }

    fn shares_of_generation(&self, generation: u64) -> storage::Result<Vec<PathBuf>> {
        let shares = self.shares()?;
        let mut folders: Vec<PathBuf> = slots_of_generation(&shares, generation).map(|slot| slot.config().path.clone()).collect();
        if !slots_of_generation(&shares, generation).any(|slot| slot.served_now().is_some()) {
            // Any other mount may be dead, and would fail the lookup in a healthy share.
            let served = shares.reaches().into_iter().filter(|(slot, _)| slot.served_now().is_some());
            let reaches: Vec<Arc<Reach>> = served.map(|(_, reach)| reach).collect();
            let former = shares.former_folders.lock().clone();
            folders.extend(Reach::on_mounts_of(&reaches, former)?);
        }
        Ok(folders)
    }

    fn is_in_use(&self, own: VolumeId, generation: u64, file: FileId) -> storage::Result<bool> {
        let service = self.service().ok_or(storage::Error::Unavailable)?;
        let keys = keys_in_generation(&*self.shares()?, own, generation, file);
        if keys.is_empty() {
            return Ok(false);
        }
        let is_in_use = move |state: &State| keys.iter().any(|key| !state.is_closed(key, |_| false));
        let answer = wait_for(&self.runtime, async move { service.near.read_newest(is_in_use).await });
        answer.flatten().ok_or(storage::Error::Unavailable)
    }

    fn keep_from_use(&self, own: VolumeId, generation: u64, file: FileId) -> storage::Result<Vec<Box<dyn ClusterLock>>> {
        keys_in_generation(&*self.shares()?, own, generation, file).into_iter().map(|key| self.lock(key, false)).collect()
    }
}

/// The file's keys in the other volumes that may have had this generation.
fn keys_in_generation(shares: &Shares, own: VolumeId, generation: u64, file: FileId) -> BTreeSet<FileKey> {
    let volumes = slots_of_generation(shares, generation).map(|slot| slot.config().volume);
    volumes.filter(|volume| *volume != own).map(|volume| FileKey { volume, file, stream: None }).collect()
}

/// The shares that have had this generation. It includes those that the node does not serve now,
/// because it does not know their generations.
fn slots_of_generation(shares: &Shares, generation: u64) -> impl Iterator<Item = Arc<Slot>> {
    shares.iter().filter(move |slot| slot.served_now().is_none_or(|share| share.volume.has_had(generation)))
}

impl ClusterLock for TableLock {
    fn holds(&self) -> bool {
        self.service.allows()
    }
}

impl Drop for TableLock {
    fn drop(&mut self) {
        if let Some(lock) = self.service.keep_lock(self.lock.clone()) {
            // The thread waits for the answer, so that other nodes get a chance before the next thread of this one.
            let service = Arc::clone(&self.service);
            wait_for(&self.runtime, async move { service.unlock(lock).await });
        }
    }
}

/// Blocks this thread until a task has done the work. None if the node stops first.
fn wait_for<T: Send + 'static>(runtime: &Handle, work: impl Future<Output = T> + Send + 'static) -> Option<T> {
    tokio::task::block_in_place(|| runtime.block_on(runtime.spawn(work))).ok()
}
