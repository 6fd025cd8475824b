//! An open file: reading and writing it, and what is known of it.

use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use lease::{FileId, FileKey};
use parking_lot::Mutex;
use rustix::fs::{FallocateFlags, Statx, Timespec, Timestamps, UTIME_NOW, UTIME_OMIT, fallocate, futimens};
use rustix::io::Errno;

use super::attributes::Attributes;
use super::error::{Error, Result};
use super::host_file::HostFile;
use super::identity;
use super::inline::SyscallMutex;
use super::late_errors::LateErrors;
use super::lock::Guarded;
use super::mutation::Mutation;
use super::name::Name;
use super::path::SmbPath;
use super::record::Record;
use super::stat::{Found, Kind, STAT_BLOCK_BYTES, Stat, time_of};
use super::volume::Volume;

/// An open file, directory or named stream. It goes on meaning the same file whatever that is called meanwhile.
///
/// It holds one descriptor of the host, two if it is of a named stream.
#[derive(Debug)]
pub struct Handle {
    pub(super) volume: Volume,
    pub(super) file: HostFile,
    pub(super) kind: Kind,
    /// Whether the host let the file be opened for writing.
    pub(super) writable: bool,
    pub(super) id: FileId,
    pub(super) stream: Option<OpenStream>,
    /// The names from the root to the file, as they were when it was last looked for.
    pub(super) location: Mutex<Location>,
    /// Keeps the threads of this handle apart in [`alone`](Handle::alone). They share one descriptor, and so one lock of the host.
    pub(super) one_thread: SyscallMutex<()>,
    /// The security descriptors that were kept with the directories above it when it was opened, from the root of the share on.
    pub(super) above: Vec<Vec<u8>>,
    /// When the data was last written is what was said through this handle, whatever is written through it (MS-FSA 2.1.1.6,
    /// UserSetModificationTime).
    pub(super) keeps_written: AtomicBool,
    /// See [`has_new_name`](Handle::has_new_name).
    pub(super) new_name: AtomicBool,
    /// See [`is_through_symlink`](Handle::is_through_symlink).
    pub(super) through_symlink: bool,
    /// The data was changed through this handle.
    pub(super) has_written: AtomicBool,
    pub(super) late_errors: LateErrors,
}

/// The named stream that a handle is of.
#[derive(Debug)]
pub(super) struct OpenStream {
    pub(super) file: HostFile,
    /// Which stream it is, whatever it is called.
    pub(super) id: FileId,
    pub(super) name: Mutex<Name>,
}

/// Where a file was last.
#[derive(Debug, Clone)]
pub(super) struct Location {
    pub(super) parent: FileId,
    pub(super) names: Vec<Name>,
}

/// Times to set; what is none stays.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Times {
    /// When it was created.
    pub created: Option<SystemTime>,
    /// When it was last read.
    pub accessed: Option<SystemTime>,
    /// When its data last changed.
    pub written: Option<SystemTime>,
    /// When anything of it last changed.
    pub changed: Option<SystemTime>,
}

impl Handle {
    /// For a file that was just opened or made.
    pub(super) fn new(volume: Volume, (fd, writable): (OwnedFd, bool), kind: Kind, place: Location) -> Result<Handle> {
        let id = volume.id_of(&fd, &identity::facts(&fd)?)?;
        let (file, place, keeps_written) = (HostFile::new(fd, &volume), Mutex::new(place), AtomicBool::new(false));
        let (above, new_name) = (Vec::new(), AtomicBool::new(false));
        Ok(Handle {
            volume,
            file,
            kind,
            writable,
            id,
            stream: None,
            location: place,
            one_thread: SyscallMutex::default(),
            above,
            keeps_written,
            new_name,
            through_symlink: false,
            has_written: false.into(),
            late_errors: LateErrors::default(),
        })
    }

    /// Which file it is.
    pub fn id(&self) -> FileId {
        self.id
    }

    /// What leases and share modes on it are about. A stream goes by its id, as a file does: so it may get another name while it is open.
    pub fn key(&self) -> FileKey {
        let stream = self.stream.as_ref().map(|stream| stream.id.to_string().into());
        FileKey { volume: self.volume.id(), file: self.id, stream }
    }

    /// The name of the stream; none for the file itself.
    pub fn stream_name(&self) -> Option<Name> {
        self.stream.as_ref().map(|stream| stream.name.lock().clone())
    }

    /// File or directory; a named stream is a file.
    pub fn kind(&self) -> Kind {
        if self.stream.is_some() { Kind::File } else { self.kind }
    }

    /// The same of the file that a stream belongs to.
    pub fn file_kind(&self) -> Kind {
        self.kind
    }

    /// Whether data can be written to it, as far as the host is asked. Of a directory the host is asked when something is made in it.
    pub fn is_writable(&self) -> bool {
        self.writable
    }

    /// The volume it is of.
    pub fn volume(&self) -> &Volume {
        &self.volume
    }

    /// The directory it was in when it was last looked for by name.
    pub fn parent(&self) -> FileId {
        self.location().parent
    }

    /// The path it had when it was last looked for by name, with the stream if it is of one.
    pub fn path(&self) -> SmbPath {
        SmbPath::of_names(self.location().names, self.stream_name())
    }

    pub(super) fn location(&self) -> Location {
        self.location.lock().clone()
    }

    pub(super) fn moved_to(&self, place: Location) {
        *self.location.lock() = place;
    }

    /// The file that has the data.
    pub(super) fn data(&self) -> Result<&File> {
        match (&self.stream, self.kind) {
            (Some(stream), _) => Ok(&stream.file),
            (None, Kind::File) => Ok(&self.file),
            (None, Kind::Directory) => Err(Error::IsDirectory),
        }
    }

    /// What a lookup of its path would find, if it is still called that.
    pub fn found(&self) -> Result<Found> {
        let place = self.location();
        Ok(Found {
            id: self.id,
            parent: place.parent,
            name: place.names.last().cloned(),
            stream: self.stream.as_ref().map(|stream| stream.id).zip(self.stream_name()),
            stat: self.stat()?,
        })
    }

    /// What a client may ask of it.
    pub fn stat(&self) -> Result<Stat> {
        let facts = self.refresh(&self.file)?;
        let record = self.volume.records().read(&self.file, self.id)?;
        let base = self.volume.mount().stat(&self.file, self.kind, &facts, record.as_ref());
        match &self.stream {
            Some(stream) => Ok(Stat::of_stream(base, &self.refresh(&stream.file)?)),
            None => Ok(base),
        }
    }

    /// Where its data ends, in bytes, as far as this node's mount knows without asking.
    pub fn size(&self) -> Result<u64> {
        Ok(identity::facts(self.data()?)?.stx_size)
    }

    /// Writes all of it at `offset`; the stream grows as needed. Once it returns, every node reads what was written.
    ///
    /// # Errors
    /// [`Error::DiskFull`], after which a part may have been written; [`Error::AccessDenied`] if the host lets the file only be read.
    pub fn write_at(&self, bytes: &[u8], offset: u64) -> Result<()> {
        self.change_data(|file| Ok(file.write_all_at(bytes, offset)?))
    }

    /// Writes all of it where the stream ends, and says where that was. What others append at the same time comes before it or behind it.
    ///
    /// # Errors
    /// As for [`write_at`](Handle::write_at).
    pub fn append(&self, bytes: &[u8]) -> Result<u64> {
        self.alone(|| {
            let end = self.refresh(self.data()?)?.stx_size;
            self.write_at(bytes, end)?;
            Ok(end)
        })
    }

    /// Sets the end of the stream (MS-FSA 2.1.5.15.4). What is beyond the old one reads as zeroes.
    pub fn set_len(&self, bytes: u64) -> Result<()> {
        // NFS drops a truncation to the size that it has cached.
        self.refresh(self.data()?)?;
        self.change_data(|file| Ok(file.set_len(bytes)?))
    }

    /// Sets what the host keeps for the stream (MS-FSA 2.1.5.15.1): more than there is keeps room, less cuts the stream off. Room is no data:
    /// when that was written stays as it was.
    ///
    /// Room is best effort: where the file system can not keep any, writes get it when they come.
    pub fn allocate(&self, bytes: u64) -> Result<()> {
        let data = self.data()?;
        let facts = self.refresh(data)?;
        if bytes < facts.stx_size {
            return self.set_len(bytes);
        }
        let before = identity::facts(&self.file)?;
        // What is kept behind the end stays: cutting it off would take along what somebody writes there at this moment.
        let missing = bytes.saturating_sub(facts.stx_blocks.saturating_mul(STAT_BLOCK_BYTES));
        if missing > 0 {
            let space = self.volume.space()?;
            if missing > space.available_units.saturating_mul(space.unit_bytes) {
                // The host would give all that it has before it says so, and nobody else could write meanwhile.
                return Err(Error::DiskFull);
            }
            match fallocate(data, FallocateFlags::KEEP_SIZE, 0, bytes) {
                Ok(()) | Err(Errno::OPNOTSUPP | Errno::NOSYS) => {}
                Err(errno) => return Err(errno.into()),
            }
            let mount = self.volume.mount();
            if mount.attribute_blocks() > 0 && self.refresh(data)?.stx_blocks.saturating_mul(STAT_BLOCK_BYTES) < bytes {
                // This file has no block for attributes, so one of its data is taken for that. The client has the room that it asked for either way.
                fallocate(data, FallocateFlags::KEEP_SIZE, bytes, mount.attribute_blocks() * STAT_BLOCK_BYTES).ok();
            }
        }
        // The client has changed something of the file, even where the host had nothing to do.
        set_written(&self.file, &before)
    }

    /// Sets times (MS-FSA 2.1.5.15.2). The change time is kept until the host sees another change.
    pub fn set_times(&self, times: Times) -> Result<()> {
        if let Some(created) = times.created {
            self.change_record(|record| record.created = Some(created))?;
        }
        if times.accessed.is_some() || times.written.is_some() {
            let stamps = Timestamps { last_access: timespec(times.accessed), last_modification: timespec(times.written) };
            futimens(&self.file, &stamps)?;
        }
        if let Some(written) = times.written {
            self.keep_written(true);
            if self.kind == Kind::Directory {
                self.volume.mount().note_folder_time(&self.file, written)?;
            }
        }
        if let Some(changed) = times.changed {
            // Last: it is kept with the moment at which it was set.
            self.change_record(|record| record.changed = Some((changed, SystemTime::now())))?;
        }
        Ok(())
    }

    /// Whether what is written through this handle from now on leaves the time of the last write as it is (MS-FSA 2.1.5.15.2).
    pub fn keep_written(&self, keep: bool) {
        self.keeps_written.store(keep, Ordering::Relaxed);
    }

    /// Sets the attributes (MS-FSA 2.1.5.15.2): those that clients may set; DIRECTORY and NORMAL follow from the rest.
    pub fn set_attributes(&self, attributes: Attributes) -> Result<()> {
        self.change_record(|record| {
            record.attributes = attributes.stored() | (record.attributes & Attributes::SPARSE);
        })
    }

    /// Sets the attributes of what was just made.
    pub(super) fn set_first_attributes(&self, attributes: Attributes) -> Result<()> {
        let default = Attributes::of_new(self.kind);
        let attributes = attributes.stored() | default;
        // The mounts of a cluster file system have no time of birth, or not the same.
        let created = if self.volume.mount().is_remote() { Some(time_of(identity::facts(&self.file)?.stx_mtime)) } else { None };
        // Most are made with none of their own, and need no record.
        if attributes == default && created.is_none() {
            return Ok(());
        }
        self.volume.records().write(&self.file, self.id, &Record { attributes, created, ..Record::default() })
    }

    /// Does something with the file while nobody else does such a thing, whether in this process or in another.
    pub(super) fn alone<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let lock = self.volume.exclusive(&self.file, self.id, Guarded::Attributes)?;
        // NFS drops the extended attributes that it has cached when it sees that the file has changed.
        identity::synced_facts(&self.file)?;
        let _one_thread = self.one_thread.lock();
        lock.confirm()?;
        work()
    }

    /// Reads the record, changes it and writes it, while no other process does.
    pub(super) fn change_record(&self, change: impl FnOnce(&mut Record)) -> Result<()> {
        self.alone(|| self.change_record_alone(change))
    }

    /// The same for who is alone already.
    pub(super) fn change_record_alone(&self, change: impl FnOnce(&mut Record)) -> Result<()> {
        let records = self.volume.records();
        let mut record = match records.read(&self.file, self.id)? {
            Some(record) => record,
            None => Record { attributes: Attributes::of_new(self.kind), ..Record::default() },
        };
        let before = record;
        change(&mut record);
        if record == before {
            return Ok(());
        }
        records.write(&self.file, self.id, &record)
    }

    /// Changes the data, and sees to the time of that: a change to a stream is one to its file (MS-FSA 2.1.1.4).
    pub(super) fn change_data<T>(&self, change: impl FnOnce(&File) -> Result<T>) -> Result<T> {
        let kept = self.keeps_written.load(Ordering::Relaxed);
        let before = if kept { Some(self.refresh(&self.file)?) } else { None };
        // NFS would write a whole cached page, with bytes that another node has changed since.
        let _turn = self.without_cached_pages()?;
        self.has_written.store(true, Ordering::Relaxed);
        let changed = change(self.data()?);
        // A change that fails may have been made in part.
        let published = if Mutation::PublishesNothing.is_on() { Ok(()) } else { self.volume.mount().publish(self.data()?) };
        let changed = changed?;
        published.or_else(|error| Mutation::DropsErrorAtWrite.is_on().then_some(()).ok_or(error))?;
        match before {
            Some(before) => set_written(&self.file, &before)?,
            None if self.stream.is_some() => {
                let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
                futimens(&self.file, &Timestamps { last_access: timespec(None), last_modification: now })?;
            }
            None => {}
        }
        Ok(changed)
    }
}

/// Gives a file the time of its last write that it had, and a new change time, if the host lets this process set times: what came before it is
/// done in any case.
fn set_written(file: &File, before: &Statx) -> Result<()> {
    let written = Timespec { tv_sec: before.stx_mtime.tv_sec, tv_nsec: before.stx_mtime.tv_nsec.into() };
    match futimens(file, &Timestamps { last_access: timespec(None), last_modification: written }) {
        Ok(()) | Err(Errno::PERM) => Ok(()),
        Err(errno) => Err(errno.into()),
    }
}

/// A time as the host wants it; none leaves it as it is.
fn timespec(time: Option<SystemTime>) -> Timespec {
    let Some(time) = time else { return Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT } };
    match time.duration_since(UNIX_EPOCH) {
        Ok(since) => Timespec { tv_sec: since.as_secs().try_into().unwrap_or(i64::MAX), tv_nsec: since.subsec_nanos().into() },
        Err(before) => {
            let before = before.duration();
            let whole = i64::try_from(before.as_secs()).unwrap_or(i64::MAX).saturating_neg();
            match before.subsec_nanos() {
                0 => Timespec { tv_sec: whole, tv_nsec: 0 },
                part => Timespec { tv_sec: whole.saturating_sub(1), tv_nsec: (1_000_000_000 - part).into() },
            }
        }
    }
}
