//! Attributes and creation times, stored beside the files whose host has no place for them.

use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use lease::FileId;
use rustix::io::Errno;

use super::attributes::Attributes;
use super::bundle::Bundled;
use super::extra::Extra;
use super::stat::{Kind, Stat, time_of};
use super::unix::HostView;
use crate::error::Result;
use crate::names::hidden_folder;
use crate::names::name::Name;
use crate::samba::dosattrib;
use crate::sys::{AtFlags, Statx, XattrFlags, fgetxattr, fsetxattr, lgetxattr, unlinkat};
use crate::volume::Volume;

/// Where a file's record is kept.
pub(crate) const RECORD_XATTR: &str = "user.tenure.dos";
/// The form of a record that says no more than attributes and creation time.
const VERSION_SHORT: u8 = 1;
/// Version, attributes, creation time.
const SHORT_BYTES: usize = 1 + 4 + 8;
/// The form of one that says more.
const VERSION_LONG: u8 = 2;
/// The same, the change time and when it was set, how many bytes the extended attributes take.
const LONG_BYTES: usize = SHORT_BYTES + 8 + 8 + 4;
/// How long after a client has set the change time a change of the host counts as the setting itself: the host stamps that with a clock of
/// its own, and what was set comes to lie in an attribute, which is a change too.
pub(crate) const SETTING_LASTS: Duration = Duration::from_secs(1);
/// From 1601, where FILETIME begins, to 1970 (MS-DTYP 2.3.3).
const EPOCH_DIFFERENCE: Duration = Duration::from_hours(134_774 * 24);

/// What is stored for a file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Record {
    /// Its attributes.
    pub(crate) attributes: Attributes,
    /// When it was created, if a client said so.
    pub(crate) created: Option<SystemTime>,
    /// When it was last changed, if a client said so, and when it did.
    pub(crate) changed: Option<(SystemTime, SystemTime)>,
    /// Bytes that its extended attributes take.
    pub(crate) ea_bytes: u32,
}

impl Record {
    /// One byte of version, four of attributes, eight of FILETIME (0 for none), little-endian; where there is more to say two further
    /// FILETIMEs and four bytes.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let more = self.changed.is_some() || self.ea_bytes > 0;
        let mut bytes = vec![if more { VERSION_LONG } else { VERSION_SHORT }];
        bytes.extend(self.attributes.bits().to_le_bytes());
        bytes.extend(self.created.map_or(0, filetime).to_le_bytes());
        if more {
            let (changed, set) = self.changed.map_or((0, 0), |(changed, set)| (filetime(changed), filetime(set)));
            bytes.extend(changed.to_le_bytes());
            bytes.extend(set.to_le_bytes());
            bytes.extend(self.ea_bytes.to_le_bytes());
        }
        bytes
    }

    /// None if it is of another version or damaged: the file then has the attributes of a file of which nothing is stored.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Record> {
        let (version, body) = bytes.split_first()?;
        let (attributes, body) = body.split_first_chunk::<4>()?;
        let (created, more) = body.split_first_chunk::<8>()?;
        let attributes = Attributes::new(u32::from_le_bytes(*attributes)).kept();
        let short = Record { attributes, created: time(*created), ..Record::default() };
        match (*version, more) {
            (VERSION_SHORT, []) => Some(short),
            (VERSION_LONG, more) => {
                let (changed, more) = more.split_first_chunk::<8>()?;
                let (set, more) = more.split_first_chunk::<8>()?;
                let ea_bytes = u32::from_le_bytes(<[u8; 4]>::try_from(more).ok()?);
                Some(Record { changed: time(*changed).zip(time(*set)), ea_bytes, ..short })
            }
            _ => None,
        }
    }

    /// The attributes and creation time that smbd shows for a file without stored attributes.
    fn of_host(facts: &Statx) -> Record {
        Record { created: [facts.stx_mtime, facts.stx_ctime, facts.stx_atime].map(time_of).into_iter().min(), ..Record::default() }
    }

    /// Reads the node's attribute with `get`, or Samba's if the file has none.
    fn stored(get: impl Fn(&str, &mut [u8]) -> rustix::io::Result<usize>) -> rustix::io::Result<Option<Record>> {
        let mut bytes = [0; dosattrib::BYTES_MAX];
        for (name, decode) in [(RECORD_XATTR, Record::decode as fn(&[u8]) -> _), (dosattrib::XATTR, dosattrib::decode)] {
            match get(name, &mut bytes) {
                Err(Errno::NODATA) => {}
                length => return Ok(bytes.get(..length?).and_then(decode)),
            }
        }
        Ok(None)
    }

    /// Whether a directory has the empty record that a server gives to its hidden directory. A client's folder has no record, or one that is not empty.
    /// None if the file system has no extended attributes for users.
    pub(crate) fn is_of_server(directory: impl AsFd) -> Option<bool> {
        let mut bytes = [0; LONG_BYTES];
        match fgetxattr(directory, RECORD_XATTR, &mut bytes[..]) {
            Ok(length) => Some(bytes.get(..length).is_some_and(|bytes| bytes == Record::default().encode())),
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => None,
            Err(Errno::NODATA | Errno::RANGE) => Some(false),
            // A directory that the server cannot look at stays hidden.
            Err(_) => Some(true),
        }
    }

    /// When the file was last changed: what a client said, unless the host has seen a change since.
    pub(crate) fn changed(&self, host: SystemTime) -> SystemTime {
        match self.changed {
            Some((changed, set)) if host.duration_since(set).is_ok_and(|since| since <= SETTING_LASTS) => changed,
            // The clock of a file server may lie behind.
            Some((changed, set)) if host < set => changed,
            Some(_) | None => host,
        }
    }
}

/// A FILETIME; zero is none.
pub(crate) fn time(bytes: [u8; 8]) -> Option<SystemTime> {
    let filetime = u64::from_le_bytes(bytes);
    if filetime == 0 { None } else { system_time(filetime) }
}

/// Steps of 100 ns since 1601; what lies before or beyond is the nearest that can be said. Never 0, which says nothing.
pub(crate) fn filetime(time: SystemTime) -> u64 {
    let epoch = UNIX_EPOCH.checked_sub(EPOCH_DIFFERENCE).unwrap_or(UNIX_EPOCH);
    let since = time.duration_since(epoch).unwrap_or_default();
    u64::try_from(since.as_nanos() / 100).unwrap_or(u64::MAX).max(1)
}

fn system_time(filetime: u64) -> Option<SystemTime> {
    let since = Duration::new(filetime / 10_000_000, u32::try_from(filetime % 10_000_000 * 100).ok()?);
    UNIX_EPOCH.checked_sub(EPOCH_DIFFERENCE)?.checked_add(since)
}

/// Where the records of a volume are.
#[derive(Debug)]
pub(crate) enum Records {
    /// With the files.
    Xattrs,
    /// In a directory, named by the file's id: the file system has no extended attributes for users.
    Sidecar(OwnedFd),
}

impl Volume {
    /// The record that counts for a file without one. With Unix permissions it says what smbd would.
    pub(crate) fn default_record(&self, kind: Kind, facts: &Statx) -> Record {
        if !self.is_unix() {
            return Record { attributes: Attributes::of_new(kind), ..Record::default() };
        }
        Record::of_host(facts)
    }

    /// Stores the creation time that smbd shows for a share's folder, before the first probe changes the times that it follows from.
    pub fn keep_creation_time(path: &Path) -> Result<()> {
        let root = crate::volume::open_root(path)?;
        if crate::mount::is_read_only(&root)? || Records::Xattrs.read(&root, FileId::from_u128(0))?.is_some() {
            return Ok(());
        }
        match super::xattr::set(&root, RECORD_XATTR, &Record::of_host(&super::identity::facts(&root)?).encode()) {
            // The probe reports a file system without extended attributes.
            Err(crate::Error::Unsupported) => Ok(()),
            set => set,
        }
    }

    /// Hides a file whose name begins with a dot, if the volume does that.
    pub(crate) fn stat_by_name(&self, stat: Stat, name: Option<&Name>) -> Stat {
        let hides = self.host_view() == HostView::UnixHidingDotFiles && name.is_some_and(|name| name.as_str().starts_with('.'));
        let hidden = (stat.attributes.kept() | Attributes::HIDDEN).shown(stat.kind == Kind::Directory);
        if hides { Stat { attributes: hidden, ..stat } } else { stat }
    }

    /// Reads the record of an open file, from its bundle if it has one.
    pub(crate) fn read_record(&self, file: impl AsFd, id: FileId) -> Result<Option<Record>> {
        match self.bundle(&file, id, Bundled::RecordAndMaker) {
            Ok(Some(bundle)) => Ok(Some(bundle.record)),
            // NotFound: another node has deleted the file.
            Ok(None) | Err(crate::Error::NotFound) => self.records().read(file, id),
            Err(error) => Err(error),
        }
    }

    /// Stores the record of an open file.
    pub(crate) fn write_record(&self, file: impl AsFd, id: FileId, record: &Record) -> Result<()> {
        let bundled = self.change_bundle(&file, id, Bundled::RecordAndMaker, |bundle| bundle.record = *record);
        let written = bundled.and_then(|is_bundled| if is_bundled { Ok(()) } else { self.records().write(file, id, record) });
        self.forget_attributes(id);
        written
    }
}

impl Records {
    /// Tries which of the two the file system of the hidden directory has. All processes find the same.
    pub(crate) fn of_volume(hidden: &OwnedFd) -> Result<Records> {
        // By this record a hidden directory is known where it lies in another share, see `Record::is_of_server`.
        match fsetxattr(hidden, RECORD_XATTR, &Record::default().encode(), XattrFlags::empty()) {
            Ok(()) => Ok(Records::Xattrs),
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => Records::sidecar(hidden),
            Err(errno) => Err(errno.into()),
        }
    }

    /// In files of their own.
    pub(crate) fn sidecar(hidden: &OwnedFd) -> Result<Records> {
        Ok(Records::Sidecar(hidden_folder::directory(hidden, hidden_folder::ATTRIBUTES)?))
    }

    /// The record that a node has stored for an open file without a bundle, or else Samba's.
    pub(crate) fn read(&self, file: impl AsFd, id: FileId) -> Result<Option<Record>> {
        match self {
            Records::Xattrs => match Record::stored(|name, bytes| fgetxattr(&file, name, bytes)) {
                // BADF: it was opened without any right, only to be looked at. RANGE: longer than any this program knows.
                // STALE: another node has deleted it.
                Err(Errno::BADF | Errno::RANGE | Errno::OPNOTSUPP | Errno::STALE) => Ok(None),
                record => Ok(record?),
            },
            Records::Sidecar(directory) => {
                Ok(hidden_folder::read(directory, &id.to_string())?.and_then(|bytes| Record::decode(&bytes)))
            }
        }
    }

    /// The record of the file at this path. None if that takes a descriptor, or if the call fails.
    #[expect(clippy::option_option, reason = "a file need not have a record")]
    pub(crate) fn read_at(&self, path: &Path) -> Option<Option<Record>> {
        matches!(self, Records::Xattrs).then(|| Record::stored(|name, bytes| lgetxattr(path, name, bytes)))?.ok()
    }

    /// Stores it for the open file.
    fn write(&self, file: impl AsFd, id: FileId, record: &Record) -> Result<()> {
        match self {
            Records::Xattrs => Ok(fsetxattr(file, RECORD_XATTR, &record.encode(), XattrFlags::empty())?),
            Records::Sidecar(directory) => hidden_folder::replace(directory, &id.to_string(), &record.encode(), false),
        }
    }

    /// The file is gone.
    pub(crate) fn forget(&self, id: FileId) -> Result<()> {
        match self {
            Records::Xattrs => Ok(()),
            Records::Sidecar(directory) => {
                let extras = Extra::ALL.map(|extra| extra.file_name(id));
                for name in extras.into_iter().chain([id.to_string()]) {
                    match unlinkat(directory, name, AtFlags::empty()) {
                        Ok(()) | Err(Errno::NOENT) => {}
                        Err(errno) => return Err(errno.into()),
                    }
                }
                Ok(())
            }
        }
    }
}
