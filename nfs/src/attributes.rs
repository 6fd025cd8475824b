//! File attributes (RFC 8881, 5): encodes those that a client asks for, and decodes those that it sets.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use files::posix::{Ace, FileType, InodeAttributes, NewAttributes, NewTime, SpecialKind};
use files::{FILE_BYTES_MAX, Space, index_number};

use crate::handle::FileHandle;
use crate::session::DATA_BYTES_MAX;
use crate::status::{Result, Status};
use crate::xdr::{Reader, Writer, nanoseconds, word};

const fn bits(mut numbers: &[u32]) -> u128 {
    let mut bits = 0;
    while let [number, rest @ ..] = numbers {
        (bits, numbers) = (bits | 1 << *number, rest);
    }
    bits
}

pub(crate) const SIZE: u128 = 1 << 4;
/// The attributes that a write changes: change, size, `time_metadata` and `time_modify`.
pub(crate) const OF_WRITES: u128 = bits(&[3, 4, 52, 53]);
pub(crate) const READ_ERROR: u128 = 1 << 11;
pub(crate) const ACL: u128 = 1 << 12;
pub(crate) const FILE_HANDLE: u128 = 1 << 19;
pub(crate) const INODES: u128 = bits(&[21, 22, 23]);
pub(crate) const SPACE: u128 = bits(&[42, 43, 44]);
/// The mode and the umask of a new file (RFC 8275).
pub(crate) const MODE_UMASK: u128 = 1 << 81;
/// With time_access_set and time_modify_set.
pub(crate) const WRITE_ONLY: u128 = MODE_UMASK | bits(&[48, 54]);
const SETTABLE: u128 = SIZE | ACL | WRITE_ONLY | bits(&[33, 36, 37]);
const SUPPORTED: u128 = SETTABLE
    | SPACE
    | INODES
    | bits(&[
        0, 1, 2, 3, 5, 6, 7, 8, 9, 10, 11, 13, 15, 16, 17, 18, 19, 20, 26, 27, 28, 29, 30, 31, 34, 35, 41, 45, 47, 50, 51, 52, 53,
        55, 75, 82,
    ]);
pub(crate) const LINKS_MAX: u32 = 65_000;
pub(crate) const NAME_BYTES_MAX: u32 = 255;
/// More entries than a DACL has room for.
const ACES_MAX: usize = 4096;
/// Linux stamps files with a clock that advances only every 10 ms at worst.
const CLOCK_TICK_NANOS: u64 = 12_000_000;
/// A ctime up to this far ahead may come from the clock of another machine.
const CLOCK_SKEW_NANOS: u64 = 60_000_000_000;

/// Attributes as a client has sent them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Fattr {
    pub(crate) mask: u128,
    pub(crate) values: Bytes,
}

impl Fattr {
    pub(crate) fn decode(from: &mut Reader) -> Result<Fattr> {
        Ok(Fattr { mask: from.bitmap()?, values: from.bytes(usize::MAX)? })
    }

    pub(crate) fn check_supported(&self) -> Result<()> {
        Status::ATTRNOTSUPP.when(self.mask & !SUPPORTED != 0)
    }

    /// The size and the other attributes to set. `id_of` gets the name of an owner, and true for a user.
    pub(crate) fn to_set(&self, mut id_of: impl FnMut(&str, bool) -> Option<u32>) -> Result<(Option<u64>, NewAttributes)> {
        self.check_supported()?;
        Status::INVAL.when(self.mask & !SETTABLE != 0)?;
        let (from, has) = (&mut Reader::new(self.values.clone()), |number: u32| self.mask & 1 << number != 0);
        let size = has(4).then(|| from.u64()).transpose()?;
        has(12).then(|| from.list(ACES_MAX, ace)).transpose()?;
        let mut new = NewAttributes {
            mode: has(33).then(|| from.u32()).transpose()?,
            uid: has(36).then(|| owner_id(from, |name| id_of(name, true))).transpose()?,
            gid: has(37).then(|| owner_id(from, |name| id_of(name, false))).transpose()?,
            accessed: has(48).then(|| new_time(from)).transpose()?,
            written: has(54).then(|| new_time(from)).transpose()?,
        };
        if self.mask & MODE_UMASK != 0 {
            let (mode, umask) = (from.u32()?, from.u32()?);
            Status::INVAL.when(new.mode.replace(mode).is_some() || umask > 0o777)?;
        }
        Status::BADXDR.when(!from.is_empty())?;
        Status::INVAL.when(new.mode.is_some_and(|mode| mode > 0o7777))?;
        Status::FBIG.when(size.is_some_and(|size| size > FILE_BYTES_MAX))?;
        Ok((size, new))
    }

    /// The umask for a new file, or 0. No attribute that a client may set comes after it.
    pub(crate) fn umask(&self) -> u32 {
        self.values.last_chunk().filter(|_| self.mask & MODE_UMASK != 0).map_or(0, |bytes| u32::from_be_bytes(*bytes))
    }

    /// The ACL to set. Of the attributes that a client may set, only the size comes before it.
    pub(crate) fn acl(&self) -> Result<Option<Vec<Ace>>> {
        let from = &mut Reader::new(self.values.clone());
        (self.mask & SIZE != 0).then(|| from.u64()).transpose()?;
        (self.mask & ACL != 0).then(|| from.list(ACES_MAX, ace)).transpose()
    }
}

fn ace(from: &mut Reader) -> Result<Ace> {
    let (kind, flags, mask, who) = (from.u32()?, from.u32()?, from.u32()?, from.bytes(1024)?);
    // Entries for auditing and alarms.
    Status::ATTRNOTSUPP.when(kind > 1)?;
    Ok(Ace { allows: kind == 0, flags, mask, who: String::from_utf8(who.to_vec()).map_err(|_| Status::BADOWNER)? })
}

/// With AUTH_SYS, most clients write owners as numbers (RFC 8881, 5.9). Macs send names.
fn owner_id(from: &mut Reader, id_of: impl FnOnce(&str) -> Option<u32>) -> Result<u32> {
    let text = from.bytes(1024)?;
    Status::INVAL.when(text.is_empty())?;
    std::str::from_utf8(&text)
        .ok()
        .and_then(|text| text.parse().ok().or_else(|| id_of(text)))
        .filter(|id| *id != u32::MAX)
        .ok_or(Status::BADOWNER)
}

fn new_time(from: &mut Reader) -> Result<NewTime> {
    if !from.flag()? {
        return Ok(NewTime::Now);
    }
    let (seconds, nanos) = (from.u64()?.cast_signed(), from.u32()?);
    let whole = Duration::from_secs(seconds.unsigned_abs());
    let time = if seconds < 0 { UNIX_EPOCH.checked_sub(whole) } else { UNIX_EPOCH.checked_add(whole) };
    let time = time.filter(|_| nanos < 1_000_000_000).and_then(|time| time.checked_add(Duration::from_nanos(nanos.into())));
    time.map(NewTime::At).ok_or(Status::INVAL)
}

/// The change attribute of a file with this ctime. It never goes backwards, because a client would ignore the newer attributes then.
pub(crate) fn change(changed: SystemTime) -> u64 {
    let changed = u64::try_from(nanoseconds(changed)).unwrap_or_default();
    // A further change within this tick would get the same ctime, so the client must not take its cache for current later.
    if (settled()..settled() + CLOCK_SKEW_NANOS).contains(&changed) { fresh_change() } else { changed }
}

/// The newest ctime that no further change can get.
fn settled() -> u64 {
    u64::try_from(nanoseconds(SystemTime::now())).unwrap_or_default().saturating_sub(CLOCK_TICK_NANOS)
}

/// A change attribute that this node has never given. It is below the ctime of a change that happens now.
pub(crate) fn fresh_change() -> u64 {
    static LAST: AtomicU64 = AtomicU64::new(0);
    LAST.fetch_max(settled(), Ordering::Relaxed);
    LAST.fetch_add(1, Ordering::Relaxed)
}

/// All that the attributes of one object come from.
#[derive(Debug, Clone)]
pub(crate) struct Source {
    pub(crate) handle: FileHandle,
    pub(crate) file: InodeAttributes,
    /// This field and the next two are set only if the client has asked for them.
    pub(crate) space: Option<Space>,
    pub(crate) inodes: [u64; 3],
    pub(crate) acl: Option<Vec<Ace>>,
    /// The client must not keep it in its cache.
    pub(crate) is_volatile: bool,
    pub(crate) offers_umask: bool,
    pub(crate) lease_time: Duration,
}

impl Source {
    pub(crate) fn new(handle: FileHandle, file: InodeAttributes, lease_time: Duration) -> Source {
        Source { handle, file, space: None, inodes: [0; 3], acl: None, is_volatile: false, offers_umask: false, lease_time }
    }

    /// Appends an fattr4 with the wanted attributes that the server has.
    pub(crate) fn encode(&self, wanted: u128, out: &mut Vec<u8>) {
        let wanted = if self.acl.is_some() { wanted } else { wanted & !ACL };
        let at = out.bitmap(wanted & SUPPORTED).u32(0).len();
        self.values(wanted, out);
        out.patch(at - 4, word(out.len() - at));
    }

    pub(crate) fn values(&self, wanted: u128, out: &mut Vec<u8>) {
        let InodeAttributes { id, file_type, uid, gid, mode, stat } = self.file;
        let space = |units: fn(Space) -> u64| self.space.map_or(0, |space| units(space).saturating_mul(space.unit_bytes));
        let offered = if self.offers_umask { SUPPORTED } else { SUPPORTED & !MODE_UMASK };
        for number in (0..128).filter(|number| wanted & SUPPORTED & 1 << number != 0) {
            match number {
                0 => out.bitmap(offered),
                1 => out.u32(match file_type {
                    FileType::File => 1,
                    FileType::Folder => 2,
                    FileType::Special(SpecialKind::Block(..)) => 3,
                    FileType::Special(SpecialKind::Character(..)) => 4,
                    FileType::Special(SpecialKind::Symlink) => 5,
                    FileType::Special(SpecialKind::Socket) => 6,
                    FileType::Special(SpecialKind::Pipe) => 7,
                }),
                // Handles never expire. No named attributes, no error, and names are exact. A file has one handle for each share.
                2 | 7 | 9 | 11 | 16 => out.u32(0),
                3 => out.u64(if self.is_volatile { fresh_change() } else { change(stat.changed) }),
                4 => out.u64(if file_type == FileType::Folder { 4096 } else { stat.size }),
                // Hard and symbolic links, settable times, preserved case, restricted chown, homogeneous, no truncation of names, and xattrs.
                5 | 6 | 15 | 17 | 18 | 26 | 34 | 82 => out.flag(true),
                8 => out.u64(self.handle.share().unwrap_or(0)).u64(0),
                10 => out.u32(u32::try_from(self.lease_time.as_secs()).unwrap_or(u32::MAX)),
                12 => self.acl.iter().flatten().fold(out.count(self.acl.as_ref().map_or(0, Vec::len)), |out, ace| {
                    out.flag(!ace.allows).u32(ace.flags).u32(ace.mask).bytes(ace.who.as_bytes())
                }),
                // Entries that allow, and entries that deny.
                13 => out.u32(3),
                19 => out.bytes(&self.handle.encode()),
                20 | 55 => out.u64(index_number(id)),
                21..=23 => out.u64(self.inodes[number - 21]),
                27 => out.u64(FILE_BYTES_MAX),
                28 => out.u32(LINKS_MAX),
                29 => out.u32(NAME_BYTES_MAX),
                30 | 31 => out.u64(DATA_BYTES_MAX.into()),
                33 => out.u32(mode),
                35 => out.u32(stat.links),
                36 => out.bytes(uid.to_string().as_bytes()),
                37 => out.bytes(gid.to_string().as_bytes()),
                41 => match file_type {
                    FileType::Special(SpecialKind::Block(major, minor) | SpecialKind::Character(major, minor)) => {
                        out.u32(major).u32(minor)
                    }
                    FileType::File | FileType::Folder | FileType::Special(_) => out.u64(0),
                },
                42 => out.u64(space(|space| space.available_units)),
                43 => out.u64(space(|space| space.free_units)),
                44 => out.u64(space(|space| space.total_units)),
                45 => out.u64(stat.allocated),
                47 => out.time(stat.accessed),
                50 => out.time(stat.created),
                51 => out.u64(0).u32(1),
                52 => out.time(stat.changed),
                53 => out.time(stat.written),
                75 => out.bitmap(SETTABLE & offered),
                _ => out,
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_has_just_changed_never_repeats_its_change_attribute() {
        assert_ne!(fresh_change(), fresh_change());
        let now = SystemTime::now();
        assert!(change(now) <= change(now) && i128::from(change(now + Duration::from_secs(30))) < nanoseconds(SystemTime::now()));
        assert_eq!(change(UNIX_EPOCH + Duration::from_secs(5)), 5_000_000_000);
    }

    #[test]
    fn a_time_before_1970_comes_back_as_it_was_set() {
        let (time, mut values) = (UNIX_EPOCH - Duration::from_millis(1250), Vec::new());
        values.flag(true).time(time);
        assert_eq!(values[4..], [[255; 7].as_slice(), &[254], &750_000_000_u32.to_be_bytes()].concat());
        assert_eq!(Fattr { mask: 1 << 54, values: values.into() }.to_set(|_, _| None).unwrap().1.written, Some(NewTime::At(time)));
    }
}
