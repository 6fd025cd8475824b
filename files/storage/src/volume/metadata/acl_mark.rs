//! With Windows permissions: marks the host's mode of a file that has an ACL.
//!
//! `rsync -a` and plain `tar` drop the extended attribute that holds the ACL, but they keep the
//! mode. So the mark on a file without a descriptor shows that the file has lost its ACL.

use std::os::fd::AsFd;

use super::host_owned::has_acl;
use crate::base::error::{Error, Result};
use crate::base::formats::unix_rights::{OWNER_EXECUTES, SETUID, STICKY, chmod_keeps_setgid, looks_unfinished};
use crate::base::identity;
use crate::base::sys::{Mode, Statx, fchmod};
use crate::volume::Volume;

const GROUP_WX: u32 = 0o030;
const OTHERS_WX: u32 = 0o003;

fn mode_of(facts: &Statx) -> u32 {
    u32::from(facts.stx_mode) & 0o7777
}

/// The `mode` with the mark, for the file or folder with these `facts`.
fn with_mark(mode: u32, facts: &Statx) -> u32 {
    let is_shared = mode & GROUP_WX == GROUP_WX || mode & OTHERS_WX == OTHERS_WX;
    // The nodes take the sticky bit without the owner's `x` for a file that is still being made.
    let sticky = mode | STICKY | OWNER_EXECUTES;
    match (is_shared, identity::file_type(facts).is_dir()) {
        (false, _) => sticky,
        // The sticky bit would keep the host's users from deleting in a folder that they write.
        // So that folder gets the setuid bit, which Linux ignores on folders.
        (true, true) => mode | SETUID,
        // The group and the others lose their `x`, so that a file after `chmod -R 1777` does not
        // look marked.
        (true, false) => sticky & !0o011,
    }
}

/// Gives a new entry its `mode`, with the mark if its `descriptor` has an ACL.
pub(crate) fn set_first_mode(file: impl AsFd, facts: &Statx, mode: u32, descriptor: &[u8]) -> Result<()> {
    let chmod = |mode| fchmod(&file, Mode::from_raw_mode(mode)).map_err(Error::from);
    if !has_acl(descriptor) {
        return chmod(mode);
    }
    match chmod(with_mark(mode, facts)) {
        // A site's own systemd unit may forbid the setuid bit.
        Err(Error::AccessDenied) => chmod(mode),
        set => set,
    }
}

fn is_marked(facts: &Statx) -> bool {
    with_mark(mode_of(facts), facts) == mode_of(facts)
}

impl Volume {
    /// True if a file of the node or of root has the mark. Root counts because it owns a copy that
    /// has not kept its owners. Other users may have set these bits for their own reasons.
    pub(super) fn has_acl_mark(&self, facts: &Statx) -> bool {
        is_marked(facts) && (self.node_user().owns(facts) || facts.stx_uid == 0)
    }

    /// True if a file with this descriptor lacks the mark, and the node may add it.
    pub(crate) fn lacks_acl_mark(&self, descriptor: &[u8], facts: &Statx) -> bool {
        let may_chmod = !self.is_unix() && !self.is_read_only() && self.node_user().owns(facts);
        // The mark would make such a folder look finished. The other nodes could then not remove
        // it after the loss of the node that was making it.
        let is_unfinished_folder = looks_unfinished(facts) && identity::file_type(facts).is_dir();
        may_chmod && !is_unfinished_folder && has_acl(descriptor) && !is_marked(facts)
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
        match fchmod(&file, Mode::from_raw_mode(with_mark(mode_of(&facts), &facts))).map_err(Error::from) {
            // The top folder may be root's, and some mounts have no modes. On a full disk the next
            // scan tries again.
            Err(Error::AccessDenied | Error::Unsupported | Error::DiskFull) => Ok(()),
            marked => marked,
        }
    }

    /// Removes the mark from a file whose descriptor the node is about to delete. The file would
    /// otherwise count as one that has lost its ACL.
    pub(crate) fn remove_acl_mark(&self, file: impl AsFd) -> Result<()> {
        if self.is_unix() {
            return Ok(());
        }
        let facts = identity::synced_facts(&file)?;
        if !self.has_acl_mark(&facts) {
            return Ok(());
        }
        let removed = if identity::file_type(&facts).is_dir() { STICKY | SETUID } else { STICKY | OWNER_EXECUTES };
        Ok(fchmod(&file, Mode::from_raw_mode(mode_of(&facts) & !removed))?)
    }
}
