//! The snapshots of one folder by their names, as NFS clients see them, and which names in a
//! snapshot are hard links of one file. SMB clients go by times.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;

use lease::FileId;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::path::SmbPath;
use crate::base::stat::Kind;
use crate::handle::Handle;
use crate::mount::snapshots::{Resolve, Snapshot, of_entry, read_entries};
use crate::names::object::Object;
use crate::names::walk::Reached;
use crate::volume::Volume;

/// In the higher bits of an inode number, each mount of `ceph-fuse` has its own tag for a snapshot.
const COMMON_INODE_BITS: u64 = (1 << 48) - 1;

/// One entry of a folder's `.snapshot`.
#[derive(Debug, Clone)]
pub struct NamedSnapshot {
    /// The name that clients see.
    pub name: Name,
    snapshot: Snapshot,
    /// How far below the root the snapshot was taken. Only CephFS has snapshots of subfolders.
    depth: usize,
}

impl NamedSnapshot {
    /// The time of the snapshot, in seconds since 1970.
    pub fn seconds(&self) -> i64 {
        self.snapshot.seconds
    }

    /// A number that is the same on all nodes, and never 0. The time is part of the number,
    /// because tools give a name such as `daily.0` to one snapshot after the other.
    pub fn key(&self) -> u64 {
        let numbers = [self.seconds().to_be_bytes(), (self.depth as u64).to_be_bytes()];
        xxh3_64(&[numbers.as_flattened(), self.snapshot.name.as_bytes()].concat()).max(1)
    }
}

impl Volume {
    /// True if clients get previous versions as soon as there is a snapshot.
    pub fn offers_versions(&self) -> Result<bool> {
        let is_named = self.memory().snapshots.folder.read().is_some();
        Ok(self.snapshots_keep_rights() && (is_named || self.is_on_ceph()?))
    }

    /// Finds a snapshot of the whole volume without reading all the others. After none,
    /// [`named_snapshots`](Volume::named_snapshots) has the answer or the error.
    pub fn find_snapshot_quickly(&self, name: &Name, resolve: Resolve<'_>) -> Option<NamedSnapshot> {
        let entry = Some(OsStr::from_bytes(name.host_bytes())).filter(|entry| *entry != "." && *entry != "..")?;
        let (folder, setting) = self.open_snapshots(resolve).ok()??;
        let snapshot = of_entry(&folder, setting.as_deref(), entry).ok()??;
        snapshot.open(&folder).is_ok().then(|| NamedSnapshot { name: name.clone(), snapshot, depth: 0 })
    }

    /// The snapshots that may have this folder.
    pub fn named_snapshots(&self, path: &SmbPath, resolve: Resolve<'_>) -> Result<BTreeMap<Name, NamedSnapshot>> {
        let mut all = BTreeMap::new();
        let mut add = |depth: usize, snapshot: Snapshot| {
            let mut name = Name::exact(snapshot.name.as_bytes())?;
            // Two folders on one path can have snapshots of the same name.
            if all.contains_key(&name) {
                name = Name::exact(&[name.host_bytes(), format!("~{depth}").as_bytes()].concat())?;
            }
            all.entry(name.clone()).or_insert(NamedSnapshot { name, snapshot, depth });
            Ok::<_, Error>(())
        };
        if let Some((folder, setting)) = self.open_snapshots(resolve)? {
            read_entries(&folder, setting.as_deref())?.0.into_iter().try_for_each(|snapshot| add(0, snapshot))?;
        }
        for (depth, live) in self.ceph_folders_toward(path)? {
            let (listed, _) = read_entries(&self.ceph_snapshots_of(&live)?, None)?;
            listed.into_iter().filter(|snapshot| !snapshot.is_inherited()).try_for_each(|snapshot| add(depth, snapshot))?;
        }
        Ok(all)
    }

    /// Opens a snapshot of the folder at `path`. Also returns the names from the root to the top of
    /// the snapshot. Fails with [`Error::NotFound`] if the snapshot was removed or replaced.
    pub fn open_named(&self, wanted: &NamedSnapshot, path: &SmbPath, resolve: Resolve<'_>) -> Result<(Volume, Vec<Name>)> {
        let ((folder, setting), above, names) = if wanted.depth == 0 {
            (self.open_snapshots(resolve)?.ok_or(Error::NotFound)?, Vec::new(), Vec::new())
        } else {
            let to_top = path.names().get(..wanted.depth).ok_or(Error::NotFound)?;
            let Reached { folder: mut live, names } = self.described_directory(to_top, false)?;
            live.descriptors.pop();
            ((self.ceph_snapshots_of(&live)?, None), live.descriptors, names)
        };
        let root = wanted.snapshot.open(&folder)?;
        // The check comes after the open, so that a rotation in between cannot go unnoticed.
        if of_entry(&folder, setting.as_deref(), &wanted.snapshot.name)?.as_ref() != Some(&wanted.snapshot) {
            return Err(Error::NotFound);
        }
        Ok((self.of_snapshot(root, above)?, names))
    }

    /// Like [`Handle::hard_link_id`], for any kind of entry.
    pub fn hard_link_id(&self, object: &Object, snapshot: u64) -> Result<Option<FileId>> {
        match object {
            Object::File(file) => file.hard_link_id(snapshot),
            Object::Special(special) if special.stat.links > 1 => self.hold_special(special)?.hard_link_id(snapshot),
            Object::Special(_) => Ok(None),
        }
    }
}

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
