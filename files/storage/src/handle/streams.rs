//! Named streams, kept as files of their own where no client sees them.

use std::os::fd::{AsFd, OwnedFd};

use parking_lot::Mutex;

use super::host_file::HostFile;
use super::{Handle, OpenStream};
use crate::base::error::{Error, Result, if_found};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::stat::{Kind, Stat};
use crate::base::sys::{AtFlags, FileType, Gid, Mode, OFlags, Uid, fchown, openat, renameat, unlinkat};
use crate::mount::folder::sync_folder;
use crate::mount::open_entry::{OpenEntry, open_entry};
use crate::mount::{Mount, hidden_folder};
use crate::volume::locks::Guarded;
use crate::volume::streams::{find_stream, if_usable, stream_names};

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
            for name in stream_names(&directory)? {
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
        self.volume.stream_directory(self.id)?.map_or(Ok(()), sync_folder)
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
        let occupant = find_stream(self.volume.mount(), &directory, name)?;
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
        let (name, _) = find_stream(self.volume.mount(), &directory, name)?.ok_or(Error::NotFound)?;
        let opened = open_entry(&directory, &name, FileType::RegularFile, !self.volume.is_read_only())?;
        self.with_stream(opened, name)
    }

    /// Makes a stream of the file, whose handle is used up.
    pub(crate) fn create_stream(self, name: &Name) -> Result<Handle> {
        let directory = hidden_folder::directory(self.volume.streams(), &self.id.to_string())?;
        let lock = self.volume.exclusive(&directory, self.id, Guarded::Streams)?;
        if find_stream(self.volume.mount(), &directory, name)?.is_some() {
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

    /// Gives a stream the owners of this file if the volume has Unix permissions, and else the
    /// owner of the hidden folder.
    pub(crate) fn give_to_owner(&self, stream: impl AsFd) -> Result<()> {
        if !self.volume.is_unix() {
            return crate::mount::former_user::hand_over(stream, self.volume.hidden());
        }
        let (file, own) = (identity::facts(&self.file)?, identity::facts(&stream)?);
        if (file.stx_uid, file.stx_gid) != (own.stx_uid, own.stx_gid) {
            fchown(stream, Some(Uid::from_raw(file.stx_uid)), Some(Gid::from_raw(file.stx_gid)))?;
        }
        Ok(())
    }

    /// Gives all streams of this file its owners, after those have changed.
    pub(crate) fn give_streams_to_owner(&self) -> Result<()> {
        let Some(streams) = self.volume.stream_directory(self.id)? else { return Ok(()) };
        for name in stream_names(&streams)? {
            if let Some(stream) = if_found(open_entry(&streams, &name?, FileType::RegularFile, false))? {
                self.give_to_owner(&stream.fd)?;
            }
        }
        Ok(())
    }
}

impl OpenStream {
    /// The name that the stream has now.
    fn entry(&self, mount: &Mount, directory: &OwnedFd) -> Result<Name> {
        // An inode number is not given to another file as long as this one is open.
        let inode = identity::facts(&self.file)?.stx_ino;
        let is_it = |name: &Name| {
            if_found(mount.entry(directory, None, name)).map(|found| found.is_some_and(|facts| facts.stx_ino == inode))
        };
        let last = self.name.lock().clone();
        if is_it(&last)? {
            return Ok(last);
        }
        for name in stream_names(directory)? {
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
