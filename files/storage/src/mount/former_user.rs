//! Keeps a share usable for the nodes without privileges, once some nodes run as root.
//!
//! Nodes change their privileges one at a time. A node without them could not open what root has
//! made. So root gives its new entries to the nodes' user, in each share whose hidden folder that
//! user owns.

use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use rustix::process::geteuid;

use crate::base::error::Result;
use crate::base::sys::{self, Gid, Uid};

/// The uid of the nodes without privileges, or 0 if it is unknown. Root gives nothing to any other
/// user, who may have made a hidden folder in order to read the audit log.
static NODE_UID: AtomicU32 = AtomicU32::new(0);
/// True once this process, as root, has met a hidden folder of that uid. Until then, a new entry
/// costs no further call to the storage.
static HAS_FORMER_USER: AtomicBool = AtomicBool::new(false);

/// Names the uid that the cluster's nodes have when they do not run as root. It has to come before
/// the node opens its shares.
pub fn set_node_uid(uid: u32) {
    NODE_UID.store(uid, Ordering::Relaxed);
}

/// Looks at the owner of a share's hidden folder.
pub(crate) fn note_owner_of(hidden: impl AsFd) -> Result<()> {
    let uid = NODE_UID.load(Ordering::Relaxed);
    if uid != 0 && geteuid().is_root() && sys::fstat(hidden)?.st_uid == uid {
        HAS_FORMER_USER.store(true, Ordering::Relaxed);
    }
    Ok(())
}

/// Gives an entry of root to the nodes' user, if that user owns `folder`.
pub(crate) fn hand_over(entry: impl AsFd, folder: impl AsFd) -> Result<()> {
    if !HAS_FORMER_USER.load(Ordering::Relaxed) {
        return Ok(());
    }
    let owner = sys::fstat(folder)?;
    // Storage that squashes root has given the entry that owner already, and would refuse a chown.
    if owner.st_uid == NODE_UID.load(Ordering::Relaxed) && sys::fstat(&entry)?.st_uid == 0 {
        sys::fchown(entry, Some(Uid::from_raw(owner.st_uid)), Some(Gid::from_raw(owner.st_gid)))?;
    }
    Ok(())
}
