//! With Windows permissions: the parts of a mode that no ACL can express.

use storage::Kind;

use crate::descriptor::{Descriptor, MODE_LIMITS_X};
use crate::model::{SETGID, STICKY};

bitflags::bitflags! {
    /// The node stores these in a descriptor's second byte, which older nodes ignore. No client
    /// sees them.
    #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
    pub struct UnixMarks: u8 {
        /// The permissions come from a mode or from an NFS client. Their author expects that the
        /// folders above protect the file, and that the folder decides on deletions.
        const UNIX_RULES = 0x01;
        /// Only the owner of this folder or of an entry may take the entry's name.
        const STICKY = 0x02;
        /// New entries of this folder get its group.
        const SETGID = 0x04;
        /// The list stands for the mode of a host user's file, and has yet to be limited to the ACL
        /// that the file inherits. This mark is never stored.
        const OF_HOST_USER = 0x80;
    }
}

/// True if a stored descriptor has [`UnixMarks::UNIX_RULES`]. Each open asks that of every folder
/// above it, so nothing is decoded.
pub fn stores_unix_rules(bytes: &[u8]) -> bool {
    matches!(bytes, [1, marks, ..] if UnixMarks::from_bits_truncate(*marks).contains(UnixMarks::UNIX_RULES))
}

impl Descriptor {
    /// True if the ACL has come from a mode, so that the rules of Unix hold for the file.
    pub fn has_unix_rules(&self) -> bool {
        self.marks.contains(UnixMarks::UNIX_RULES)
    }

    pub(crate) fn is_of_host_user(&self) -> bool {
        self.marks.contains(UnixMarks::OF_HOST_USER)
    }

    /// The setgid and the sticky bit of its mode.
    pub fn special_bits(&self) -> u32 {
        let bit = |mark, bit| if self.marks.contains(mark) { bit } else { 0 };
        bit(UnixMarks::SETGID, SETGID) | bit(UnixMarks::STICKY, STICKY)
    }

    /// Notes that the ACL stands for this mode. Only a folder keeps a setgid or a sticky bit.
    pub(crate) fn mark_with_mode(&mut self, mode: u32, kind: Kind) {
        self.marks = UnixMarks::UNIX_RULES;
        if kind == Kind::Directory {
            self.marks.set(UnixMarks::SETGID, mode & SETGID != 0);
            self.marks.set(UnixMarks::STICKY, mode & STICKY != 0);
        }
    }

    /// Notes that an NFS client has set the ACL, which then says who may execute or traverse
    /// (RFC 8881, 6.2.1.3.1).
    pub fn mark_as_set_over_nfs(&mut self, kind: Kind) {
        self.marks.insert(UnixMarks::UNIX_RULES);
        self.set_limits_x(kind == Kind::Directory);
    }

    pub(crate) fn set_limits_x(&mut self, is_limited: bool) {
        self.control = self.control & !MODE_LIMITS_X | if is_limited { MODE_LIMITS_X } else { 0 };
    }
}
