//! Attributes and creation times, stored beside the files whose host has no place for them.

use std::os::fd::AsFd;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::io::Errno;

use super::dosattrib;
use crate::base::attributes::Attributes;
use crate::base::stat::time_of;
use crate::base::sys::{Statx, fgetxattr};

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
    pub(crate) fn of_host(facts: &Statx) -> Record {
        Record { created: [facts.stx_mtime, facts.stx_ctime, facts.stx_atime].map(time_of).into_iter().min(), ..Record::default() }
    }

    /// Reads the node's attribute with `get`, or Samba's if the file has none.
    pub(crate) fn stored(get: impl Fn(&str, &mut [u8]) -> rustix::io::Result<usize>) -> rustix::io::Result<Option<Record>> {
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
