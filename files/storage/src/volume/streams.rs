//! The folders in `.tenure` that hold the named streams, one for each file that has had any.

use std::fs::File;
use std::os::fd::{AsFd, OwnedFd};

use lease::FileId;
use rustix::io::Errno;

use super::Volume;
use super::locks::Guarded;
use super::metadata::large_attributes::{self, holds_attributes};
use crate::base::error::{Error, Result, if_found};
use crate::base::name::Name;
use crate::base::stat::{Found, Kind, Stat};
use crate::base::sys::{self, AtFlags, FileType, Gid, Statx, Uid, renameat, unlinkat};
use crate::mount::folder::{find_with, names, open_if_there, path_of, scan, sync_folder};
use crate::mount::open_entry::{OpenEntry, open_entry};
use crate::mount::{self, Mount, hidden_folder};

/// Named streams that a file has at most: what a client may list at once stays within one answer.
pub const STREAMS_PER_FILE_MAX: usize = 512;

impl Volume {
    /// The stream of what was found; none if it has none of that name.
    pub(crate) fn find_stream(&self, found: Found, name: &Name) -> Result<Option<Found>> {
        let Some(directory) = self.stream_directory(found.id)? else { return Ok(None) };
        let Some((name, _)) = find_stream(self.mount(), &directory, name)? else { return Ok(None) };
        let (stream, facts) = self.look_at_stream(&directory, &name)?;
        let id = self.id_of(&stream, &facts)?;
        let stat = Stat::of_stream(found.stat, &facts);
        Ok(Some(Found { stream: Some((id, name)), stat, ..found }))
    }

    /// Prepares for one more stream. The caller holds the lock of the file's streams, and has found the name free.
    pub(crate) fn check_room_for_stream(&self, directory: &OwnedFd, name: &Name) -> Result<()> {
        if stream_names(directory)?.try_fold(0, |count, name| name.map(|_| count + 1))? >= STREAMS_PER_FILE_MAX {
            return Err(Error::DiskFull);
        }
        self.mount().forget_name(directory, name)
    }

    /// Opens a stream that a listing or a lookup has just found, and returns its current attributes.
    pub(crate) fn look_at_stream(&self, directory: &OwnedFd, name: &Name) -> Result<(OwnedFd, Statx)> {
        self.mount().refresh_name(directory, name);
        let stream = open_entry(directory, name, FileType::RegularFile, self.mount().refreshes_by_writing())?.fd;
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
        let copied = stream_names(from)?.try_for_each(|name| {
            let name = name?;
            let (stream, facts) = self.look_at_stream(from, &name)?;
            mount::drop_pages(&stream)?;
            let mut new = sys::create_new(path_of(&to).join(name.on_host()))?;
            sys::copy(&mut File::from(stream), &mut new)?;
            if self.is_unix() {
                sys::fchown(&new, Some(Uid::from_raw(facts.stx_uid)), Some(Gid::from_raw(facts.stx_gid)))?;
            }
            Ok(sys::sync_all(&new)?)
        });
        let copied = copied.and_then(|()| large_attributes::copy(from, &to));
        // All streams appear at once. Of several nodes that copy them, the first one's stay.
        let place = |()| Ok(renameat(self.streams(), &temporary, self.streams(), copy.to_string())?);
        let Err(error) = copied.and_then(|()| sync_folder(&to)).and_then(place) else { return Ok(()) };
        sys::remove_dir_all(path_of(self.streams()).join(temporary))?;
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
        let name = Name::file(&id.to_string())?;
        self.mount().refresh_name(self.streams(), &name);
        open_if_there(self.streams(), name.on_host())
    }

    /// False if the file has never had a stream.
    pub(crate) fn empty_stream_directory(&self, id: FileId) -> Result<bool> {
        let Some(directory) = self.stream_directory(id)? else { return Ok(false) };
        let lock = self.exclusive(&directory, id, Guarded::Streams)?;
        let all: Vec<Name> = stream_names(&directory)?.collect::<Result<_>>()?;
        for name in all {
            lock.confirm()?;
            if_found(self.remove_stream(&directory, &name, || unlinkat(&directory, name.on_host(), AtFlags::empty())))?;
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
        let stream = if_usable(open_entry(directory, name, FileType::RegularFile, false))?;
        stream.as_ref().map_or(Ok(()), |stream| self.lower_charges(&stream.fd, 0))?;
        remove()?;
        if let Some(OpenEntry { fd: stream, facts, .. }) = stream {
            self.graveyard().bury(stream, Stat::new(Kind::File, &facts, None).created);
        }
        Ok(())
    }

    pub(crate) fn remove_draft(&self, file: FileId) -> Result<()> {
        let name = Name::stream(&draft_name(file))?;
        let unlink = || unlinkat(self.streams(), name.on_host(), AtFlags::empty());
        if_found(self.remove_stream(self.streams(), &name, unlink)).map(drop)
    }
}

/// None if a stream is gone meanwhile, or if its entry is no file. Any other error stays one.
pub(crate) fn if_usable<T>(opened: Result<T>) -> Result<Option<T>> {
    match opened {
        Err(Error::NotFound | Error::AccessDenied) => Ok(None),
        opened => opened.map(Some),
    }
}

/// A file has one draft at most. The next rename, or the deletion of the file, removes a draft that a dead node has left.
pub(crate) fn draft_name(file: FileId) -> String {
    format!("{file}.draft")
}

/// The entry of just that name, else the first in order of those that differ in case only. What is neither a file nor a directory is
/// found too: its name is taken.
pub(crate) fn find_stream(mount: &Mount, directory: &OwnedFd, name: &Name) -> Result<Option<(Name, Statx)>> {
    let found = find_with(name, |name| mount.entry(directory, None, name), |name| scan(directory, name, Name::stream, |_, _| ()))?;
    Ok(found.filter(|(name, _)| !holds_attributes(name)))
}

/// The names of the streams in the folder of one file's streams.
pub(crate) fn stream_names(directory: impl AsFd) -> Result<impl Iterator<Item = Result<Name>>> {
    Ok(names(directory, Name::stream)?.filter(|name| !name.as_ref().is_ok_and(holds_attributes)))
}
