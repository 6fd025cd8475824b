//! The names in large folders, remembered, so that a new file there costs no look at the whole folder.
//!
//! The file system compares names byte by byte, and clients compare them without regard to case. So before a server makes a file, it has to know
//! that no other name of the folder differs from the new one in case only. In a large folder it remembers a hash of each name for that.
//!
//! **Other servers** that serve the folder change it too. A server that remembers a folder's names marks the folder as its own, in an extended
//! attribute, before it reads them. A server that adds a name to a folder takes away the mark of any other. So a server whose mark is still there knows
//! all names. A folder that several servers add names to at once is read for each new name.
//!
//! **Other programs** of the host know nothing of marks. They are noticed by the folder's change time. A change in the same tick of the clock as one of the
//! server's own has the same time, so what is remembered is not relied on for long.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::FileId;
use lease::case::upper;
use rustix::io::Errno;

use super::budget::cache_bytes;
use crate::base::name::Name;
use crate::base::sys::{AtFlags, StatxFlags, XattrFlags, fgetxattr, fremovexattr, fsetxattr, statx};
use crate::base::threads::waiting::SyscallMutex;

/// Where the server that remembers a folder's names says so.
const MARK_XATTR: &str = "user.tenure.names";
/// Entries from which on a folder's names are remembered. Reading fewer takes no longer than the host takes to make a file.
pub(crate) const ENTRIES_MIN: usize = 512;
/// A volume remembers one name for this many bytes of the node's caches. A name takes 8 to 16.
const CACHE_BYTES_PER_NAME: usize = 32;
/// How long names are relied on at least, and how many times as long as it took to read them.
const RELIED_ON: (Duration, u32) = (Duration::from_secs(10), 100);

/// What one server remembers of the folders of a volume.
#[derive(Debug)]
pub(crate) struct NameCache {
    /// What this server marks folders with.
    mark: [u8; 8],
    folders: SyscallMutex<HashMap<FileId, Arc<SyscallMutex<Folder>>>>,
}

/// A large folder.
#[derive(Debug)]
struct Folder {
    /// Hashes of its names. Names that were deleted since may be among them.
    names: HashSet<u64>,
    /// Its change time after the last change that is known of.
    changed: Option<(i64, u32)>,
    /// How many threads of this server are changing its names right now.
    changing: u32,
    /// Until when the names are relied on; none while they are not all known.
    until: Option<Instant>,
}

/// What is known of a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    /// No entry of the folder has it, in whatever case.
    Absent,
    /// An entry may have it.
    Possible,
    /// Nothing is known.
    Unknown,
}

/// The reading of a folder whose names are to be remembered.
pub(crate) struct Reading {
    folder: Arc<SyscallMutex<Folder>>,
    began: Instant,
    names: Vec<u64>,
    /// The folder has more names than the node can remember.
    is_too_large: bool,
}

/// A change that this server is making to a folder whose names it remembers.
pub(crate) struct OwnChange(Arc<SyscallMutex<Folder>>);

impl Default for NameCache {
    fn default() -> NameCache {
        NameCache { mark: rand::random(), folders: SyscallMutex::default() }
    }
}

impl NameCache {
    /// What is known of a name in a folder.
    pub(crate) fn presence(&self, directory: &File, id: FileId, name: &Name) -> Presence {
        let Some(folder) = self.folder(id) else { return Presence::Unknown };
        let folder = folder.lock();
        if folder.until.is_none_or(|until| until < Instant::now()) || !self.still_holds(&folder, directory) {
            return Presence::Unknown;
        }
        if folder.names.contains(&hash(name.as_str())) { Presence::Possible } else { Presence::Absent }
    }

    /// Begins to remember the names of a folder that is about to be read. None if it is not known to be large, or can not be marked.
    pub(crate) fn read(&self, directory: &File, id: FileId) -> Option<Reading> {
        self.folder(id)?;
        // Each new mark changes the folder's change time, which clients see.
        if mark_of(directory) != Ok(Some(self.mark)) {
            fsetxattr(directory, MARK_XATTR, &self.mark, XattrFlags::empty()).ok()?;
        }
        let folder = Arc::new(SyscallMutex::new(Folder::new(change_time(directory))));
        // Names that this server adds meanwhile are noted there.
        self.folders.lock().insert(id, Arc::clone(&folder));
        Some(Reading { folder, began: Instant::now(), names: Vec::new(), is_too_large: false })
    }

    /// A folder was read to its end, and had this many entries.
    pub(crate) fn was_read(&self, id: FileId, entries: usize, reading: Option<Reading>) {
        if entries < ENTRIES_MIN {
            if reading.is_some() {
                self.folders.lock().remove(&id);
            }
            return;
        }
        match reading {
            Some(reading) if reading.is_too_large => {}
            Some(reading) => {
                reading.end();
                self.forget_beyond(names_max());
            }
            None => {
                self.folders.lock().entry(id).or_insert_with(|| Arc::new(SyscallMutex::new(Folder::new(None))));
            }
        }
    }

    /// A name was added to a folder by this server, which has the lock on it. It may know that the folder `is_unmarked` by others.
    pub(crate) fn added(&self, directory: &File, id: FileId, name: &Name, is_unmarked: bool) {
        if let Some(folder) = self.folder(id) {
            folder.lock().names.insert(hash(name.as_str()));
        }
        // A mark that cannot be read may be another server's.
        if !is_unmarked
            && !mark_of(directory).is_ok_and(|mark| mark.is_none_or(|mark| mark == self.mark))
            && let Err(errno) = fremovexattr(directory, MARK_XATTR)
            && errno != Errno::NODATA
        {
            tracing::warn!(%errno, "cannot invalidate name caches; other nodes may briefly miss a new name in another letter case");
        }
    }

    /// Notes that this server is about to change a folder, whose lock it has. None if it cannot
    /// rely on what it remembers of the folder.
    pub(crate) fn begin_change(&self, directory: &File, id: FileId) -> Option<OwnChange> {
        let shared = self.folder(id)?;
        let mut folder = shared.lock();
        if !self.still_holds(&folder, directory) {
            folder.until = None;
            return None;
        }
        folder.changing += 1;
        Some(OwnChange(Arc::clone(&shared)))
    }

    fn folder(&self, id: FileId) -> Option<Arc<SyscallMutex<Folder>>> {
        self.folders.lock().get(&id).cloned()
    }

    /// Whether nobody else can have added a name since the last change that is known of.
    fn still_holds(&self, folder: &Folder, directory: &File) -> bool {
        mark_of(directory) == Ok(Some(self.mark))
            && (folder.changing > 0 || (folder.changed.is_some() && folder.changed == change_time(directory)))
    }

    /// Forgets the names of the folders that were read longest ago, until no more than this many are left.
    fn forget_beyond(&self, names_max: usize) {
        let mut folders = self.folders.lock();
        let mut all: Vec<_> = folders
            .iter()
            .map(|(id, folder)| {
                let folder = folder.lock();
                (folder.until, folder.names.len(), *id)
            })
            .collect();
        let mut names: usize = all.iter().map(|(_, names, _)| names).sum();
        all.sort_unstable();
        for (_, of_folder, id) in all {
            if names <= names_max {
                break;
            }
            names -= of_folder;
            folders.remove(&id);
        }
    }
}

impl Folder {
    fn new(changed: Option<(i64, u32)>) -> Folder {
        Folder { names: HashSet::new(), changed, changing: 0, until: None }
    }
}

impl Reading {
    /// Notes a name as the host has it. What is not UTF-8 is no name that a client could say.
    pub(crate) fn note(&mut self, name: &[u8]) {
        self.is_too_large |= self.names.len() >= names_max();
        if let (Ok(name), false) = (std::str::from_utf8(name), self.is_too_large) {
            self.names.push(hash(name));
        }
    }

    fn end(self) {
        let (least, times) = RELIED_ON;
        let mut folder = self.folder.lock();
        folder.names.extend(self.names);
        folder.until = Some(Instant::now() + least.max(self.began.elapsed() * times));
    }
}

impl OwnChange {
    /// Takes the folder's new change time, so that it does not look like another program's change.
    pub(crate) fn end(self, directory: &File) {
        let mut folder = self.0.lock();
        folder.changing -= 1;
        folder.changed = change_time(directory);
    }
}

fn names_max() -> usize {
    cache_bytes() / CACHE_BYTES_PER_NAME
}

/// The mark of the server that remembers a folder's names, if one does.
fn mark_of(directory: &File) -> rustix::io::Result<Option<[u8; 8]>> {
    let mut mark = [0; 8];
    match fgetxattr(directory, MARK_XATTR, &mut mark[..]) {
        Ok(_) => Ok(Some(mark)),
        // A server that may not read a mark cannot rely on its own either.
        Err(Errno::NODATA | Errno::OPNOTSUPP | Errno::ACCESS) => Ok(None),
        Err(errno) => Err(errno),
    }
}

/// When a folder was last changed, as its file server has it now. After an error it is none, and the caller reads the folder.
fn change_time(directory: impl AsFd) -> Option<(i64, u32)> {
    let facts = statx(directory, "", AtFlags::EMPTY_PATH | AtFlags::STATX_FORCE_SYNC, StatxFlags::CTIME).ok()?;
    Some((facts.stx_ctime.tv_sec, facts.stx_ctime.tv_nsec))
}

/// The same number for all names that differ in case only (FNV-1a). Names that share one by chance cost a look at the folder.
fn hash(name: &str) -> u64 {
    name.chars().fold(0xcbf2_9ce4_8422_2325, |hash, c| (hash ^ u64::from(u32::from(upper(c)))).wrapping_mul(0x0100_0000_01b3))
}
