//! Tells the files of the node's own user from those of the host's other users.

use std::os::fd::AsFd;

use crate::base::error::Result;
use crate::base::identity;
use crate::base::sys::Statx;

/// Tells the node's own files from those of the host's users.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NodeUser {
    uid: u32,
    /// The owner of the hidden folder. Storage that squashes root gives the node's files that uid,
    /// and a node that runs as root may once have run as another user.
    first_uid: u32,
    top_inode: u64,
}

impl NodeUser {
    pub(crate) fn new(top: &Statx, hidden: Option<impl AsFd>) -> Result<NodeUser> {
        let uid = rustix::process::geteuid().as_raw();
        let first_uid = match hidden {
            Some(hidden) => identity::facts(hidden)?.stx_uid,
            None => uid,
        };
        Ok(NodeUser { uid, first_uid, top_inode: top.stx_ino })
    }

    /// A top folder of root counts as the node's, because Kubernetes hands volumes over so.
    pub(crate) fn owns(self, facts: &Statx) -> bool {
        [self.uid, self.first_uid].contains(&facts.stx_uid) || facts.stx_uid == 0 && facts.stx_ino == self.top_inode
    }

    /// True if the mode of a file without a descriptor does not count. Under a node that runs as
    /// root, the administrator's private files have the node's uid, and differ only by their mode.
    pub(super) fn may_serve_openly(self, facts: &Statx) -> bool {
        let has_bits = |bits: u16| facts.stx_mode & bits != 0;
        let is_private = !has_bits(0o007) && (!has_bits(0o070) || facts.stx_gid != 0);
        self.owns(facts) && !(facts.stx_uid == 0 && is_private && facts.stx_ino != self.top_inode)
    }
}
