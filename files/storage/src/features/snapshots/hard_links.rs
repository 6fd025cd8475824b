//! Tells which names in a snapshot are one file, so that a restore can keep hard links.

use lease::FileId;
use xxhash_rust::xxh3::xxh3_128;

use crate::base::error::Result;
use crate::base::identity;
use crate::base::stat::Kind;
use crate::handle::Handle;
use crate::names::object::Object;
use crate::volume::Volume;

/// In the higher bits of an inode number, each mount of `ceph-fuse` has its own tag for a snapshot.
const COMMON_INODE_BITS: u64 = (1 << 48) - 1;

impl Handle {
    /// An id that all names of this file have in the snapshot with this key, on every node. None
    /// for a file with one name, and where the nodes see different inode numbers.
    ///
    /// The stored id would not do, because a copy on the host carries that of its original.
    pub fn hard_link_id(&self, snapshot: u64) -> Result<Option<FileId>> {
        if self.kind == Kind::Directory || self.volume.live().is_none_or(|live| live.mount().inodes_differ()) {
            return Ok(None);
        }
        let facts = identity::facts(&self.file)?;
        if facts.stx_nlink < 2 {
            return Ok(None);
        }
        // The size and the time tell apart the files of two subvolumes that have one inode number.
        let written = facts.stx_mtime;
        let numbers =
            [snapshot, facts.stx_ino & COMMON_INODE_BITS, facts.stx_size, written.tv_sec.cast_unsigned(), written.tv_nsec.into()];
        Ok(Some(FileId::from_u128(xxh3_128(numbers.map(u64::to_be_bytes).as_flattened()))))
    }
}

impl Volume {
    /// Like [`Handle::hard_link_id`], for any kind of entry.
    pub fn hard_link_id(&self, object: &Object, snapshot: u64) -> Result<Option<FileId>> {
        match object {
            Object::File(file) => file.hard_link_id(snapshot),
            Object::Special(special) if special.stat.links > 1 => self.hold_special(special)?.hard_link_id(snapshot),
            Object::Special(_) => Ok(None),
        }
    }
}
