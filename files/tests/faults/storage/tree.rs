//! The files as the file server has them. All mounts share them.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::time::SystemTime;

use fuser::Errno;

use super::Caching;

pub(super) type Result<T> = std::result::Result<T, Errno>;

/// The inode number of the top folder, as FUSE wants it.
pub(super) const ROOT: u64 = 1;

/// A file or folder.
#[derive(Clone)]
pub(super) struct Inode {
    /// None for a file.
    pub(super) entries: Option<BTreeMap<OsString, u64>>,
    pub(super) data: Vec<u8>,
    /// It is a symbolic link, whose text is its data. The nodes record the places of files in such links.
    pub(super) is_link: bool,
    pub(super) attributes: BTreeMap<OsString, Vec<u8>>,
    pub(super) deleted: bool,
    pub(super) modified: SystemTime,
    pub(super) caching: Caching,
    /// Model clients use it. The files of the nodes' probes get no faults, and are not in the history.
    pub(super) watched: bool,
}

impl Inode {
    fn new(is_folder: bool, caching: Caching, watched: bool) -> Inode {
        let (entries, modified) = (is_folder.then(BTreeMap::new), SystemTime::now());
        Inode { entries, data: Vec::new(), is_link: false, attributes: BTreeMap::new(), deleted: false, modified, caching, watched }
    }

    pub(super) fn write(&mut self, offset: usize, bytes: &[u8]) {
        self.data.resize(self.data.len().max(offset + bytes.len()), 0);
        self.data[offset..offset + bytes.len()].copy_from_slice(bytes);
        self.modified = SystemTime::now();
    }
}

pub(super) struct Tree {
    /// Deleted files stay, because a node may have them open.
    inodes: BTreeMap<u64, Inode>,
    /// No file can be made or grow.
    pub(super) full: bool,
}

impl Tree {
    pub(super) fn new() -> Tree {
        Tree { inodes: [(ROOT, Inode::new(true, Caching::Kernel, false))].into(), full: false }
    }

    pub(super) fn inode(&mut self, number: u64) -> &mut Inode {
        self.inodes.get_mut(&number).expect("the kernel knows only inodes of this tree")
    }

    pub(super) fn entries(&mut self, folder: u64) -> &mut BTreeMap<OsString, u64> {
        self.inode(folder).entries.as_mut().expect("the kernel asks only folders for names")
    }

    pub(super) fn find(&mut self, folder: u64, name: &OsStr) -> Result<u64> {
        self.entries(folder).get(name).copied().ok_or(Errno::ENOENT)
    }

    pub(super) fn need_room(&self) -> Result<()> {
        if self.full { Err(Errno::ENOSPC) } else { Ok(()) }
    }

    pub(super) fn create(&mut self, folder: u64, name: &OsStr, is_folder: bool) -> Result<u64> {
        if self.find(folder, name).is_ok() {
            return Err(Errno::EEXIST);
        }
        self.need_room()?;
        // A node locks two folders in the order of their ids, which begin with this byte. So the order is the same in each run.
        let lowest_byte = name.as_encoded_bytes().last().copied().unwrap_or_default();
        let number = ((self.inodes.len() as u64) << 8) + u64::from(lowest_byte);
        let Inode { caching, watched, .. } = *self.inode(folder);
        self.inodes.insert(number, Inode::new(is_folder, caching, watched));
        self.set_entry(folder, name, Some(number));
        Ok(number)
    }

    pub(super) fn remove(&mut self, folder: u64, name: &OsStr) -> Result<()> {
        let number = self.find(folder, name)?;
        if self.inode(number).entries.as_ref().is_some_and(|entries| !entries.is_empty()) {
            return Err(Errno::ENOTEMPTY);
        }
        self.inode(number).deleted = true;
        self.set_entry(folder, name, None);
        Ok(())
    }

    /// Replaces whatever has the new name.
    pub(super) fn rename(&mut self, from: (u64, &OsStr), to: (u64, &OsStr)) -> Result<()> {
        let number = self.find(from.0, from.1)?;
        if self.find(to.0, to.1).is_ok_and(|other| other != number) {
            self.remove(to.0, to.1)?;
        }
        self.set_entry(from.0, from.1, None);
        self.set_entry(to.0, to.1, Some(number));
        Ok(())
    }

    fn set_entry(&mut self, folder: u64, name: &OsStr, number: Option<u64>) {
        match number {
            Some(number) => self.entries(folder).insert(name.to_owned(), number),
            None => self.entries(folder).remove(name),
        };
        self.inode(folder).modified = SystemTime::now();
    }
}
