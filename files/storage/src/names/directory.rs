//! One directory of the host: how an entry of it is found, and how a change of its names keeps the
//! node's caches right.

use std::ffi::CStr;
use std::fs::File;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;

use lease::FileId;
use rustix::io::Errno;

use crate::base::error::{Error, Result, if_found};
use crate::base::identity::{self, Inode};
use crate::base::mutation::Mutation;
use crate::base::name::{Case, Name};
use crate::base::short_name::{former_short_name, is_made, of_illegal, short_name};
use crate::base::stat::Kind;
use crate::base::sys::{self, FileType, Statx};
use crate::mount::folder::{ATTEMPTS_MAX, find_with, lists_nothing, names, open_directory, scan};
use crate::mount::late_errors::LateErrors;
use crate::mount::open_entry::{OpenEntry, open_entry};
use crate::mount::{Cache, hidden_folder};
use crate::volume::Volume;
use crate::volume::cache::OpenFile;
use crate::volume::cache::cached_names::{CachedName, OpenFolder};
use crate::volume::cache::item::Item;
use crate::volume::cache::name_cache::{ENTRIES_MIN, OwnChange, Presence};
use crate::volume::locks::{Exclusive, Guarded};

/// An open directory of the host.
#[derive(Debug)]
pub(crate) struct Directory {
    pub(crate) fd: Arc<File>,
    /// Which one.
    pub(crate) id: FileId,
    /// The inode number. None on a file system that is mounted below the share.
    pub(crate) inode: Option<u64>,
    /// Its attributes, if this request has opened it.
    facts: Option<Box<Statx>>,
    /// Whether it is the top of the share.
    top: bool,
    /// The security descriptors that are kept with the directories on the way to it and with itself, from the root of the share on. Empty if
    /// nobody has asked for them.
    pub(crate) descriptors: Vec<Vec<u8>>,
    volume: Volume,
}

impl AsFd for Directory {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

impl Volume {
    /// True if no client may see the entry with this name in a folder.
    pub(crate) fn hides(&self, folder: impl AsFd, is_root: bool, name: &Name) -> bool {
        (name.same(hidden_folder::HIDDEN) && (is_root || hidden_folder::is_kept_in(&folder)))
            || self.mount().is_control_folder(&folder, name)
            || is_root && self.holds_snapshots_in(name)
    }
}

impl Directory {
    /// Takes over an open directory: the top of the share, or one below.
    pub(crate) fn new(fd: OwnedFd, top: bool, volume: &Volume) -> Result<Directory> {
        let facts = identity::facts(&fd)?;
        Directory::with_facts(fd, &facts, top, volume)
    }

    fn with_facts(fd: OwnedFd, facts: &Statx, top: bool, volume: &Volume) -> Result<Directory> {
        let id = volume.id_of(&fd, facts)?;
        let inode = volume.is_on_top_device(facts).then_some(facts.stx_ino);
        Ok(Directory { facts: Some(Box::new(*facts)), ..Directory::known(Arc::new(fd.into()), id, inode, top, volume) })
    }

    /// Takes over an open directory whose id is known.
    pub(crate) fn known(fd: Arc<File>, id: FileId, inode: Option<u64>, top: bool, volume: &Volume) -> Directory {
        Directory { fd, id, inode, facts: None, top, descriptors: Vec::new(), volume: volume.clone() }
    }

    pub(crate) fn volume(&self) -> &Volume {
        &self.volume
    }

    /// Reads its security descriptor.
    pub(crate) fn descriptor(&self) -> Result<Vec<u8>> {
        let open = OpenFile { fd: self.as_fd(), id: self.id, kind: Kind::Directory, late_errors: &LateErrors::default() };
        self.volume.descriptor(open, self.facts.as_deref())
    }

    pub(crate) fn cached(&self) -> Option<Arc<Item>> {
        self.volume.cached(self.id, Kind::Directory)
    }

    /// The entry that a client means by this name: the one of just that name, else the first in order of those that differ in case only.
    pub(crate) fn find(&self, name: &Name) -> Result<Option<(Name, Statx)>> {
        if self.hides(name) {
            return Ok(None);
        }
        match find_with(name, |name| self.entry(name), |name| self.in_other_case(name))? {
            None => match self.by_short_name(name)? {
                Some(name) => find_with(&name, |name| self.entry(name), |name| self.in_other_case(name)),
                None => Ok(None),
            },
            found => Ok(found),
        }
    }

    /// The entry that keeps a client from giving this name to another.
    pub(crate) fn taken_by(&self, name: &Name, case: Case) -> Result<Option<(Name, Statx)>> {
        match case {
            Case::Ignored => self.find(name),
            Case::Exact => find_with(name, |name| self.entry(name), |_| Ok(None)),
        }
    }

    /// The entry of exactly this name.
    pub(crate) fn entry(&self, name: &Name) -> Result<Statx> {
        let Some(item) = self.cached() else { return self.entry_now(name) };
        let cached = item.facts().names.inode(name);
        match cached {
            CachedName::Absent => return Err(Error::NotFound),
            CachedName::Present(inode) => match self.volume.mount().entry_as_mount_has_it(self, name) {
                Ok(facts) if facts.stx_ino == inode.number => return Ok(facts),
                // The mount has an older entry, or a program on the host has changed it.
                Ok(_) | Err(Error::NotFound) => {}
                Err(error) => return Err(error),
            },
            CachedName::Unknown => {}
        }
        let look_up = || if_found(self.entry_now(name));
        item.fill(look_up, |facts, entry| facts.names.note(name, entry.as_ref().map(Inode::of)))?.ok_or(Error::NotFound)
    }

    /// The inode that the node has cached for exactly this name. It makes no call to the mount.
    pub(crate) fn cached_entry(&self, name: &Name) -> Option<Inode> {
        if let CachedName::Present(inode) = self.cached()?.facts().names.inode(name) { Some(inode) } else { None }
    }

    /// Opens a file whose name is cached, without a lookup. None in any other case, and after an
    /// error: the caller then looks the name up, which reports an error that lasts.
    pub(crate) fn open_cached_file(&self, name: &Name, write: bool) -> Option<OpenEntry> {
        let inode = self.cached_entry(name).filter(|inode| inode.kind == FileType::RegularFile && !self.hides(name))?;
        open_entry(self, name, inode.kind, write).ok().filter(|opened| Inode::of(&opened.facts) == inode)
    }

    /// Looks an entry up past all caches. A change that could destroy another file relies on this.
    pub(crate) fn entry_now(&self, name: &Name) -> Result<Statx> {
        let look_up = || self.volume.mount().entry(self, Some(self.id), name);
        match look_up() {
            Err(Error::NotFound) if self.is_listed_in_ceph_snapshot(name)? => look_up(),
            found => found,
        }
    }

    /// True if this is a folder in a snapshot of CephFS, and its listing has the name.
    ///
    /// A folder of a snapshot also shows in its own `.snap`. `ceph-fuse` keeps only the path that it
    /// has used last, and reports the other one as missing until a listing brings it back.
    fn is_listed_in_ceph_snapshot(&self, name: &Name) -> Result<bool> {
        if !self.volume.live().is_some_and(|live| live.mount().is_of_ceph()) {
            return Ok(false);
        }
        let mut is_listed = false;
        self.list(|listed, _| is_listed |= listed == *name)?;
        Ok(is_listed)
    }

    /// Prepares a name that was found free, under the lock of [`changing`](Directory::changing), to be given to a file.
    pub(crate) fn clear(&self, name: &Name) -> Result<()> {
        self.volume.mount().forget_name(self, name)
    }

    /// Fails if a program on the host has made a name that the node has cached as free. A rename
    /// would replace that file, because most cluster file systems lack `RENAME_NOREPLACE`.
    pub(crate) fn check_still_free(&self, name: &Name) -> Result<()> {
        // Where a daemon caches names, `clear` has already looked.
        if !self.volume.mount().is_remote() || self.volume.mount().caches().names == Cache::Daemon {
            return Ok(());
        }
        if if_found(self.entry_now(name))?.is_some() { Err(Error::Exists) } else { Ok(()) }
    }

    /// The first in order of the names that differ from this in case only.
    fn in_other_case(&self, name: &Name) -> Result<Option<Name>> {
        let item = self.cached();
        match item.as_ref().map_or(CachedName::Unknown, |item| item.facts().names.in_any_case(name)) {
            CachedName::Present(other) => return Ok(Some(other)),
            CachedName::Absent => return Ok(None),
            CachedName::Unknown => {}
        }
        let mut reading = match self.volume.memory().name_cache.presence(&self.fd, self.id, name) {
            Presence::Absent => return Ok(None),
            Presence::Possible => None,
            // A dated copy is writable, and must not get the node's mark.
            Presence::Unknown if self.volume.is_read_only() => None,
            Presence::Unknown => self.volume.memory().name_cache.read(&self.fd, self.id),
        };
        let mut entries = 0;
        let found = Directory::read_entries(item.as_deref(), |note| {
            scan(&self.fd, name, Name::file, |entry, inode| {
                entries += 1;
                note(entry, inode);
                if let Some(reading) = &mut reading {
                    reading.note(entry.to_bytes());
                }
            })
        })?;
        self.volume.memory().name_cache.was_read(self.id, entries, reading);
        Ok(found)
    }

    /// Lets `read` go through all entries, and caches those that it shows if the folder is small.
    fn read_entries<T>(item: Option<&Item>, read: impl FnOnce(&mut dyn FnMut(&CStr, Inode)) -> Result<T>) -> Result<T> {
        let Some(item) = item else { return read(&mut |_, _| ()) };
        let read = || {
            let mut entries = Vec::new();
            let result = read(&mut |name, inode| {
                if entries.len() < ENTRIES_MIN {
                    entries.extend(Name::of_host(name, Name::file).map(|name| (name, inode)));
                }
            })?;
            Ok((result, entries))
        };
        let (result, _) = item.fill(read, |facts, (_, entries)| {
            if entries.len() < ENTRIES_MIN {
                facts.names.note_all(entries);
            }
        })?;
        Ok(result)
    }

    /// Keeps other servers from changing the names in it, until the result is dropped.
    pub(crate) fn changing(&self) -> Result<Changing<'_>> {
        Ok(Changing::begin(self, self.volume.exclusive(self, self.id, Guarded::Names)?))
    }

    /// Notes a name that was added to it, under the lock of [`changing`](Directory::changing).
    pub(crate) fn added(&self, name: &Name, inode: Inode) {
        self.volume
            .note_change(self.id, |facts| facts.names.change(name, Some(inode).filter(|_| !Mutation::ForgetsOwnName.is_on())));
        let item = self.cached();
        // No node remembers a folder that is small, so one look for an old mark is enough.
        let is_small = |item: &Item| item.facts().names.count().is_some_and(|count| count < ENTRIES_MIN / 2);
        let small = item.as_deref().filter(|item| is_small(item));
        let is_unmarked = small.is_some_and(|item| std::mem::replace(&mut item.facts().names.is_unmarked, true));
        self.volume.memory().name_cache.added(&self.fd, self.id, name, is_unmarked);
        self.volume.mount().note_folder_changed(self);
    }

    /// Notes a name that was removed from it, under that lock.
    pub(crate) fn removed(&self, name: &Name) {
        self.volume.note_change(self.id, |facts| facts.names.change(name, None));
    }

    /// Forgets the cached names, after a change whose outcome is unknown or unexpected.
    pub(crate) fn forget_names(&self) {
        self.volume.note_change(self.id, |facts| std::mem::take(&mut facts.names));
    }

    /// The directory of this name, and the name as the host has it. [`Error::PathNotFound`] if there is none, or if it is no directory.
    pub(crate) fn enter(&self, name: &Name) -> Result<(Directory, Name)> {
        if self.hides(name) {
            return Err(Error::PathNotFound);
        }
        let Some(item) = self.cached() else { return self.open_folder(name) };
        if let Some(OpenFolder { fd, id, inode, name: Some(name), .. }) = item.facts().names.folder(name) {
            return Ok((Directory::known(fd, id, inode, false, &self.volume), name));
        }
        item.fill(
            || self.open_folder(name),
            |facts, (folder, actual)| {
                // A short name can come to mean another folder without any change to this one.
                if name.same(actual.as_str())
                    && let Some(kept) = OpenFolder::new(&folder.fd, folder.id, folder.inode, Some(actual.clone()))
                {
                    facts.names.keep_folder(name, kept);
                }
            },
        )
    }

    /// The folder with exactly this name, if the node's cache keeps it open. It makes no call to the
    /// mount.
    pub(crate) fn kept_folder(&self, name: &Name) -> Option<Directory> {
        let kept = self.cached()?.facts().names.folder(name)?;
        (kept.name.as_ref() == Some(name)).then(|| Directory::known(kept.fd, kept.id, kept.inode, false, &self.volume))
    }

    /// Opens the folder that a lookup has just found, through the node's cache. None in any other
    /// case, and after an error: the caller then opens the entry itself, which reports the error.
    pub(crate) fn enter_found(&self, name: &Name, facts: &Statx) -> Option<Directory> {
        if identity::file_type(facts) != FileType::Directory || self.cached().is_none() {
            return None;
        }
        let (folder, actual) = self.enter(name).ok()?;
        (actual == *name && folder.inode == Some(facts.stx_ino)).then_some(folder)
    }

    /// Takes over an open folder of this one. An unfinished folder counts as missing, because it
    /// lacks the ACL that limits and passes on the rights inside it.
    fn finished_child(&self, fd: OwnedFd) -> Result<Directory> {
        let facts = identity::facts(&fd)?;
        let child = Directory::with_facts(fd, &facts, false, &self.volume)?;
        if child.is_unfinished(&facts)? && self.volume.marks_unfinished_files() { Err(Error::PathNotFound) } else { Ok(child) }
    }

    fn open_folder(&self, name: &Name) -> Result<(Directory, Name)> {
        let mut name = match self.volume.mount().caches().names {
            Cache::Coherent => name.clone(),
            Cache::Kernel | Cache::Daemon => self.find(name)?.ok_or(Error::PathNotFound)?.0,
        };
        for _ in 0..ATTEMPTS_MAX {
            match open_directory(&self.fd, name.on_host()) {
                Ok(fd) => return Ok((self.finished_child(fd)?, name)),
                Err(Errno::NOENT) => {
                    self.forget_names();
                    let other = match self.in_other_case(&name)? {
                        None => self.by_short_name(&name)?,
                        other => other,
                    };
                    name = other.ok_or(Error::PathNotFound)?;
                }
                Err(Errno::NOTDIR | Errno::LOOP) => return Err(Error::PathNotFound),
                Err(errno) => return Err(errno.into()),
            }
        }
        Err(Error::PathNotFound)
    }

    /// Whether this is the name of a server's own directory, which no client can use here. At the top of the share it always is. In folders below, clients
    /// may use the name, unless the folder is the top of another share. The file system's own snapshot and control folders are hidden too.
    pub(crate) fn hides(&self, name: &Name) -> bool {
        self.volume.hides(&self.fd, self.top, name)
    }

    /// The names in it as clients see them, without `.` and `..`.
    pub(crate) fn names(&self) -> Result<impl Iterator<Item = Result<Name>>> {
        let all = names(&self.fd, Name::file)?;
        Ok(all.filter(|name| !name.as_ref().is_ok_and(|name| self.hides(name))))
    }

    /// Shows each of those names with its inode number. Returns the item under which the folder is cached, if it is.
    pub(crate) fn list(&self, mut show: impl FnMut(Name, u64)) -> Result<Option<Arc<Item>>> {
        let item = self.cached();
        Directory::read_entries(item.as_deref(), |note| {
            for entry in sys::list(&self.fd)? {
                let entry = entry?;
                note(entry.file_name(), Inode { number: entry.ino(), kind: entry.file_type() });
                if let Some(name) = Name::of_host(entry.file_name(), Name::file).filter(|name| !self.hides(name)) {
                    show(name, entry.ino());
                }
            }
            Ok(())
        })?;
        Ok(item)
    }

    /// Whether nothing is in it, not even what no client could say.
    pub(crate) fn is_empty(&self) -> Result<bool> {
        lists_nothing(sys::list(&self.fd)?)
    }

    /// The name of the one entry whose short name this is. None if several names have it, unless those differ only by case.
    pub(super) fn by_short_name(&self, short: &Name) -> Result<Option<Name>> {
        if !is_made(short) {
            return Ok(None);
        }
        let (mut current, mut former, mut exact) = (Vec::new(), Vec::new(), Vec::new());
        for name in self.names()? {
            let name = name?;
            let text = name.as_str();
            if short.same(short_name(text).as_deref().unwrap_or(text)) {
                current.push(name);
            } else if !text.is_ascii() && former_short_name(text).is_some_and(|former| short.same(&former)) {
                former.push(name);
            } else if short.same(&of_illegal(name.host_bytes())) {
                exact.push(name);
            }
        }
        let found = [current, former, exact].into_iter().find(|found| !found.is_empty()).unwrap_or_default();
        Ok(found
            .iter()
            .min()
            .filter(|first| found.iter().all(|other| lease::case::same(&other.host_text(), &first.host_text())))
            .cloned())
    }
}

/// A change to the names of a folder, under the lock that keeps other servers from changing them.
pub(crate) struct Changing<'a> {
    directory: &'a Directory,
    remembered: Option<OwnChange>,
    held: Exclusive<'a>,
    /// The cached names have been brought up to date.
    is_noted: bool,
}

impl<'a> Changing<'a> {
    /// Begins a change to a folder whose lock the caller has got.
    pub(crate) fn begin(directory: &'a Directory, held: Exclusive<'a>) -> Changing<'a> {
        let remembered = directory.volume().memory().name_cache.begin_change(&directory.fd, directory.id);
        Changing { directory, remembered, held, is_noted: false }
    }

    /// Ends a change that has succeeded, and that the directory has noted. After any other end, the node forgets the names that it has cached.
    pub(crate) fn finish(mut self) {
        self.is_noted = true;
    }

    /// True if this change goes on although another holder still has the folder's lock.
    pub(crate) fn is_contended(&self) -> bool {
        self.held.is_contended()
    }

    /// See [`Exclusive::confirm`].
    pub(crate) fn confirm(&self) -> Result<()> {
        self.held.confirm()
    }
}

impl Drop for Changing<'_> {
    fn drop(&mut self) {
        if !self.is_noted {
            self.directory.forget_names();
        }
        if let Some(remembered) = self.remembered.take() {
            remembered.end(&self.directory.fd);
        }
    }
}
