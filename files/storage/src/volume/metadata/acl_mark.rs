//! With Windows permissions: marks the host's mode of a file that has an ACL.
//!
//! `rsync -a` and plain `tar` drop the extended attribute that holds the ACL, but they keep the
//! mode. So the mark on a file without a descriptor shows that the file has lost its ACL.

use std::os::fd::AsFd;

use super::host_owned::has_acl;
use crate::base::error::{Error, Result};
use crate::base::formats::unix_rights::{OWNER_EXECUTES, STICKY, chmod_keeps_setgid, looks_unfinished};
use crate::base::identity;
use crate::base::sys::{Mode, Statx, fchmod};
use crate::volume::Volume;

/// The sticky bit alone would mean that the file is unfinished.
const MARK: u32 = STICKY | OWNER_EXECUTES;

/// True if the group or the others have both `w` and `x`. The sticky bit of such a folder has its
/// usual meaning, so it is no mark. Neither is that of a file after `chmod -R 1777`.
fn is_shared(mode: u32) -> bool {
    [0o030, 0o003].into_iter().any(|bits| mode & bits == bits)
}

fn mode_of(facts: &Statx) -> u32 {
    u32::from(facts.stx_mode) & 0o7777
}

/// Adds the mark to the mode of a file whose descriptor has an ACL.
pub(crate) fn mode_for(descriptor: &[u8], mode: u32) -> u32 {
    if has_acl(descriptor) && !is_shared(mode) { mode | MARK } else { mode }
}

impl Volume {
    /// A copy that has not kept its owners is root's. The modes of other users are their own matter.
    pub(super) fn has_acl_mark(&self, facts: &Statx) -> bool {
        let mode = mode_of(facts);
        mode & MARK == MARK && !is_shared(mode) && (self.node_user().owns(facts) || facts.stx_uid == 0)
    }

    /// True if a file with this descriptor lacks the mark, and the node may add it.
    pub(crate) fn lacks_acl_mark(&self, descriptor: &[u8], facts: &Statx) -> bool {
        let may_chmod = !self.is_unix() && !self.is_read_only() && self.node_user().owns(facts) && !looks_unfinished(facts);
        may_chmod && mode_for(descriptor, mode_of(facts)) != mode_of(facts)
    }

    /// Marks an open file, if its `descriptor` has an ACL.
    pub(crate) fn add_acl_mark(&self, file: impl AsFd, descriptor: &[u8]) -> Result<()> {
        if self.is_unix() || !has_acl(descriptor) {
            return Ok(());
        }
        let facts = identity::synced_facts(&file)?;
        if !self.lacks_acl_mark(descriptor, &facts) || !chmod_keeps_setgid(|| Ok(facts))? {
            return Ok(());
        }
        match fchmod(&file, Mode::from_raw_mode(mode_of(&facts) | MARK)).map_err(Error::from) {
            // The top folder may be root's, and some mounts have no modes. On a full disk the next
            // scan tries again.
            Err(Error::AccessDenied | Error::Unsupported | Error::DiskFull) => Ok(()),
            marked => marked,
        }
    }

    /// Takes the mark from a file that is meant to have no descriptor.
    pub(crate) fn remove_acl_mark(&self, file: impl AsFd) -> Result<()> {
        if self.is_unix() {
            return Ok(());
        }
        let facts = identity::synced_facts(&file)?;
        if !self.has_acl_mark(&facts) {
            return Ok(());
        }
        let removed = if identity::file_type(&facts).is_dir() { STICKY } else { MARK };
        Ok(fchmod(&file, Mode::from_raw_mode(mode_of(&facts) & !removed))?)
    }
}
