//! Keeps a share usable for the nodes without privileges, once some nodes run as root.
//!
//! Nodes change their privileges one at a time. A node without them could not open what root has
//! made. So root gives its new entries to the user that owns the share's hidden folder.

use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::process::geteuid;

use crate::base::error::Result;
use crate::base::sys::{self, Gid, Uid};

/// True once this process, as root, has met another user's hidden folder. Until then, a new entry
/// costs no further call to the storage.
static HAS_FORMER_USER: AtomicBool = AtomicBool::new(false);

/// Looks at the owner of a share's hidden folder.
pub(crate) fn note_owner_of(hidden: impl AsFd) -> Result<()> {
    if geteuid().is_root() && sys::fstat(hidden)?.st_uid != 0 {
        HAS_FORMER_USER.store(true, Ordering::Relaxed);
    }
    Ok(())
}

/// Gives an entry that root has made below a hidden folder to the owner of `folder`.
pub(crate) fn hand_over(entry: impl AsFd, folder: impl AsFd) -> Result<()> {
    if !HAS_FORMER_USER.load(Ordering::Relaxed) {
        return Ok(());
    }
    let owner = sys::fstat(folder)?;
    // Storage that squashes root has given the entry that owner already, and would refuse a chown.
    if owner.st_uid != 0 && sys::fstat(&entry)?.st_uid == 0 {
        sys::fchown(entry, Some(Uid::from_raw(owner.st_uid)), Some(Gid::from_raw(owner.st_gid)))?;
    }
    Ok(())
}
