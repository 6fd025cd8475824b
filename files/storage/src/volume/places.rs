//! Remembers the places of files, so that `names::by_id` can find them.

use std::collections::{HashMap, VecDeque};
use std::fs::File;

use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use lease::FileId;
use parking_lot::Mutex;

use super::cache::budget::{Reservation, cache_bytes};
use crate::base::name::Name;
use crate::base::threads::waiting::SyscallMutex;

/// Records in memory, for each of two generations. Each takes about 100 bytes.
const REMEMBERED_MAX: usize = 100_000;
/// A node with little memory keeps fewer records: one for this many bytes of its caches.
const CACHE_BYTES_PER_RECORD: usize = 1024;
/// The folders whose names the node keeps.
const FOLDERS_MAX: usize = 1024;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct IndexEntry {
    pub(crate) folder: FileId,
    pub(crate) inode: u64,
    pub(crate) name: Name,
}

/// The records that this node has read or written lately.
#[derive(Debug, Default)]
pub(crate) struct HandleIndex {
    /// Renames and deletions update the records. Otherwise they spare the calls.
    pub(crate) are_kept: AtomicBool,
    /// The newer and the older generation. Each record has the time of its writing.
    remembered: Mutex<[HashMap<FileId, (IndexEntry, Duration)>; 2]>,
    /// The folders that the node has read for compact records, from the oldest on. After a failover
    /// clients ask for many of their files.
    folders: Mutex<VecDeque<FolderNames>>,
    pub(crate) files: FilePlaces,
}

/// The names of a folder by their hashes.
#[derive(Debug)]
struct FolderNames {
    folder: FileId,
    names: HashMap<u64, Name>,
    bytes: usize,
    _reserved: Reservation,
}

/// The place of a file. The order is that of a run, in which the newest record of an id counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) id: FileId,
    /// Since 1970, by the clock of the node that has written it.
    pub(crate) written: Duration,
    /// Zero for a file that was deleted.
    pub(crate) folder: FileId,
    pub(crate) inode: u64,
    /// A hash of the file's name.
    pub(crate) name: u64,
}

/// This node's part of the records.
#[derive(Debug, Default)]
pub(crate) struct FilePlaces {
    pub(crate) unsaved: Mutex<Vec<Place>>,
    pub(crate) journal: SyscallMutex<Option<Journal>>,
    /// The journals to which this node no longer writes.
    pub(crate) finished: Mutex<Vec<String>>,
    pub(crate) is_merging: AtomicBool,
}

#[derive(Debug)]
pub(crate) struct Journal {
    pub(crate) name: String,
    pub(crate) bytes: u64,
    pub(crate) begun: Instant,
    /// On CephFS the journal stays open between appends. The upkeep of the caches closes it.
    pub(crate) file: Option<File>,
    /// The records that were written through `file`. Its close may still report them as lost.
    pub(crate) unconfirmed: Vec<Place>,
}

impl HandleIndex {
    pub(crate) fn name_at(&self, place: &Place) -> Option<Name> {
        let folders = self.folders.lock();
        folders.iter().find(|known| known.folder == place.folder)?.names.get(&place.name).cloned()
    }

    /// The oldest folders go if all together would take over half of the caches' memory.
    pub(crate) fn keep_names(&self, folder: FileId, names: HashMap<u64, Name>, bytes: usize) {
        let mut folders = self.folders.lock();
        folders.retain(|known| known.folder != folder);
        let is_full = |folders: &VecDeque<FolderNames>| {
            folders.len() >= FOLDERS_MAX || folders.iter().map(|known| known.bytes).sum::<usize>() + bytes > cache_bytes() / 2
        };
        while is_full(&folders) && folders.pop_front().is_some() {}
        folders.extend(Reservation::for_bytes(bytes).map(|reserved| FolderNames { folder, names, bytes, _reserved: reserved }));
    }

    pub(crate) fn get(&self, id: FileId) -> Option<IndexEntry> {
        self.with_time(id).map(|(indexed, _)| indexed)
    }

    pub(crate) fn with_time(&self, id: FileId) -> Option<(IndexEntry, Duration)> {
        self.remembered.lock().iter().find_map(|entries| entries.get(&id).cloned())
    }

    pub(crate) fn forget(&self, ids: impl IntoIterator<Item = FileId>) {
        let mut generations = self.remembered.lock();
        for id in ids {
            generations.iter_mut().for_each(|entries| drop(entries.remove(&id)));
        }
    }

    pub(crate) fn put(&self, id: FileId, indexed: IndexEntry, written: Duration) {
        let [newer, older] = &mut *self.remembered.lock();
        if newer.len() >= REMEMBERED_MAX.min(cache_bytes() / CACHE_BYTES_PER_RECORD) {
            *older = std::mem::take(newer);
        }
        newer.insert(id, (indexed, written));
    }
}
