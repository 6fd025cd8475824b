//! The system calls that reach a share's file system. Each is counted, because on a cluster file
//! system a call can be a round trip to the storage.
//!
//! Reading a whole folder counts as one call. So does a loop that completes a short read or write.
//! The close of a descriptor that is merely dropped is not counted.

use std::ffi::CString;
use std::fs::File;
use std::io::{self, Read, Write};
use std::mem::MaybeUninit;
use std::num::NonZeroU64;
use std::os::fd::{AsFd, IntoRawFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::buffer::spare_capacity;
use rustix::fs::{Dev, RawDir, Stat, StatFs, StatVfs};
use rustix::io::{Errno, Result};
use rustix::path::Arg;

pub(crate) use rustix::fs::{
    Access, Advice, AtFlags, CWD, Dir, FallocateFlags, FileType, FlockOperation, FsWord, Gid, Mode, OFlags, RenameFlags, SeekFrom,
    StatVfsMountFlags, Statx, StatxAttributes, StatxFlags, StatxTimestamp, Timespec, Timestamps, UTIME_NOW, UTIME_OMIT, Uid,
    XattrFlags, fcntl_getfl, fcntl_setfl, major, makedev, minor,
};

/// The kinds of calls, in the order of [`LABELS`].
#[derive(Debug, Clone, Copy)]
enum Call {
    Open,
    Close,
    Stat,
    SetStat,
    GetXattr,
    SetXattr,
    List,
    Name,
    Read,
    Write,
    Sync,
    Lock,
}

const LABELS: [&str; 12] =
    ["open", "close", "stat", "set_stat", "get_xattr", "set_xattr", "list", "name", "read", "write", "sync", "lock"];
static COUNTS: [AtomicU64; LABELS.len()] = [const { AtomicU64::new(0) }; LABELS.len()];

fn count(call: Call) {
    COUNTS[call as usize].fetch_add(1, Ordering::Relaxed);
}

/// The number of calls that this process has made to the file systems of its shares, by kind.
pub fn storage_calls() -> impl Iterator<Item = (&'static str, u64)> {
    LABELS.into_iter().zip(COUNTS.iter().map(|count| count.load(Ordering::Relaxed)))
}

/// Defines functions that count a call, and then call the function of the same name in `$origin`.
macro_rules! counted {
    ($origin:path; $($call:ident: $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {$(
        pub(crate) fn $name($($argument: $type),*) -> $result {
            use $origin as origin;
            count(Call::$call);
            origin::$name($($argument),*)
        }
    )*};
}

counted! { rustix::fs;
    Open: open(path: impl Arg, flags: OFlags, mode: Mode) -> Result<OwnedFd>;
    Open: openat(folder: impl AsFd, name: impl Arg, flags: OFlags, mode: Mode) -> Result<OwnedFd>;
    Stat: statx(folder: impl AsFd, name: impl Arg, flags: AtFlags, mask: StatxFlags) -> Result<Statx>;
    Stat: statat(folder: impl AsFd, name: impl Arg, flags: AtFlags) -> Result<Stat>;
    Stat: stat(path: impl Arg) -> Result<Stat>;
    Stat: fstat(file: impl AsFd) -> Result<Stat>;
    Stat: fstatfs(file: impl AsFd) -> Result<StatFs>;
    Stat: fstatvfs(file: impl AsFd) -> Result<StatVfs>;
    Stat: accessat(folder: impl AsFd, name: impl Arg, access: Access, flags: AtFlags) -> Result<()>;
    Stat: readlinkat(folder: impl AsFd, name: impl Arg, buffer: Vec<u8>) -> Result<CString>;
    Stat: seek(file: impl AsFd, to: SeekFrom) -> Result<u64>;
    SetStat: chmod(path: impl Arg, mode: Mode) -> Result<()>;
    SetStat: fchmod(file: impl AsFd, mode: Mode) -> Result<()>;
    SetStat: chownat(folder: impl AsFd, name: impl Arg, uid: Option<Uid>, gid: Option<Gid>, flags: AtFlags) -> Result<()>;
    SetStat: fchown(file: impl AsFd, uid: Option<Uid>, gid: Option<Gid>) -> Result<()>;
    SetStat: futimens(file: impl AsFd, times: &Timestamps) -> Result<()>;
    SetStat: utimensat(folder: impl AsFd, name: impl Arg, times: &Timestamps, flags: AtFlags) -> Result<()>;
    GetXattr: fgetxattr(file: impl AsFd, name: impl Arg, value: &mut [u8]) -> Result<usize>;
    GetXattr: lgetxattr(path: impl Arg, name: impl Arg, value: &mut [u8]) -> Result<usize>;
    GetXattr: flistxattr(file: impl AsFd, names: &mut [u8]) -> Result<usize>;
    GetXattr: llistxattr(path: impl Arg, names: &mut [u8]) -> Result<usize>;
    SetXattr: fsetxattr(file: impl AsFd, name: impl Arg, value: &[u8], flags: XattrFlags) -> Result<()>;
    SetXattr: fremovexattr(file: impl AsFd, name: impl Arg) -> Result<()>;
    Name: mkdirat(folder: impl AsFd, name: impl Arg, mode: Mode) -> Result<()>;
    Name: mknodat(folder: impl AsFd, name: impl Arg, kind: FileType, mode: Mode, device: Dev) -> Result<()>;
    Name: symlinkat(target: impl Arg, folder: impl AsFd, name: impl Arg) -> Result<()>;
    Name: linkat(from: impl AsFd, old: impl Arg, to: impl AsFd, new: impl Arg, flags: AtFlags) -> Result<()>;
    Name: renameat(from: impl AsFd, old: impl Arg, to: impl AsFd, new: impl Arg) -> Result<()>;
    Name: renameat_with(from: impl AsFd, old: impl Arg, to: impl AsFd, new: impl Arg, flags: RenameFlags) -> Result<()>;
    Name: unlinkat(folder: impl AsFd, name: impl Arg, flags: AtFlags) -> Result<()>;
    Write: fallocate(file: impl AsFd, flags: FallocateFlags, offset: u64, bytes: u64) -> Result<()>;
    Write: copy_file_range(from: impl AsFd, at: Option<&mut u64>, to: impl AsFd, to_at: Option<&mut u64>, bytes: usize) -> Result<usize>;
    Sync: fsync(file: impl AsFd) -> Result<()>;
    Sync: syncfs(file: impl AsFd) -> Result<()>;
    Lock: flock(file: impl AsFd, operation: FlockOperation) -> Result<()>;
}

counted! { std::fs::File;
    Open: create_new(path: impl AsRef<Path>) -> io::Result<File>;
    SetStat: set_len(file: &File, bytes: u64) -> io::Result<()>;
    Read: read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize>;
    Read: read_exact_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()>;
    Write: write_all_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()>;
    Sync: sync_all(file: &File) -> io::Result<()>;
    Sync: sync_data(file: &File) -> io::Result<()>;
}

counted! { std::fs;
    Name: remove_dir_all(path: impl AsRef<Path>) -> io::Result<()>;
}

counted! { std::io;
    Write: copy(from: &mut impl Read, to: &mut impl Write) -> io::Result<u64>;
}

counted! { libbtrfs::subvol::fd;
    Stat: get_info(in_subvolume: impl AsFd) -> io::Result<libbtrfs::subvol::SubvolInfo>;
}

/// Sets the user as whom this thread uses files, and returns the former one.
pub(crate) fn setfsuid(uid: u32) -> u32 {
    nix::unistd::setfsuid(uid.into()).as_raw()
}

/// Sets the group as which this thread uses files, and returns the former one.
pub(crate) fn setfsgid(gid: u32) -> u32 {
    nix::unistd::setfsgid(gid.into()).as_raw()
}

/// Closes a descriptor, and returns the error that `drop` would discard.
pub(crate) fn close(file: impl IntoRawFd) -> Result<()> {
    count(Call::Close);
    nix::unistd::close(file).map_err(|errno| Errno::from_raw_os_error(errno as i32))
}

/// Counts a call only for read-ahead, because no other advice reaches the storage.
pub(crate) fn fadvise(file: impl AsFd, offset: u64, bytes: Option<NonZeroU64>, advice: Advice) -> Result<()> {
    if advice == Advice::WillNeed {
        count(Call::Read);
    }
    rustix::fs::fadvise(file, offset, bytes, advice)
}

/// Reads into the spare capacity of a buffer, and extends the buffer by what it has read.
pub(crate) fn read_more(file: impl AsFd, buffer: &mut Vec<u8>, offset: u64) -> Result<usize> {
    count(Call::Read);
    rustix::io::pread(file, spare_capacity(buffer), offset)
}

/// Reads from the descriptor's position to the end of the file, but no more than `bytes_max`.
pub(crate) fn read_up_to(file: &File, bytes_max: u64, buffer: &mut Vec<u8>) -> io::Result<usize> {
    count(Call::Read);
    file.take(bytes_max).read_to_end(buffer)
}

/// Writes at the descriptor's position.
pub(crate) fn write_all(mut file: &File, bytes: &[u8]) -> io::Result<()> {
    count(Call::Write);
    file.write_all(bytes)
}

/// Lists a folder through a new descriptor, so that the caller's descriptor keeps its position.
pub(crate) fn list(folder: impl AsFd) -> Result<Dir> {
    count(Call::Open);
    count(Call::List);
    Dir::read_from(folder)
}

/// Lists a folder through this descriptor.
pub(crate) fn list_owned(folder: OwnedFd) -> Result<Dir> {
    count(Call::List);
    Dir::new(folder)
}

/// Lists a folder through this descriptor, with no allocation for an entry.
pub(crate) fn list_into(folder: OwnedFd, buffer: &mut [MaybeUninit<u8>]) -> RawDir<'_, OwnedFd> {
    count(Call::List);
    RawDir::new(folder, buffer)
}
