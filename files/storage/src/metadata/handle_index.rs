//! Finds a file by its id, for the file handles of NFS. The host finds files only by their paths.
//!
//! `.tenure/places/XX/ID` is a symbolic link with the text `FOLDER/INODE/NAME`, for each id that a client has been given. A link is made in one step,
//! and takes no block if it is short. A record is only a hint: the node checks the id of what it finds. If a program on the host has renamed the
//! file, the node searches the volume for the inode number.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use lease::FileId;
use parking_lot::Mutex;
use rustix::fs::{AtFlags, FileType, readlinkat, renameat, symlinkat, unlinkat};
use rustix::io::Errno;

use super::identity;
use crate::error::{Error, Result};
use crate::handle::{Handle, Location};
use crate::names::directory::open_directory;
use crate::names::hidden_folder;
use crate::names::name::Name;
use crate::names::object::{Object, Special};
use crate::names::path::SmbPath;
use crate::volume::Volume;

const PLACES: &str = "places";
/// Records in memory, for each of two generations. Each takes about 100 bytes.
const REMEMBERED_MAX: usize = 100_000;
/// More folders than a path can have. Records that were written at different times can form a loop.
const DEPTH_MAX: usize = 2048;
/// How long the node searches for a file whose record is wrong.
const SEARCH_FOR: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, PartialEq, Eq)]
struct IndexEntry {
    folder: FileId,
    inode: u64,
    name: Name,
}

/// The records that this node has read or written lately.
#[derive(Debug, Default)]
pub(crate) struct HandleIndex {
    /// Renames and deletions update the records. Otherwise they spare the calls.
    are_kept: AtomicBool,
    /// The newer and the older generation.
    remembered: Mutex<[HashMap<FileId, IndexEntry>; 2]>,
}

impl HandleIndex {
    fn get(&self, id: FileId) -> Option<IndexEntry> {
        self.remembered.lock().iter().find_map(|entries| entries.get(&id).cloned())
    }

    fn put(&self, id: FileId, indexed: IndexEntry) {
        let [newer, older] = &mut *self.remembered.lock();
        if newer.len() >= REMEMBERED_MAX {
            *older = std::mem::take(newer);
        }
        newer.insert(id, indexed);
    }
}

impl IndexEntry {
    fn encode(&self) -> Vec<u8> {
        [format!("{}/{:x}/", self.folder, self.inode).as_bytes(), self.name.host_bytes()].concat()
    }

    fn decode(text: &[u8]) -> Option<IndexEntry> {
        let mut parts = text.splitn(3, |byte| *byte == b'/');
        let mut number = || u128::from_str_radix(std::str::from_utf8(parts.next()?).ok()?, 16).ok();
        let (folder, inode) = (FileId::from_u128(number()?), number()?.try_into().ok()?);
        Some(IndexEntry { folder, inode, name: Name::exact(parts.next()?).ok()? })
    }
}

fn folder_of(id: FileId) -> String {
    format!("{PLACES}/{:02x}", identity::index_number(id) & 0xff)
}

fn record_of(id: FileId) -> String {
    format!("{}/{id}", folder_of(id))
}

/// Treats a name that is gone as an answer.
fn if_there<T>(found: Result<T>) -> Result<Option<T>> {
    match found {
        Err(Error::NotFound | Error::PathNotFound) => Ok(None),
        found => found.map(Some),
    }
}

impl Volume {
    /// Says whether clients find files of this volume by their ids, so that renames and deletions have to update the records.
    pub fn keep_places(&self, keep: bool) {
        self.handle_index().are_kept.store(keep, Ordering::Relaxed);
    }

    /// Opens a file, folder or special file whose place has been recorded. [`Error::NotFound`] if it is gone.
    pub fn open_by_id(&self, id: FileId) -> Result<Object> {
        if let Some(found) = if_there(self.open_recorded(id))? {
            return Ok(found);
        }
        let root = self.root()?.id;
        // A read-only mount has no records. Most ids begin with the inode number.
        let guess = id.to_bytes().first_chunk().map(|bytes| u64::from_le_bytes(*bytes)).filter(|_| self.is_read_only());
        let indexed = self.read_place(id)?;
        let inode = indexed.as_ref().map(|indexed| indexed.inode).or(guess).ok_or(Error::NotFound)?;
        let near = indexed.map(|indexed| self.recorded_path(indexed.folder, root, true)).transpose()?.flatten();
        let (path, found) = self.search(id, inode, near.unwrap_or_default())?.ok_or(Error::NotFound)?;
        self.record_path(&path)?;
        Ok(found)
    }

    /// Opens a file by its id, and does not search the volume. [`Error::NotFound`] if the file is not at its recorded place.
    #[doc(hidden)]
    pub fn open_recorded(&self, id: FileId) -> Result<Object> {
        let root = self.root()?.id;
        for from_disk in [false, true] {
            if let Some(path) = self.recorded_path(id, root, from_disk)?
                && let Some(found) = if_there(self.open_exact(&path))?.filter(|found| found.id() == id)
            {
                return Ok(found);
            }
        }
        Err(Error::NotFound)
    }

    /// Records the places of a file and of all folders above it.
    pub fn record_path(&self, path: &SmbPath) -> Result<()> {
        let mut at = SmbPath::default();
        for name in path.names() {
            at = at.join(name);
            match self.open_exact(&at)? {
                Object::File(handle) => handle.record_place()?,
                Object::Special(link) => self.record_special(&link)?,
            }
        }
        Ok(())
    }

    /// Records the place of a special file whose folder has a record.
    pub fn record_special(&self, link: &Special) -> Result<()> {
        let name = link.path.file_name().ok_or(Error::NotFound)?.clone();
        self.record_place(link.id, IndexEntry { folder: link.parent, inode: link.inode, name })
    }

    /// Updates the record of a file that this node has renamed, if it has one.
    pub(crate) fn note_move(&self, id: FileId, inode: u64, Location { parent, names }: &Location) {
        let Some((name, above)) = names.split_last().filter(|_| self.handle_index().are_kept.load(Ordering::Relaxed)) else {
            return;
        };
        let update = || {
            if self.read_place(id)?.is_none() {
                return Ok(());
            }
            if self.handle_index().get(*parent).is_none() {
                self.record_path(&SmbPath::of_names(above.to_vec(), None))?;
            }
            self.write_place(id, IndexEntry { folder: *parent, inode, name: name.clone() })
        };
        if let Err(error) = update() {
            tracing::warn!(target: "smb_files::places", %error, file = %id, "cannot record the new name of a file; NFS requests for it will need a search");
        }
    }

    /// Removes the record of a file that has lost its last name.
    pub(crate) fn forget_place(&self, id: FileId) {
        if self.handle_index().are_kept.load(Ordering::Relaxed) {
            self.handle_index().remembered.lock().iter_mut().for_each(|entries| drop(entries.remove(&id)));
            match unlinkat(self.hidden(), record_of(id), AtFlags::empty()) {
                Ok(()) | Err(Errno::NOENT) => {}
                Err(errno) => {
                    tracing::warn!(target: "smb_files::places", %errno, file = %id, "cannot remove the record of a deleted file; it still uses an inode");
                }
            }
        }
    }

    fn recorded_path(&self, mut id: FileId, root: FileId, from_disk: bool) -> Result<Option<SmbPath>> {
        let mut names = Vec::new();
        while id != root {
            let indexed = if from_disk { self.read_place(id)? } else { self.handle_index().get(id) };
            let Some(indexed) = indexed.filter(|_| names.len() < DEPTH_MAX) else { return Ok(None) };
            names.push(indexed.name);
            id = indexed.folder;
        }
        names.reverse();
        Ok(Some(SmbPath::of_names(names, None)))
    }

    /// Reads a record past the mount's caches.
    fn read_place(&self, id: FileId) -> Result<Option<IndexEntry>> {
        if self.is_read_only() {
            return Ok(self.handle_index().get(id));
        }
        let read = || {
            let (folder, name) = (open_directory(self.hidden(), folder_of(id))?, Name::file(&id.to_string())?);
            if self.mount().is_remote() {
                crate::names::entries::look_up_again(&folder, &name);
            }
            Ok(readlinkat(&folder, name.on_host(), Vec::new())?)
        };
        let indexed = if_there(read())?.and_then(|text| IndexEntry::decode(text.as_bytes()));
        Ok(indexed.inspect(|indexed| self.handle_index().put(id, indexed.clone())))
    }

    fn record_place(&self, id: FileId, indexed: IndexEntry) -> Result<()> {
        if self.handle_index().get(id).as_ref() == Some(&indexed) {
            return Ok(());
        }
        match self.write_place(id, indexed.clone()) {
            // Clients have to be able to delete files from a full disk. Only this node can find the file by its id then.
            Err(Error::DiskFull) => self.handle_index().put(id, indexed),
            written => written?,
        }
        Ok(())
    }

    fn write_place(&self, id: FileId, indexed: IndexEntry) -> Result<()> {
        let (text, record) = (indexed.encode(), record_of(id));
        let mut made = if self.is_read_only() { Ok(()) } else { symlinkat(&text, self.hidden(), &record) };
        if made == Err(Errno::NOENT) {
            hidden_folder::directory(self.hidden(), PLACES)?;
            hidden_folder::directory(self.hidden(), &folder_of(id))?;
            made = symlinkat(&text, self.hidden(), &record);
        }
        match made {
            Err(Errno::EXIST) if readlinkat(self.hidden(), &record, Vec::new()).is_ok_and(|old| old.as_bytes() == text) => {}
            Err(Errno::EXIST) => {
                let temporary = format!("{}/{}", folder_of(id), hidden_folder::unused_name());
                symlinkat(&text, self.hidden(), &temporary)?;
                renameat(self.hidden(), &temporary, self.hidden(), &record)?;
            }
            made => made?,
        }
        self.handle_index().put(id, indexed);
        Ok(())
    }

    /// Looks at the entries with this inode number: first below the folder `near`, and then below each folder above it.
    ///
    /// A file that has lost one of its hard links mostly has another close by.
    fn search(&self, id: FileId, inode: u64, near: SmbPath) -> Result<Option<(SmbPath, Object)>> {
        let (until, mut searched) = (Instant::now() + SEARCH_FOR, None);
        for top in std::iter::successors(Some(near), SmbPath::parent) {
            if let Some(found) = self.search_below((id, inode), &top, searched.as_ref(), until)? {
                return Ok(Some(found));
            }
            searched = Some(top);
        }
        Ok(None)
    }

    fn search_below(
        &self,
        (id, inode): (FileId, u64),
        top: &SmbPath,
        searched: Option<&SmbPath>,
        until: Instant,
    ) -> Result<Option<(SmbPath, Object)>> {
        let mut folders = VecDeque::from([top.clone()]);
        while let Some(path) = folders.pop_front().filter(|_| Instant::now() < until) {
            let folder = match self.walk(path.names(), false, |_| Ok(())) {
                Err(Error::PathNotFound | Error::AccessDenied) => continue,
                walked => walked?.0,
            };
            for entry in rustix::fs::Dir::read_from(&folder)? {
                let entry = entry?;
                let Some(name) = Name::of_host(entry.file_name(), Name::file) else { continue };
                if entry.ino() == inode
                    && let Some(found) = if_there(self.open_exact(&path.join(&name)))?.filter(|found| found.id() == id)
                {
                    return Ok(Some((path.join(&name), found)));
                }
                if matches!(entry.file_type(), FileType::Directory | FileType::Unknown) && searched != Some(&path.join(&name)) {
                    folders.push_back(path.join(&name));
                }
            }
        }
        Ok(None)
    }
}

impl Handle {
    /// Records the place of this file, so that every node can find it by its id. Its folder has to have a record.
    pub fn record_place(&self) -> Result<()> {
        let Location { parent, mut names } = self.location();
        let Some(name) = names.pop() else { return Ok(()) };
        self.volume.record_place(self.id, IndexEntry { folder: parent, inode: identity::facts(&self.file)?.stx_ino, name })
    }
}
