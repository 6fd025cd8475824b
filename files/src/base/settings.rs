//! The settings of all shares of a node, and the source from which they come. A request needs them
//! where several shares have one volume.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use lease::VolumeId;
use parking_lot::RwLock;
use policy::ShareSpec;
use storage::Reach;

use crate::base::terms::Name;

/// The cluster has not answered a node that wants to serve a share. The text says why.
#[derive(Debug, thiserror::Error)]
#[error("the node needs an answer of its cluster first: {0}")]
pub struct Unanswered(pub String);

/// The part of a node that keeps its shares and users equal to the cluster's catalog.
pub trait ShareSource: Debug + Send + Sync {
    /// Waits until the node follows every change that the cluster has made so far.
    fn catch_up(&self) -> BoxFuture<'_, ()>;

    /// True once the node has caught up since its start.
    fn has_caught_up(&self) -> bool;

    /// Resolves when the node may have missed a change. It must not serve clients from then on.
    fn fall_behind(&self) -> BoxFuture<'_, ()>;

    /// Says why the node must not serve the folder that the path of a share in the catalog leads to now. It blocks.
    fn check_folder(&self, share: &ShareSpec) -> Result<(), String>;

    /// Tells the cluster which folders a volume is about to serve, since a removed share may still
    /// have locks there. After an error the node must not serve them.
    fn announce(&self, volume: VolumeId, reach: Arc<Reach>) -> BoxFuture<'_, Result<(), Unanswered>>;

    /// Waits as [`catch_up`](Self::catch_up) does, but fails without a majority. The caller may
    /// drop the future at any time.
    fn follow_newest(&self) -> BoxFuture<'_, Result<(), Unanswered>>;

    /// The volumes in which clients have files open or locked.
    fn busy_volumes(&self) -> BoxFuture<'_, Result<BTreeSet<u64>, Unanswered>>;

    /// Gives the shares of this volume new ids, so that their clients' handles become stale.
    fn renumber(&self, volume: VolumeId) -> BoxFuture<'_, Result<(), Unanswered>>;

    /// A name for the node's cluster that a restore changes, and that can be part of a file name.
    /// Without one, the node does not look for other clusters on its storage.
    fn cluster(&self) -> Option<String> {
        None
    }

    /// The path of a folder of snapshots without symbolic links, or why the node must not show it. It blocks.
    fn snapshot_folder(&self, path: &Path) -> Result<PathBuf, String> {
        path.canonicalize().map_err(|error| error.to_string())
    }
}

/// The present settings of a node's shares.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    pub(crate) source: OnceLock<Arc<dyn ShareSource>>,
    index: RwLock<Index>,
}

#[derive(Debug, Default)]
struct Index {
    by_volume: BTreeMap<VolumeId, Vec<Arc<ShareSpec>>>,
    have_early_answers: bool,
    /// The volumes that NFS clients can reach.
    exported: BTreeSet<VolumeId>,
    /// The volumes that NFS 3 clients can reach.
    with_nfs3: BTreeSet<VolumeId>,
    /// The volumes on which some share has recycle bins.
    recycling: BTreeSet<VolumeId>,
}

impl Settings {
    pub(crate) fn replace(&self, shares: impl Iterator<Item = Arc<ShareSpec>>) {
        let mut index = Index::default();
        for share in shares {
            if !share.nfs.is_empty() {
                index.exported.insert(share.volume);
            }
            if share.nfs3 {
                index.with_nfs3.insert(share.volume);
            }
            if share.recycle.is_some() {
                index.recycling.insert(share.volume);
            }
            index.have_early_answers |= share.answers_early();
            index.by_volume.entry(share.volume).or_default().push(share);
        }
        *self.index.write() = index;
    }

    /// Checks a folder of snapshots that lies outside its share.
    pub(crate) fn resolver(&self) -> impl Fn(&Path) -> storage::Result<PathBuf> + Send + use<> {
        let source = self.source.get().cloned();
        move |path| {
            let real = path.canonicalize()?;
            source.as_ref().map_or(Ok(real), |source| source.snapshot_folder(path)).map_err(|why| {
                tracing::warn!(why, "clients get no previous versions from a share's folder of snapshots");
                storage::Error::AccessDenied
            })
        }
    }

    /// True if NFS clients can reach this volume through any share.
    pub(crate) fn is_exported(&self, volume: VolumeId) -> bool {
        self.index.read().exported.contains(&volume)
    }

    pub(crate) fn has_nfs3(&self, volume: VolumeId) -> bool {
        self.index.read().with_nfs3.contains(&volume)
    }

    /// True if any share on this volume has recycle bins.
    pub(crate) fn recycles(&self, volume: VolumeId) -> bool {
        self.index.read().recycling.contains(&volume)
    }

    pub(crate) fn have_early_answers(&self) -> bool {
        self.index.read().have_early_answers
    }

    /// The settings of the shares on this volume that pass a test.
    pub(crate) fn on_volume(&self, volume: VolumeId, is_meant: impl Fn(&ShareSpec) -> bool) -> Vec<Arc<ShareSpec>> {
        self.index.read().by_volume.get(&volume).into_iter().flatten().filter(|share| is_meant(share)).cloned().collect()
    }

    /// The settings of the shares that may show this folder of a volume as their top.
    pub(crate) fn with_top(&self, volume: VolumeId, folder: &[Name]) -> Vec<Arc<ShareSpec>> {
        self.on_volume(volume, |share| share.may_have_top(folder))
    }
}
