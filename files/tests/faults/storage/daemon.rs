//! The daemon behind one node's mount: what it has cached, and the writes that it has not handed over yet.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};

use fuser::Errno;

use super::tree::{Inode, Result, Tree};
use super::{Caching, Call};

/// An open file or folder.
#[derive(Default)]
pub(super) struct Descriptor {
    pub(super) inode: u64,
    /// Writes that the daemon has accepted, and that the file server has not seen.
    delayed: Vec<(usize, Vec<u8>)>,
    pub(super) has_written: bool,
    /// The next call of this kind reports that an earlier write has failed.
    pub(super) fails_at: Option<Call>,
    /// The entries of a folder, from when its listing began.
    listing: Vec<(OsString, u64)>,
}

/// Its caches never run out, so that a node which relies on luck fails each time.
#[derive(Default)]
pub(super) struct Daemon {
    files: BTreeMap<u64, Inode>,
    names: BTreeMap<(u64, OsString), u64>,
    pub(super) descriptors: BTreeMap<u64, Descriptor>,
    descriptor_last: u64,
    /// Its node is being killed, so no call reaches the file server.
    pub(super) dead: bool,
}

impl Daemon {
    /// Forgets all that a machine loses with its power.
    pub(super) fn restart(&mut self) {
        *self = Daemon { descriptor_last: self.descriptor_last, ..Daemon::default() };
    }

    /// A file as this mount shows it: as it was cached, with the mount's own delayed writes.
    pub(super) fn view(&mut self, tree: &mut Tree, number: u64) -> Inode {
        let stored = tree.inode(number);
        let is_cached = stored.caching == Caching::Daemon && stored.entries.is_none();
        let mut view = if is_cached { self.files.entry(number).or_insert_with(|| stored.clone()).clone() } else { stored.clone() };
        for (offset, bytes) in self.descriptors.values().filter(|open| open.inode == number).flat_map(|open| &open.delayed) {
            view.write(*offset, bytes);
        }
        view
    }

    /// The file server has answered a change of the file, and the answer replaces what was cached.
    pub(super) fn refresh(&mut self, number: u64) {
        self.files.remove(&number);
    }

    pub(super) fn look_up(&mut self, tree: &mut Tree, folder: u64, name: &OsStr) -> Result<u64> {
        if let Some(number) = self.names.get(&(folder, name.to_owned())) {
            return Ok(*number);
        }
        let number = tree.find(folder, name)?;
        self.note_name(tree, folder, name, number);
        Ok(number)
    }

    pub(super) fn note_name(&mut self, tree: &mut Tree, folder: u64, name: &OsStr, number: u64) {
        if tree.inode(folder).caching == Caching::Daemon {
            self.names.insert((folder, name.to_owned()), number);
        }
    }

    pub(super) fn forget_name(&mut self, folder: u64, name: &OsStr) {
        if let Some(number) = self.names.remove(&(folder, name.to_owned())) {
            self.refresh(number);
        }
    }

    /// Extended attributes are not cached. So the daemon learns here that another node has deleted a file.
    pub(super) fn attributes<'a>(&mut self, tree: &'a mut Tree, number: u64) -> Result<&'a mut BTreeMap<OsString, Vec<u8>>> {
        let inode = tree.inode(number);
        if inode.deleted && inode.caching == Caching::Daemon {
            self.names.retain(|_, cached| *cached != number);
            self.refresh(number);
            return Err(Errno::ESTALE);
        }
        Ok(&mut inode.attributes)
    }

    pub(super) fn open(&mut self, inode: u64) -> u64 {
        self.descriptor_last += 1;
        self.descriptors.insert(self.descriptor_last, Descriptor { inode, ..Descriptor::default() });
        self.descriptor_last
    }

    fn descriptor(&mut self, descriptor: u64) -> Result<&mut Descriptor> {
        self.descriptors.get_mut(&descriptor).ok_or(Errno::EBADF)
    }

    /// A listing refreshes the entries that it has. The daemon goes on caching names that are gone.
    pub(super) fn list(&mut self, tree: &mut Tree, descriptor: u64, anew: bool) -> Result<Vec<(OsString, u64)>> {
        if anew {
            let folder = self.descriptor(descriptor)?.inode;
            let listing: Vec<_> = tree.entries(folder).clone().into_iter().collect();
            for (name, number) in &listing {
                self.note_name(tree, folder, name, *number);
                self.refresh(*number);
            }
            self.descriptor(descriptor)?.listing = listing;
        }
        Ok(self.descriptor(descriptor)?.listing.clone())
    }

    /// Accepts a write, also on a full disk.
    pub(super) fn write(&mut self, descriptor: u64, offset: usize, bytes: &[u8]) -> Result<()> {
        let open = self.descriptor(descriptor)?;
        open.delayed.push((offset, bytes.to_vec()));
        open.has_written = true;
        Ok(())
    }

    /// Hands the delayed writes to the file server at a close or a sync. After an error they are lost, and no later call says so again.
    pub(super) fn hand_over(&mut self, tree: &mut Tree, descriptor: u64, call: Call) -> Result<()> {
        let open = self.descriptor(descriptor)?;
        let (number, delayed) = (open.inode, std::mem::take(&mut open.delayed));
        if open.fails_at.take_if(|at| *at == call).is_some() {
            return Err(Errno::EIO);
        }
        if call == Call::Sync || !delayed.is_empty() {
            self.refresh(number);
        }
        for (offset, bytes) in delayed {
            if offset + bytes.len() > tree.inode(number).data.len() {
                tree.need_room()?;
            }
            tree.inode(number).write(offset, &bytes);
        }
        Ok(())
    }

    /// Discards the delayed writes of a descriptor whose close or sync fails.
    pub(super) fn discard(&mut self, descriptor: u64) {
        self.descriptors.entry(descriptor).and_modify(|open| open.delayed.clear());
    }
}
