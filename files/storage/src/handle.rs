//! An open file, folder or named stream, and all that needs no path: its times, attributes,
//! permissions, streams and syncs.

mod archive;
mod extra;
pub(crate) mod first_look;
mod flush;
pub(crate) mod host_file;
mod pages;
mod permissions;
pub(crate) mod streams;
pub(crate) mod times;

use std::fs::File;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

use lease::{FileId, FileKey};
use parking_lot::{Mutex, RwLock};

use self::first_look::FirstLook;
use self::host_file::HostFile;
use self::times::KeptTimes;
use crate::base::attributes::Attributes;
use crate::base::error::{Error, Result};
use crate::base::formats::record::Record;
use crate::base::formats::unix_rights::looks_unfinished;
use crate::base::identity;
use crate::base::location::{Location, PackedLocation};
use crate::base::name::Name;
use crate::base::path::{PATH_BYTES_MAX, SmbPath};
use crate::base::short_name::short_name;
use crate::base::stat::{Found, Kind, Stat, kind_of};
use crate::base::threads::waiting::SyscallMutex;
use crate::mount::Cache;
use crate::mount::late_errors::LateErrors;
use crate::mount::open_entry::{OpenEntry, WriteAccess};
use crate::volume::Volume;
use crate::volume::cache::OpenFile;
use crate::volume::locks::Guarded;
use crate::volume::metadata::other_share::STAMP_OF_READ_ONLY;

/// An open file, directory or named stream. It goes on meaning the same file whatever that is called meanwhile.
///
/// It holds one descriptor of the host, two if it is of a named stream.
#[derive(Debug)]
pub struct Handle {
    pub(super) volume: Volume,
    pub(super) file: Arc<HostFile>,
    pub(super) kind: Kind,
    /// Whether the descriptor of the data could write when it was opened.
    pub(super) write_access: WriteAccess,
    /// The node runs as root, and the file had a setuid or setgid bit when it was opened.
    pub(super) has_setuid: bool,
    /// See [`looked_unfinished`](Handle::looked_unfinished).
    pub(super) looked_unfinished: bool,
    pub(super) id: FileId,
    /// The inode number. None for a file on a file system that is mounted below the share.
    pub(super) inode: Option<u64>,
    /// Set only while the handle is inside a [`JustOpened`](crate::handle::first_look::JustOpened).
    pub(super) first_look: Option<Box<FirstLook>>,
    pub(super) stream: Option<OpenStream>,
    /// The names from the root to the file, as they were when it was last looked for.
    pub(super) location: Mutex<PackedLocation>,
    /// Keeps the threads of this handle apart in [`alone`](Handle::alone). They share one descriptor, and so one lock of the host.
    pub(super) one_thread: SyscallMutex<()>,
    pub(super) large_write: SyscallMutex<()>,
    /// The security descriptors that were kept with the directories above it when it was opened, from the root of the share on.
    pub(super) above: Vec<Vec<u8>>,
    /// When the data was last written is what was said through this handle, whatever is written through it (MS-FSA 2.1.1.6,
    /// UserSetModificationTime).
    pub(super) keeps_written: AtomicBool,
    pub(super) kept: KeptTimes,
    /// See [`set_moving`](Handle::set_moving). Each change of data holds it for reading.
    pub(super) is_moving: RwLock<bool>,
    /// See [`has_new_name`](Handle::has_new_name).
    pub(super) new_name: AtomicBool,
    /// See [`is_through_symlink`](Handle::is_through_symlink).
    pub(super) through_symlink: bool,
    /// The data was changed through this handle.
    pub(super) has_written: AtomicBool,
    pub(super) late_errors: LateErrors,
    /// Counts reads and writes.
    pub(super) uses: AtomicU64,
    /// Where the last read has ended.
    pub(super) read_until: AtomicU64,
    /// Up to this size, the data needs no further call of [`make_room`](Handle::make_room).
    pub(super) room_until: AtomicU64,
}

/// The named stream that a handle is of.
#[derive(Debug)]
pub(crate) struct OpenStream {
    pub(super) file: HostFile,
    /// Which stream it is, whatever it is called.
    pub(super) id: FileId,
    pub(super) name: Mutex<Name>,
}

impl Handle {
    /// For a file that was just opened.
    pub(super) fn new(volume: Volume, opened: OpenEntry, place: Location) -> Result<Handle> {
        let (kind, id) = (kind_of(&opened.facts)?, volume.id_of(&opened.fd, &opened.facts)?);
        Ok(Handle::with_id(volume, opened, id, kind, place))
    }

    /// Like [`new`](Handle::new), for a caller that needs the file's metadata next.
    pub(super) fn with_first_look(volume: Volume, opened: OpenEntry, place: Location) -> Result<Handle> {
        let kind = kind_of(&opened.facts)?;
        // A folder's metadata is mostly cached, because every path through the folder needs it.
        let look = if kind == Kind::File { volume.first_look(&opened)? } else { None };
        let Some((id, look)) = look else { return Handle::new(volume, opened, place) };
        Ok(Handle { first_look: Some(Box::new(look)), ..Handle::with_id(volume, opened, id, kind, place) })
    }

    pub(super) fn with_id(volume: Volume, opened: OpenEntry, id: FileId, kind: Kind, place: Location) -> Handle {
        let file = Arc::new(HostFile::new(opened.fd, &volume));
        Handle {
            inode: volume.is_on_top_device(&opened.facts).then_some(opened.facts.stx_ino),
            looked_unfinished: looks_unfinished(&opened.facts) && volume.marks_unfinished_files() && !volume.is_read_only(),
            write_access: if kind == Kind::Directory { WriteAccess::Granted } else { opened.write_access },
            has_setuid: opened.facts.stx_mode & 0o6000 != 0 && rustix::process::geteuid().is_root(),
            ..Handle::with_defaults(volume, file, id, kind, place)
        }
    }

    /// A second handle with the same descriptor, of a file that was just opened.
    fn with_same_descriptor(&self) -> Handle {
        Handle {
            inode: self.inode,
            looked_unfinished: self.looked_unfinished,
            write_access: self.write_access,
            has_setuid: self.has_setuid,
            above: self.above.clone(),
            ..Handle::with_defaults(self.volume.clone(), Arc::clone(&self.file), self.id, self.kind, self.location())
        }
    }

    /// A handle through which nothing has been done yet.
    pub(crate) fn with_defaults(volume: Volume, file: Arc<HostFile>, id: FileId, kind: Kind, place: Location) -> Handle {
        Handle {
            inode: None,
            first_look: None,
            looked_unfinished: false,
            volume,
            file,
            kind,
            write_access: WriteAccess::Granted,
            has_setuid: false,
            id,
            stream: None,
            location: Mutex::new(PackedLocation::new(place)),
            one_thread: SyscallMutex::default(),
            large_write: SyscallMutex::default(),
            above: Vec::new(),
            keeps_written: false.into(),
            kept: KeptTimes::default(),
            is_moving: RwLock::default(),
            new_name: false.into(),
            through_symlink: false,
            has_written: false.into(),
            late_errors: LateErrors::default(),
            uses: 0.into(),
            read_until: 0.into(),
            room_until: 0.into(),
        }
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
    ///
    /// The call can block, because it may have to open the file for writing.
    pub fn is_writable(&self) -> bool {
        self.require_write_access().is_ok()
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
        self.location.lock().unpack()
    }

    pub(super) fn moved_to(&self, place: Location) {
        *self.location.lock() = PackedLocation::new(place);
    }

    pub(super) fn as_open_file(&self) -> OpenFile<'_> {
        OpenFile { fd: self.file.as_fd(), id: self.id, kind: self.kind, late_errors: &self.late_errors }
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
        self.stat_past(self.mount_cache())
    }

    /// The attributes of the file. Sizes, times and the number of links may be as old as the cache of a FUSE daemon. It spares a round trip to the storage.
    pub fn stat_roughly(&self) -> Result<Stat> {
        self.stat_past(self.mount_cache().min(Cache::Kernel))
    }

    /// True if the file has the attribute READONLY. It makes no call if the node caches the file.
    pub fn has_readonly_attribute(&self) -> Result<bool> {
        let item = self.volume.cached(self.id, self.kind);
        let attributes = match item.and_then(|item| item.facts().current_record(Cache::Kernel)).flatten() {
            Some(record) => record.attributes,
            None => self.stat_roughly()?.attributes,
        };
        Ok(attributes.contains(Attributes::READONLY))
    }

    fn stat_past(&self, cache: Cache) -> Result<Stat> {
        if let Some(look) = &self.first_look {
            return Ok(self.stat_of_look(look, cache)?.0);
        }
        let (base, _) = self.volume.stat_and_facts(self.as_open_file(), cache)?;
        let base = self.volume.stat_by_name(base, self.location.lock().last_name());
        match &self.stream {
            Some(stream) => Ok(Stat::of_stream(base, &self.refresh(&stream.file)?)),
            None => Ok(base),
        }
    }

    /// Where its data ends, in bytes, as far as this node's mount knows without asking.
    pub fn size(&self) -> Result<u64> {
        Ok(identity::facts(self.data()?)?.stx_size)
    }

    /// Sets the attributes (MS-FSA 2.1.5.15.2): those that clients may set; DIRECTORY and NORMAL follow from the rest.
    pub fn set_attributes(&self, attributes: Attributes) -> Result<()> {
        self.change_record(|record| {
            record.attributes = attributes.stored() | (record.attributes & Attributes::SPARSE);
        })
    }

    /// Does something with the file while nobody else does such a thing, whether in this process or in another.
    pub(super) fn alone<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let lock = self.volume.exclusive(&self.file, self.id, Guarded::Attributes)?;
        if !self.volume.mount().is_only_ceph() {
            // NFS drops the extended attributes that it has cached when it sees that the file has changed.
            identity::synced_facts(&self.file)?;
        }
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
        let mut record = match self.volume.read_record(&self.file, self.id)? {
            Some(record) => record,
            None => self.volume.default_record(self.kind, &identity::facts(&self.file)?),
        };
        let before = record;
        change(&mut record);
        if record == before {
            return Ok(());
        }
        if record.changed == before.changed && !self.keeps_changed() {
            // This is a newer change than the one whose time a client has set.
            record.changed = None;
        }
        self.volume.write_record(&self.file, self.id, &record)
    }

    /// True if clients were using the file through another share when this handle was opened. No
    /// client may ever change, lock or cache the file through this handle.
    pub fn is_used_in_other_share(&self) -> bool {
        self.id.to_bytes()[8..] == STAMP_OF_READ_ONLY.to_le_bytes()
    }

    /// False if another share has taken the file over since this handle was opened.
    pub fn still_has_its_id(&self) -> Result<bool> {
        let facts = identity::synced_facts(&self.file)?;
        Ok(self.volume.identify(self.file.as_fd(), &facts)? == self.id)
    }

    /// The path by which the lease table knows the file, and another node opens it again. A path that is too long for the table is given in short names.
    /// If that is still too long it is cut off: clients can use the file, but another node cannot open it again.
    pub fn table_path(&self) -> Arc<str> {
        let path = self.path();
        let text = path.to_string();
        if text.len() <= PATH_BYTES_MAX {
            return text.into();
        }
        let shortened = |name: &Name| {
            let short = short_name(name.as_str()).filter(|short| short.len() < name.as_str().len());
            short.and_then(|short| Name::file(&short).ok()).unwrap_or_else(|| name.clone())
        };
        let mut text = SmbPath::of_names(path.names().iter().map(shortened).collect(), self.stream_name()).to_string();
        while text.len() > PATH_BYTES_MAX {
            text.pop();
        }
        text.into()
    }
}
