//! The host's facts about a file, and the id that follows from that. Older versions know no other
//! id; this one [stores](crate::volume::metadata::ids) it.

use std::os::fd::AsFd;

use lease::FileId;
use rustix::io::Errno;
use xxhash_rust::xxh3::xxh3_64;

use super::error::{Error, Result};
use super::name::Name;
use super::sys::{AtFlags, FileType, Statx, StatxFlags, StatxTimestamp, XattrFlags, fgetxattr, fsetxattr, statx};

/// Where the identity of a file is kept on file systems that do not remember when a file was born.
const STAMP_XATTR: &str = "user.tenure.id";

/// The fields that the node asks for in each `statx`.
const WANTED: StatxFlags = StatxFlags::BASIC_STATS.union(StatxFlags::BTIME);

/// The id of a file: its inode number and the moment of its birth, in nanoseconds since 1970, both little-endian.
///
/// An inode number alone is given to another file soon after the first is gone. With the moment of
/// birth it is not, as [`Graveyard`](crate::volume::graveyard::Graveyard) sees to it that no file
/// is born with the number and in the clock tick of another.
pub(crate) fn id_of(inode: u64, stamp: i64) -> FileId {
    FileId::from_u128((u128::from(inode.swap_bytes()) << 64) | u128::from(stamp.cast_unsigned().swap_bytes()))
}

/// The 64-bit number of a file that FileInternalInformation and the directory classes carry (MS-FSCC 2.1.9).
///
/// Clients find cached files by it, and the host gives a deleted file's inode number to the next file. So it is a hash of the whole id.
/// It is never 0 or all ones, which mean that a file has no number or no unique one.
pub fn index_number(id: FileId) -> u64 {
    xxh3_64(&id.to_bytes()).clamp(1, u64::MAX - 1)
}

/// The 128-bit id that clients see (MS-FSCC 2.1.10). It begins with the [`index_number`], so that all information classes agree.
pub fn id_for_clients(id: FileId) -> [u8; 16] {
    let mut bytes = id.to_bytes();
    bytes[..8].copy_from_slice(&index_number(id).to_le_bytes());
    bytes
}

/// Nanoseconds since 1970; far dates wrap, which matters to nobody who only compares.
pub(crate) fn nanoseconds(time: StatxTimestamp) -> i64 {
    time.tv_sec.wrapping_mul(1_000_000_000).wrapping_add(i64::from(time.tv_nsec))
}

/// What the host knows of an open file.
pub(crate) fn facts(file: impl AsFd) -> Result<Statx> {
    Ok(statx(file, "", AtFlags::EMPTY_PATH | AtFlags::STATX_SYNC_AS_STAT, WANTED)?)
}

/// The attributes of an open file, past the kernel's cache.
pub(crate) fn synced_facts(file: impl AsFd) -> Result<Statx> {
    Ok(statx(file, "", AtFlags::EMPTY_PATH | AtFlags::STATX_FORCE_SYNC, WANTED)?)
}

/// What the host knows of an entry of a directory; a symbolic link is not followed.
pub(crate) fn facts_at(directory: impl AsFd, name: &Name) -> Result<Statx> {
    Ok(statx(directory, name.on_host(), AtFlags::SYMLINK_NOFOLLOW | AtFlags::STATX_SYNC_AS_STAT, WANTED)?)
}

/// The attributes that the kernel has of an entry after it has looked the name up.
pub(crate) fn unsynced_facts_at(directory: impl AsFd, name: &Name) -> Result<Statx> {
    Ok(statx(directory, name.on_host(), AtFlags::SYMLINK_NOFOLLOW | AtFlags::STATX_DONT_SYNC, WANTED)?)
}

/// The attributes of an entry, past the kernel's cache.
pub(crate) fn synced_facts_at(directory: impl AsFd, name: &Name) -> Result<Statx> {
    Ok(statx(directory, name.on_host(), AtFlags::SYMLINK_NOFOLLOW | AtFlags::STATX_FORCE_SYNC, WANTED)?)
}

/// Whether the file system remembers when a file was born.
pub(crate) fn has_birth(facts: &Statx) -> bool {
    facts.stx_mask & StatxFlags::BTIME.bits() != 0
}

/// Returns a file's uid, gid and permission bits.
pub(crate) fn owners_and_mode(facts: &Statx) -> (u32, u32, u32) {
    (facts.stx_uid, facts.stx_gid, u32::from(facts.stx_mode) & 0o7777)
}

/// The kind of thing.
pub(crate) fn file_type(facts: &Statx) -> FileType {
    FileType::from_raw_mode(u32::from(facts.stx_mode))
}

/// The id of an open file. On file systems without the moment of birth, the change time at first sight stands for it: it is stored
/// with the file, so that all processes see the same.
pub(crate) fn file_id(file: impl AsFd, facts: &Statx) -> Result<FileId> {
    match id_by_birth(facts) {
        Some(id) => Ok(id),
        None => Ok(id_of(facts.stx_ino, stored_stamp(file.as_fd(), facts)?)),
    }
}

/// The id, if no more is needed for it than what the host knows.
pub(crate) fn id_by_birth(facts: &Statx) -> Option<FileId> {
    has_birth(facts).then(|| id_of(facts.stx_ino, nanoseconds(facts.stx_btime)))
}

/// The ids that an older version may have used for a file: on a mount with times of birth, and on one without. Nothing is written.
pub(crate) fn computed_ids(file: impl AsFd, facts: &Statx) -> Result<impl Iterator<Item = FileId>> {
    let mut stamp = [0; 8];
    let by_stamp = match fgetxattr(&file, STAMP_XATTR, &mut stamp[..]) {
        Ok(8) => Some(id_of(facts.stx_ino, i64::from_le_bytes(stamp))),
        // No version has written a stamp, or could have read it.
        Ok(_) | Err(Errno::NODATA | Errno::RANGE | Errno::BADF | Errno::ACCESS | Errno::OPNOTSUPP) => None,
        Err(errno) => return Err(errno.into()),
    };
    Ok(id_by_birth(facts).into_iter().chain(by_stamp))
}

fn stored_stamp(file: impl AsFd, facts: &Statx) -> Result<i64> {
    let fresh = nanoseconds(facts.stx_ctime).to_le_bytes();
    match fsetxattr(&file, STAMP_XATTR, &fresh, XattrFlags::CREATE) {
        Ok(()) | Err(Errno::EXIST) => {}
        Err(errno) => return Err(errno.into()),
    }
    let mut stored = [0; 8];
    match fgetxattr(&file, STAMP_XATTR, &mut stored[..])? {
        8 => Ok(i64::from_le_bytes(stored)),
        _ => Err(Error::Io(Errno::INVAL.raw_os_error())),
    }
}

/// The inode that a name leads to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Inode {
    pub(crate) number: u64,
    pub(crate) kind: FileType,
}

impl Inode {
    pub(crate) fn of(facts: &Statx) -> Inode {
        Inode { number: facts.stx_ino, kind: file_type(facts) }
    }
}
