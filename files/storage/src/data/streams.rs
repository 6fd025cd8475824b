//! Named streams, kept as files of their own where no client sees them.

use std::fs::File;
use std::os::fd::OwnedFd;

use lease::{FileId, FileKey};
use parking_lot::Mutex;
use rustix::io::Errno;

use super::flush;
use super::host_file::HostFile;
use crate::error::{Error, Result};
use crate::handle::{Handle, OpenStream};
use crate::metadata::stat::{Found, Kind, Stat};
use crate::metadata::{identity, large_attributes};
use crate::mount::{self, Cache, Mount};
use crate::names::directory::{self, OpenEntry};
use crate::names::folder_lock::Guarded;
use crate::names::name::Name;
use crate::names::path::SmbPath;
use crate::names::{entries, hidden_folder};
use crate::sys::{self, AtFlags, FileType, Gid, Mode, OFlags, Statx, Uid, openat, renameat, unlinkat};
use crate::volume::Volume;

/// Named streams that a file has at most: what a client may list at once stays within one answer.
pub const STREAMS_PER_FILE_MAX: usize = 512;

/// One line of FileStreamInformation (MS-FSCC 2.4.49).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamInfo {
    /// Its name; none for the unnamed stream, which is written `::$DATA`.
    pub name: Option<Name>,
    /// Bytes in it.
    pub size: u64,
    /// Bytes that the host keeps for it.
    pub allocated: u64,
}

impl Handle {
    /// The streams of the file: the unnamed one, which a directory has not, then the named ones in order.
    pub fn streams(&self) -> Result<Vec<StreamInfo>> {
        let mut all = self.named_streams()?;
        if self.kind == Kind::File {
            let data = Stat::new(Kind::File, &self.refresh(&self.file)?, None);
            all.insert(0, StreamInfo::new(None, &data));
        }
        Ok(all)
    }

    /// Only the named ones.
    pub fn named_streams(&self) -> Result<Vec<StreamInfo>> {
        let mut all = Vec::new();
        if let Some(directory) = self.volume.stream_directory(self.id)? {
            for name in directory::stream_names(&directory)? {
                let name = name?;
                let Some((_, facts)) = if_usable(self.volume.look_at_stream(&directory, &name))? else { continue };
                all.push(StreamInfo::new(Some(name), &Stat::new(Kind::File, &facts, None)));
            }
        }
        all.sort_by_cached_key(|stream| stream.name.as_ref().map(Name::folded));
        Ok(all)
    }

    /// Removes all named streams of the file, as overwriting and superseding it do (MS-FSA 2.1.5.1.2). Overwriting a stream leaves the
    /// others: if the handle is of one, nothing is removed.
    pub fn remove_streams(&self) -> Result<()> {
        if self.stream.is_some() {
            return Ok(());
        }
        if !self.volume.empty_stream_directory(self.id)? {
            return Ok(());
        }
        // No flush of the file covers this folder, so a power cut could bring the streams back.
        self.volume.stream_directory(self.id)?.map_or(Ok(()), flush::sync_folder)
    }

    /// Renames the stream that the handle is of (MS-FSA 2.1.5.15.12). The lease table goes by its id, and
    /// need not hear of it.
    ///
    /// # Errors
    /// [`Error::Exists`] if there is another stream of that name and it is not to be replaced; [`Error::InvalidParameter`] if the
    /// handle is not of a stream; [`Error::NotFound`] if the stream is gone.
    pub fn rename_stream(&self, name: &Name, replace: bool) -> Result<()> {
        let stream = self.stream.as_ref().ok_or(Error::InvalidParameter)?;
        let directory = self.volume.stream_directory(self.id)?.ok_or(Error::NotFound)?;
        let lock = self.volume.exclusive(&directory, self.id, Guarded::Streams)?;
        let old = stream.entry(self.volume.mount(), &directory)?;
        let occupant = directory::find_stream(self.volume.mount(), &directory, name)?;
        if occupant.as_ref().is_none_or(|(other, _)| other != name) {
            self.volume.mount().forget_name(&directory, name)?;
        }
        lock.confirm()?;
        match occupant {
            Some((other, _)) if other != old && !replace => return Err(Error::Exists),
            Some((other, _)) if other != old => self.volume.remove_stream(&directory, &other, || {
                if other != *name {
                    unlinkat(&directory, other.on_host(), AtFlags::empty())?;
                }
                renameat(&directory, old.on_host(), &directory, name.on_host())
            })?,
            Some(_) | None => renameat(&directory, old.on_host(), &directory, name.on_host())?,
        }
        *stream.name.lock() = name.clone();
        Ok(())
    }

    /// Opens a stream of the file, whose handle is used up.
    pub(crate) fn open_stream(self, name: &Name) -> Result<Handle> {
        let directory = self.volume.stream_directory(self.id)?.ok_or(Error::NotFound)?;
        let (name, _) = directory::find_stream(self.volume.mount(), &directory, name)?.ok_or(Error::NotFound)?;
        let opened = directory::open_entry(&directory, &name, FileType::RegularFile, !self.volume.is_read_only())?;
        self.with_stream(opened, name)
    }

    /// Makes a stream of the file, whose handle is used up.
    pub(crate) fn create_stream(self, name: &Name) -> Result<Handle> {
        let directory = hidden_folder::directory(self.volume.streams(), &self.id.to_string())?;
        let lock = self.volume.exclusive(&directory, self.id, Guarded::Streams)?;
        if directory::find_stream(self.volume.mount(), &directory, name)?.is_some() {
            return Err(Error::Exists);
        }
        self.volume.check_room_for_stream(&directory, name)?;
        lock.confirm()?;
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let fd = openat(&directory, name.on_host(), flags, Mode::from_raw_mode(0o666))?;
        if let Err(error) = self.give_to_owner(&fd) {
            unlinkat(&directory, name.on_host(), AtFlags::empty())?;
            return Err(error);
        }
        Handle { new_name: true.into(), ..self }.with_stream(OpenEntry::new(fd, true)?, name.clone())
    }

    pub(crate) fn with_stream(mut self, OpenEntry { fd, write_access, facts }: OpenEntry, name: Name) -> Result<Handle> {
        let id = self.volume.id_of(&fd, &facts)?;
        self.write_access = write_access;
        self.stream = Some(OpenStream { file: HostFile::new(fd, &self.volume), id, name: Mutex::new(name) });
        Ok(self)
    }

    /// Deletes the stream that the handle is of, under whatever name it has now.
    pub(crate) fn unlink_stream(&self) -> Result<()> {
        let stream = self.stream.as_ref().ok_or(Error::NotFound)?;
        let directory = self.volume.stream_directory(self.id)?.ok_or(Error::NotFound)?;
        let lock = self.volume.exclusive(&directory, self.id, Guarded::Streams)?;
        let name = stream.entry(self.volume.mount(), &directory)?;
        lock.confirm()?;
        self.volume.remove_stream(&directory, &name, || unlinkat(&directory, name.on_host(), AtFlags::empty()))
    }
}

impl OpenStream {
    /// The name that the stream has now.
    fn entry(&self, mount: &Mount, directory: &OwnedFd) -> Result<Name> {
        // An inode number is not given to another file as long as this one is open.
        let inode = identity::facts(&self.file)?.stx_ino;
        let is_it = |name: &Name| match mount.entry(directory, None, name) {
            Err(Error::NotFound) => Ok(false),
            facts => facts.map(|facts| facts.stx_ino == inode),
        };
        let last = self.name.lock().clone();
        if is_it(&last)? {
            return Ok(last);
        }
        for name in directory::stream_names(directory)? {
            let name = name?;
            if is_it(&name)? {
                return Ok(name);
            }
        }
        Err(Error::NotFound)
    }
}

impl StreamInfo {
    fn new(name: Option<Name>, stat: &Stat) -> StreamInfo {
        StreamInfo { name, size: stat.size, allocated: stat.allocated }
    }
}

impl Volume {
    /// Opens what a key means, by a path that it had: a stream may have another name since.
    ///
    /// # Errors
    /// [`Error::NotFound`] if what has the path now is not meant; the errors of [`open_existing`](Volume::open_existing).
    pub fn open_known(&self, path: &SmbPath, key: &FileKey) -> Result<Handle> {
        match self.open_existing(path) {
            Ok(handle) if handle.key() == *key => return Ok(handle),
            Ok(_) | Err(Error::NotFound) if key.stream.is_some() => {}
            Ok(_) => return Err(Error::NotFound),
            Err(error) => return Err(error),
        }
        let streams = self.open_existing(&path.base())?.streams()?;
        for name in streams.into_iter().filter_map(|stream| stream.name) {
            match self.open_existing(&SmbPath::of_names(path.names().to_vec(), Some(name))) {
                Ok(handle) if handle.key() == *key => return Ok(handle),
                Ok(_) | Err(Error::NotFound) => {}
                Err(error) => return Err(error),
            }
        }
        Err(Error::NotFound)
    }

    /// The stream of what was found; none if it has none of that name.
    pub(crate) fn find_stream(&self, found: Found, name: &Name) -> Result<Option<Found>> {
        let Some(directory) = self.stream_directory(found.id)? else { return Ok(None) };
        let Some((name, _)) = directory::find_stream(self.mount(), &directory, name)? else { return Ok(None) };
        let (stream, facts) = self.look_at_stream(&directory, &name)?;
        let id = self.id_of(&stream, &facts)?;
        let stat = Stat::of_stream(found.stat, &facts);
        Ok(Some(Found { stream: Some((id, name)), stat, ..found }))
    }

    /// Prepares for one more stream. The caller holds the lock of the file's streams, and has found the name free.
    pub(crate) fn check_room_for_stream(&self, directory: &OwnedFd, name: &Name) -> Result<()> {
        if directory::stream_names(directory)?.try_fold(0, |count, name| name.map(|_| count + 1))? >= STREAMS_PER_FILE_MAX {
            return Err(Error::DiskFull);
        }
        self.mount().forget_name(directory, name)
    }

    /// Opens a stream that a listing or a lookup has just found, and returns its current attributes.
    fn look_at_stream(&self, directory: &OwnedFd, name: &Name) -> Result<(OwnedFd, Statx)> {
        if self.mount().caches().names != Cache::Coherent {
            entries::look_up_again(directory, name);
        }
        let stream = directory::open_entry(directory, name, FileType::RegularFile, self.mount().refreshes_by_writing())?.fd;
        let facts = self.mount().refresh(&stream)?;
        Ok((stream, facts))
    }

    /// Gives a file that the host has copied or moved its own copies of the streams in the folder
    /// `from`, unless it has streams already.
    pub(crate) fn copy_streams(&self, from: &OwnedFd, copy: FileId) -> Result<()> {
        if self.stream_directory(copy)?.is_some() {
            return Ok(());
        }
        let temporary = hidden_folder::unused_name();
        let to = hidden_folder::directory(self.streams(), &temporary)?;
        let copied = directory::stream_names(from)?.try_for_each(|name| {
            let name = name?;
            let (stream, facts) = self.look_at_stream(from, &name)?;
            mount::drop_pages(&stream)?;
            let mut new = sys::create_new(entries::path_of(&to).join(name.on_host()))?;
            sys::copy(&mut File::from(stream), &mut new)?;
            if self.is_unix() {
                sys::fchown(&new, Some(Uid::from_raw(facts.stx_uid)), Some(Gid::from_raw(facts.stx_gid)))?;
            }
            Ok(sys::sync_all(&new)?)
        });
        let copied = copied.and_then(|()| large_attributes::copy(from, &to));
        // All streams appear at once. Of several nodes that copy them, the first one's stay.
        let place = |()| Ok(renameat(self.streams(), &temporary, self.streams(), copy.to_string())?);
        let Err(error) = copied.and_then(|()| flush::sync_folder(&to)).and_then(place) else { return Ok(()) };
        sys::remove_dir_all(entries::path_of(self.streams()).join(temporary))?;
        if matches!(error, Error::NotEmpty | Error::Exists) { Ok(()) } else { Err(error) }
    }

    /// The streams of a deleted file go with it.
    pub(crate) fn forget_streams(&self, id: FileId) -> Result<()> {
        if !self.empty_stream_directory(id)? {
            return Ok(());
        }
        self.remove_draft(id)?;
        self.remove_large_attributes(id, None)?;
        match unlinkat(self.streams(), id.to_string(), AtFlags::REMOVEDIR) {
            Ok(()) | Err(Errno::NOENT) => Ok(()),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Where the named streams of a file are; none if it never had any.
    pub(crate) fn stream_directory(&self, id: FileId) -> Result<Option<OwnedFd>> {
        if self.is_bare() {
            return Ok(None);
        }
        let name = id.to_string();
        if self.mount().caches().names != Cache::Coherent {
            entries::look_up_again(self.streams(), &Name::file(&name)?);
        }
        match directory::open_directory(self.streams(), name) {
            Ok(directory) => Ok(Some(directory)),
            Err(Errno::NOENT) => Ok(None),
            Err(errno) => Err(errno.into()),
        }
    }

    /// False if the file has never had a stream.
    fn empty_stream_directory(&self, id: FileId) -> Result<bool> {
        let Some(directory) = self.stream_directory(id)? else { return Ok(false) };
        let lock = self.exclusive(&directory, id, Guarded::Streams)?;
        let all: Vec<Name> = directory::stream_names(&directory)?.collect::<Result<_>>()?;
        for name in all {
            lock.confirm()?;
            match self.remove_stream(&directory, &name, || unlinkat(&directory, name.on_host(), AtFlags::empty())) {
                Ok(()) | Err(Error::NotFound) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    /// Has a stream lose its name by what `remove` does. Its number is not the next stream's at once.
    pub(crate) fn remove_stream(
        &self,
        directory: &OwnedFd,
        name: &Name,
        remove: impl FnOnce() -> std::result::Result<(), Errno>,
    ) -> Result<()> {
        let stream = if_usable(directory::open_entry(directory, name, FileType::RegularFile, false))?;
        stream.as_ref().map_or(Ok(()), |stream| self.lower_charges(&stream.fd, 0))?;
        remove()?;
        if let Some(OpenEntry { fd: stream, facts, .. }) = stream {
            self.graveyard().bury(stream, Stat::new(Kind::File, &facts, None).created);
        }
        Ok(())
    }
}

/// None if a stream is gone meanwhile, or if its entry is no file. Any other error stays one.
fn if_usable<T>(opened: Result<T>) -> Result<Option<T>> {
    match opened {
        Err(Error::NotFound | Error::AccessDenied) => Ok(None),
        opened => opened.map(Some),
    }
}
