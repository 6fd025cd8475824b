//! A snapshot as a read-only volume of its own. It asks the cluster nothing and caches nothing.

use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Instant;

use parking_lot::{Mutex, RwLock};

use super::cache::item::Items;
use super::graveyard::Graveyard;
use super::metadata::generation::Generations;
use super::metadata::records::Records;
use super::{Inner, Memory, Setting, Volume};
use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::threads::DropOnThreads;
use crate::base::threads::latency::Latency;
use crate::mount::snapshots::Snapshot;
use crate::mount::snapshots::folder::SnapshotFolder;
use crate::mount::{self, hidden_folder};

/// The setting of a volume, and the last list of its snapshots.
#[derive(Debug, Default)]
pub(crate) struct Snapshots {
    pub(crate) folder: RwLock<Option<Arc<SnapshotFolder>>>,
    pub(crate) listed: Mutex<Option<(Instant, Arc<[Snapshot]>)>>,
    /// The number of levels above the root at which CephFS has last taken a snapshot.
    pub(crate) ceph_levels: AtomicUsize,
}

#[derive(Debug)]
pub(super) struct Past {
    live: Volume,
    /// For a snapshot of a subfolder: today's security descriptors of the folders above it.
    above: Vec<Vec<u8>>,
}

impl Volume {
    /// The volume whose root is this folder of a snapshot.
    pub(crate) fn of_snapshot(&self, root: OwnedFd, above: Vec<Vec<u8>>) -> Result<Volume> {
        // In a subfolder, a client may have made the name of the hidden folder.
        let kept = if above.is_empty() { hidden_folder::existing(&root)? } else { None };
        // A snapshot that a mirror has copied has lost its ACLs. Today's ACL protects only a file
        // that still exists, so anybody could read a private file that has been deleted since.
        if let Some((hidden, _)) = &kept
            && Generations::are_lost(hidden)?
        {
            return Err(Error::NotFound);
        }
        let (bare, facts, threads) = (kept.is_none(), identity::facts(&root)?, self.threads().clone());
        let streams = kept.map_or_else(|| root.try_clone(), |(_, streams)| Ok(streams))?;
        let mount = Arc::new(self.mount().of_snapshot(mount::is_remote(&root)?));

        Ok(Volume(Arc::new(Inner {
            id: self.id(),
            hidden: streams.try_clone()?,
            streams,
            root,
            device: (facts.stx_dev_major, facts.stx_dev_minor),
            // A snapshot is seldom in memory, so no thread of the runtime should wait for it.
            latency: Latency::new(false),
            records: Records::Xattrs,
            graveyard: DropOnThreads::new(Graveyard::default(), &threads),
            items: DropOnThreads::new(Items::default(), &threads),
            threads,
            memory: Memory::default(),
            past: Some(Past { live: self.clone(), above }),
            generations: None,
            read_only: true,
            bare,
            setting: Setting { mount, cluster: None, follow_symlinks: self.follows_symlinks() },
            host_view: self.host_view(),
            node_user: self.node_user(),
            acl_attribute: self.0.acl_attribute.clone(),

            used_at: Instant::now().into(),
        })))
    }

    /// The volume that this one is a snapshot of.
    pub(crate) fn live(&self) -> Option<&Volume> {
        self.0.past.as_ref().map(|past| &past.live)
    }

    /// The security descriptors of the folders above the root. Only a snapshot of a subfolder has any.
    pub(crate) fn above_root(&self) -> Vec<Vec<u8>> {
        self.0.past.as_ref().map(|past| past.above.clone()).unwrap_or_default()
    }

    /// Names the folder of snapshots. None means those of CephFS.
    pub fn set_snapshot_folder(&self, folder: Option<&SnapshotFolder>) {
        let state = &self.memory().snapshots;
        if state.folder.read().as_deref() != folder {
            *state.folder.write() = folder.cloned().map(Arc::new);
            *state.listed.lock() = None;
        }
    }

    /// True if the folder of snapshots is this entry of the root, or lies below it.
    pub(crate) fn holds_snapshots_in(&self, name: &Name) -> bool {
        self.live().unwrap_or(self).memory().snapshots.folder.read().as_ref().is_some_and(|folder| folder.hides(name))
    }
}
