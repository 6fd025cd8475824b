//! Reads Unix permissions past the cache of GlusterFS' daemon, which keeps them for a second after another node has changed them.
//!
//! No call refreshes a folder there without changing its `ctime`. So the node that changes a folder's permissions stores the new `ctime` in an extended
//! attribute, which the daemon does not cache. Another node refreshes the folder only while its mount shows no later `ctime`.

use std::os::fd::AsFd;

use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::stat::Kind;
use crate::base::sys::fchown;
use crate::mount::entries::store_hint;
use crate::mount::late_errors::LateErrors;
use crate::mount::{Cache, xattr};
use crate::volume::Volume;
use crate::volume::cache::item::Item;

/// The folder's `ctime` after a node last changed its permissions: nanoseconds since 1970, little-endian.
const CHANGED_XATTR: &str = "user.tenure.chmod";

impl Volume {
    /// Has the mount's daemon fetch the owner, mode and ACL again, if it may have old ones.
    pub(crate) fn refresh_rights(&self, file: impl AsFd, kind: Kind, item: Option<&Item>, late_errors: &LateErrors) -> Result<()> {
        if self.mount().caches().data != Cache::Daemon {
            return Ok(());
        }
        if kind != Kind::Directory {
            return self.refresh(file, item, Cache::Daemon, late_errors).map(drop);
        }
        let changed = xattr::get(&file, CHANGED_XATTR)?.and_then(|bytes| bytes.try_into().ok()).map(i64::from_le_bytes);
        if let Some(changed) = changed
            && identity::nanoseconds(identity::synced_facts(&file)?.stx_ctime) <= changed
        {
            // The daemon has to pass this call to its servers, and their answer replaces what it has cached.
            match fchown(&file, None, None).map_err(Error::from) {
                // No node changes permissions through such a mount.
                Ok(()) | Err(Error::WriteProtected) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Tells the other nodes that this one has changed the permissions of a file or folder.
    pub(crate) fn note_rights_changed(&self, file: impl AsFd, kind: Kind) -> Result<()> {
        if self.mount().caches().data != Cache::Daemon || kind != Kind::Directory {
            return Ok(());
        }
        let changed = identity::nanoseconds(identity::synced_facts(&file)?.stx_ctime);
        store_hint(file, CHANGED_XATTR, &changed.to_le_bytes())
    }
}
