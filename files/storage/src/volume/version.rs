//! A snapshot as a read-only volume of its own. It asks the cluster nothing and caches nothing.

use std::os::fd::OwnedFd;
use std::sync::Arc;

use super::{Inner, Setting, Volume};
use crate::cache::name_cache::NameCache;
use crate::error::Result;
use crate::metadata::identity;
use crate::metadata::record::Records;
use crate::mount;
use crate::names::hidden_folder;
use crate::threads::DropOnThreads;
use crate::threads::latency::Latency;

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
        let (bare, facts, threads) = (kept.is_none(), identity::facts(&root)?, self.threads().clone());
        let streams = kept.map_or_else(|| root.try_clone(), |(_, streams)| Ok(streams))?;
        let mount = Arc::new(self.mount().of_snapshot(mount::is_remote(&root)?));
        let (root_id, in_process_locks, unlisted, handle_index, snapshots) = Default::default();
        Ok(Volume(Arc::new(Inner {
            id: self.id(),
            hidden: streams.try_clone()?,
            streams,
            root,
            device: (facts.stx_dev_major, facts.stx_dev_minor),
            // A snapshot is seldom in memory, so no thread of the runtime should wait for it.
            latency: Latency::new(false),
            records: Records::Xattrs,
            graveyard: DropOnThreads::new(crate::metadata::graveyard::Graveyard::default(), &threads),
            items: DropOnThreads::new(crate::cache::Items::default(), &threads),
            root_id,
            threads,
            name_cache: NameCache::new(),
            in_process_locks,
            unlisted,
            handle_index,
            snapshots,
            past: Some(Past { live: self.clone(), above }),
            generations: None,
            read_only: true,
            bare,
            setting: Setting { mount, cluster: None, follow_symlinks: self.follows_symlinks() },
            host_view: self.host_view(),
            node_user: self.node_user(),
            acl_attribute: self.0.acl_attribute.clone(),
            failed_write_backs: 0.into(),
            folder_syncs: crate::data::folder_syncs::FolderSyncs::default(),
            was_used: false.into(),
            used_at: std::time::Instant::now().into(),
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
}
