//! Finds a file by its id, for the file handles of NFS. The host finds files only by their paths.
//!
//! `.tenure/places/XX/ID` is a symbolic link with the text `FOLDER/INODE/NAME`, for each folder
//! whose id a client has been given. Other files have [compact records](file_places), or such a
//! link from an older version. A record is only a hint: the node checks the id of what it finds. If
//! a program on the host has renamed the file, the node searches the volume for the inode number.

mod file_places;

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use lease::FileId;
use rustix::io::Errno;

use self::file_places::{KEPT_FOR, name_hash, now};
use super::listing_attributes::UnopenedFile;
use super::object::{FoundObject, Object};
use super::open::OpenMode;
use super::special::Special;
use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::location::Location;
use crate::base::name::Name;
use crate::base::path::SmbPath;
use crate::base::stat::{Kind, time_of};
use crate::base::sys::{self, AtFlags, FileType, readlinkat, renameat, symlinkat, unlinkat};
use crate::base::threads::Threads;
use crate::handle::Handle;
use crate::mount::entries::look_up_again;
use crate::mount::folder::{open_directory, remove_if_there};
use crate::mount::hidden_folder;
use crate::volume::Volume;
use crate::volume::cache::budget::cache_bytes;
use crate::volume::places::{IndexEntry, Place};

pub(super) const PLACES: &str = "places";
/// More folders than a path can have. Records that were written at different times can form a loop.
const DEPTH_MAX: usize = 2048;
/// A node writes the record of a file that is in use again after this time, so that the record does not expire.
const RENEWED_AFTER: Duration = Duration::from_hours(24);
/// The links that the node checks in one sweep.
const SWEPT_MAX: usize = 4096;

/// How long the node searches for a file whose record is wrong.
const SEARCH_FOR: Duration = Duration::from_secs(5);

/// A search queues at most `cache_bytes()` divided by this many folders, and skips the rest.
const CACHE_BYTES_PER_FOLDER: usize = 512;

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
pub(super) fn if_there<T>(found: Result<T>) -> Result<Option<T>> {
    match found {
        Err(Error::NotFound | Error::PathNotFound) => Ok(None),
        found => found.map(Some),
    }
}

impl Volume {
    /// Says whether clients find files of this volume by their ids, so that renames and deletions have to update the records.
    pub fn keep_places(&self, keep: bool) {
        self.memory().handle_index.are_kept.store(keep, Ordering::Relaxed);
    }

    /// Opens a file, folder or special file whose place has been recorded. [`Error::NotFound`] if it is gone.
    pub fn open_by_id(&self, id: FileId) -> Result<Object> {
        if let Some(found) = if_there(self.open_recorded(id))? {
            return Ok(found.object);
        }
        let root = self.root()?.id;
        // A read-only mount has no records. Most ids begin with the inode number.
        let guess = id.to_bytes().first_chunk().map(|bytes| u64::from_le_bytes(*bytes)).filter(|_| self.is_read_only());
        let last = match self.places_of(id)?.first() {
            Some(place) => Some((place.folder, place.inode)),
            None => self.read_place(id)?.map(|indexed| (indexed.folder, indexed.inode)),
        };
        let inode = last.map(|(_, inode)| inode).or(guess).ok_or(Error::NotFound)?;
        let near = last.map(|(folder, _)| self.recorded_path(folder, root, true)).transpose()?.flatten();
        let (path, found) = self.search(id, inode, near.unwrap_or_default())?.ok_or(Error::NotFound)?;
        self.record_path(&path)?;
        Ok(found)
    }

    /// Opens a file by its id, and does not search the volume. [`Error::NotFound`] if the file is not at its recorded place.
    pub fn open_recorded(&self, id: FileId) -> Result<FoundObject> {
        let root = self.root()?.id;
        let found = match self.open_linked(id, root)? {
            Some(found) => found,
            None => self.open_compact(id, root)?.ok_or(Error::NotFound)?,
        };
        if self.memory().handle_index.with_time(id).is_some_and(|(_, written)| written + RENEWED_AFTER < now()) {
            self.record_entry(&found)?;
        }
        Ok(found.into())
    }

    /// Opens a file by the records in memory, or by links.
    fn open_linked(&self, id: FileId, root: FileId) -> Result<Option<Object>> {
        for from_disk in [false, true] {
            if let Some(path) = self.recorded_path(id, root, from_disk)?
                && let Some(found) = if_there(self.open_exact_with(&path, OpenMode::BY_ID))?.filter(|found| found.id() == id)
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    fn open_compact(&self, id: FileId, root: FileId) -> Result<Option<Object>> {
        for place in self.places_of(id)? {
            let Some(Object::File(folder)) = self.open_linked(place.folder, root)? else { continue };
            let mut name = self.memory().handle_index.name_at(&place);
            if name.is_none() {
                // The wanted hash sorts first, so the window has that name even in a huge folder.
                let window = folder.window(|name| Some((name_hash(name).wrapping_sub(place.name), name.clone())))?;
                name = window.entries.first().filter(|(distance, _)| *distance == 0).map(|(_, name)| name.clone());
                let names = window.entries.into_iter().map(|(distance, name)| (distance.wrapping_add(place.name), name));
                self.memory().handle_index.keep_names(place.folder, names.collect(), window.bytes);
            }
            if let Some(name) = name
                && let Some(found) = if_there(folder.open_entry(&name, OpenMode::BY_ID))?.filter(|found| found.id() == id)
            {
                self.memory().handle_index.put(id, IndexEntry { folder: place.folder, inode: place.inode, name }, place.written);
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    fn record_entry(&self, object: &Object) -> Result<()> {
        match object {
            Object::File(handle) => handle.record_place(),
            Object::Special(link) => self.record_special(link),
        }
    }

    /// Records the places of a file and of all folders above it.
    pub fn record_path(&self, path: &SmbPath) -> Result<()> {
        let mut at = SmbPath::default();
        for name in path.names() {
            at = at.join(name);
            self.record_entry(&self.open_exact(&at)?)?;
        }
        Ok(())
    }

    /// Records the place of a special file whose folder has a record.
    pub fn record_special(&self, link: &Special) -> Result<()> {
        let name = link.path.file_name().ok_or(Error::NotFound)?.clone();
        self.note_place(link.id, Kind::File, IndexEntry { folder: link.parent, inode: link.inode, name })?;
        self.save_places()
    }

    /// Updates the record of a file that this node has renamed. Writing a compact record costs less than looking for one.
    pub(crate) fn note_move(&self, id: FileId, kind: Kind, inode: u64, Location { parent, names }: &Location) {
        let Some((name, above)) = names.split_last().filter(|_| self.memory().handle_index.are_kept.load(Ordering::Relaxed)) else {
            return;
        };
        let update = || {
            if (kind != Kind::File || self.is_read_only()) && self.read_place(id)?.is_none() {
                return Ok(());
            }
            if self.memory().handle_index.get(*parent).is_none() {
                self.record_path(&SmbPath::of_names(above.to_vec(), None))?;
            }
            self.write_place(id, kind, IndexEntry { folder: *parent, inode, name: name.clone() })?;
            self.save_places()
        };
        if let Err(error) = update() {
            tracing::warn!(%error, file = %id, "cannot record the new name of a file; NFS requests for it will need a search");
        }
    }

    /// Removes the record of a file that has lost its last name.
    pub(crate) fn forget_place(&self, id: FileId, kind: Kind) {
        if !self.memory().handle_index.are_kept.load(Ordering::Relaxed) {
            return;
        }
        self.memory().handle_index.forget([id]);
        if !self.is_read_only() {
            self.add_place(Place::deleted(id));
        }
        // Only an older version has given a file a symbolic link as its record. `sweep_links`
        // removes those later.
        let unlinked = if kind == Kind::Directory { remove_if_there(self.hidden(), record_of(id)) } else { Ok(()) };
        if let Err(error) = self.save_places().and(unlinked) {
            tracing::warn!(%error, file = %id, "cannot remove the record of a deleted file; it still takes room");
        }
    }

    fn recorded_path(&self, mut id: FileId, root: FileId, from_disk: bool) -> Result<Option<SmbPath>> {
        let mut names = Vec::new();
        while id != root {
            let indexed = if from_disk { self.read_place(id)? } else { self.memory().handle_index.get(id) };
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
            return Ok(self.memory().handle_index.get(id));
        }
        let read = || {
            let (folder, name) = (open_directory(self.hidden(), folder_of(id))?, Name::file(&id.to_string())?);
            if self.mount().is_remote() {
                look_up_again(&folder, &name);
            }
            Ok(readlinkat(&folder, name.on_host(), Vec::new())?)
        };
        let indexed = if_there(read())?.and_then(|text| IndexEntry::decode(text.as_bytes()));
        Ok(indexed.inspect(|indexed| self.memory().handle_index.put(id, indexed.clone(), now())))
    }

    fn note_place(&self, id: FileId, kind: Kind, indexed: IndexEntry) -> Result<()> {
        if self
            .memory()
            .handle_index
            .with_time(id)
            .is_some_and(|(known, written)| known == indexed && now() <= written + RENEWED_AFTER)
        {
            return Ok(());
        }
        match self.write_place(id, kind, indexed.clone()) {
            // Clients have to be able to delete files from a full disk. Only this node can find the file by its id then.
            Err(Error::DiskFull) => self.memory().handle_index.put(id, indexed, now()),
            written => written?,
        }
        Ok(())
    }

    fn write_place(&self, id: FileId, kind: Kind, indexed: IndexEntry) -> Result<()> {
        if kind == Kind::File && !self.is_read_only() {
            let name = name_hash(&indexed.name);
            self.add_place(Place { id, written: now(), folder: indexed.folder, inode: indexed.inode, name });
            self.memory().handle_index.put(id, indexed, now());
            return Ok(());
        }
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
        self.memory().handle_index.put(id, indexed, now());
        Ok(())
    }

    /// Removes the links of one of the 256 folders that lead nowhere. It spares new ones, which may still guide a search.
    pub(super) fn sweep_links(&self) -> Result<()> {
        let (folder, root) = (open_directory(self.hidden(), format!("{PLACES}/{:02x}", rand::random::<u8>()))?, self.root()?.id);
        for entry in sys::list(&folder)?.take(SWEPT_MAX) {
            let Some(name) = Name::of_host(entry?.file_name(), Name::file) else { continue };
            let Ok(id) = u128::from_str_radix(name.as_str(), 16).map(FileId::from_u128) else { continue };
            let is_old = time_of(identity::facts_at(&folder, &name)?.stx_mtime).elapsed().is_ok_and(|age| age > KEPT_FOR);
            if is_old && self.open_linked(id, root)?.is_none() {
                unlinkat(&folder, name.on_host(), AtFlags::empty())?;
                self.memory().handle_index.forget([id]);
            }
        }
        Ok(())
    }

    /// Looks at the entries with this inode number: first below the folder `near`, and then below each folder above it.
    ///
    /// A file that has lost one of its hard links mostly has another close by.
    pub(super) fn search(&self, id: FileId, inode: u64, near: SmbPath) -> Result<Option<(SmbPath, Object)>> {
        let (until, mut searched) = (Instant::now() + SEARCH_FOR, None);
        for top in std::iter::successors(Some(near), SmbPath::parent) {
            if let Some(found) = self.search_below(id, inode, &top, searched.as_ref(), until)? {
                return Ok(Some(found));
            }
            searched = Some(top);
        }
        Ok(None)
    }

    fn search_below(
        &self,
        id: FileId,
        inode: u64,
        top: &SmbPath,
        searched: Option<&SmbPath>,
        until: Instant,
    ) -> Result<Option<(SmbPath, Object)>> {
        let mut folders = VecDeque::from([(Rc::new(top.clone()), None)]);
        while let Some((above, name)) = folders.pop_front().filter(|_| Instant::now() < until) {
            Threads::refuse_superseded_job()?;
            // Waiting folders share their parent's path, because a path can have 2,000 names.
            let path = name.map_or_else(|| Rc::clone(&above), |name| Rc::new(above.join(&name)));
            let folder = match self.walk(path.names(), false, |_| Ok(())) {
                Err(Error::PathNotFound | Error::AccessDenied) => continue,
                walked => walked?.folder,
            };
            for entry in sys::list(&folder)? {
                let entry = entry?;
                let Some(name) = Name::of_host(entry.file_name(), Name::file) else { continue };
                if entry.ino() == inode
                    && let Some(found) = if_there(self.open_exact(&path.join(&name)))?.filter(|found| found.id() == id)
                {
                    return Ok(Some((path.join(&name), found)));
                }
                let may_be_folder = matches!(entry.file_type(), FileType::Directory | FileType::Unknown);
                if may_be_folder && folders.len() < cache_bytes() / CACHE_BYTES_PER_FOLDER && searched != Some(&path.join(&name)) {
                    folders.push_back((Rc::clone(&path), Some(name)));
                }
            }
        }
        Ok(None)
    }
}

impl Handle {
    /// Like [`note_place`](Handle::note_place), for a file of this folder that is not open.
    pub fn note_place_of(&self, name: &Name, file: &UnopenedFile) -> Result<()> {
        self.volume.note_place(file.id, Kind::File, IndexEntry { folder: self.id, inode: file.inode(), name: name.clone() })
    }

    /// Records the place of this file, so that every node can find it by its id. Its folder has to have a record.
    pub fn record_place(&self) -> Result<()> {
        self.note_place().and_then(|()| self.volume.save_places())
    }

    /// Notes the place of one of many files in memory. The caller then writes them all with [`Volume::save_places`].
    pub fn note_place(&self) -> Result<()> {
        let Location { parent, mut names } = self.location();
        let Some(name) = names.pop() else { return Ok(()) };
        // On overlayfs and mergerfs an open file can get another inode number.
        let inode = match self.inode.filter(|_| self.volume.mount().is_only_ceph()) {
            Some(inode) => inode,
            None => identity::facts(&self.file)?.stx_ino,
        };
        self.volume.note_place(self.id, self.kind, IndexEntry { folder: parent, inode, name })
    }
}
