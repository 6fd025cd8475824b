//! The directory at the root of a share that no client sees: named streams, and what else the host has no place for.

use std::fs::File;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::io::Errno;

use super::folder::{open_directory, open_if_there, open_private};
use super::former_user;
use crate::base::error::Result;
use crate::base::formats::record::Record;
use crate::base::sys::{self, AtFlags, Mode, OFlags, mkdirat, openat, renameat, unlinkat};
use crate::mount;

/// Its name. At the top of a share no client can say it, in whatever case.
pub(crate) const HIDDEN: &str = ".tenure";
/// Where the named streams are in it.
pub(crate) const STREAMS: &str = "streams";
/// Where the records are in it, on file systems without extended attributes for users.
pub(crate) const ATTRIBUTES: &str = "attributes";
/// Bytes that are read of a file in it that is no stream.
const SMALL_FILE_BYTES_MAX: u64 = DESCRIPTOR_BYTES_MAX as u64;

/// Bytes of a descriptor: its header, two SIDs, and two lists whose lengths have 16 bits (MS-DTYP 2.4.6).
pub(crate) const DESCRIPTOR_BYTES_MAX: usize = 20 + 2 * 68 + 2 * 0xffff;

/// Opens a directory of the hidden one, and makes it if it is not there. A symbolic link is refused.
pub(crate) fn directory(parent: impl AsFd, name: &str) -> Result<OwnedFd> {
    match mkdirat(&parent, name, Mode::RWXU) {
        Ok(()) | Err(Errno::EXIST) => {}
        Err(errno) => return Err(errno.into()),
    }
    let directory = open_directory(&parent, name)?;
    if name == HIDDEN {
        former_user::note_owner_of(&directory)?;
    } else {
        former_user::hand_over(&directory, parent)?;
    }
    Ok(directory)
}

/// Opens the hidden directory and that of the streams, without making them. None if the folder was never a share.
pub(crate) fn existing(root: impl AsFd) -> Result<Option<(OwnedFd, OwnedFd)>> {
    let Some(hidden) = open_if_there(root, HIDDEN)? else { return Ok(None) };
    Ok(open_if_there(&hidden, STREAMS)?.map(|streams| (hidden, streams)))
}

/// Whether a folder below the top of the share has a hidden directory that a server has made. It has if it is the top of another share, or a copy of one
/// that a program of the host has made. A directory that a client has made under this name lacks the server's record.
pub(crate) fn is_kept_in(folder: impl AsFd) -> bool {
    let hidden = match open_directory(folder, HIDDEN) {
        Ok(hidden) => hidden,
        // A directory that the server cannot look at stays hidden.
        Err(errno) => return !matches!(errno, Errno::NOENT | Errno::NOTDIR | Errno::LOOP),
    };
    let has = |name| !matches!(open_directory(&hidden, name), Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP));
    has(STREAMS) && Record::is_of_server(&hidden).unwrap_or_else(|| has(ATTRIBUTES))
}

/// The bytes of a small file; none if there is none.
pub(crate) fn read(directory: impl AsFd, name: &str) -> Result<Option<Vec<u8>>> {
    // NONBLOCK, because a user's pipe may have the name.
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC | OFlags::NONBLOCK;
    let file = match openat(directory, name, flags, Mode::empty()) {
        Ok(file) => File::from(file),
        Err(Errno::NOENT) => return Ok(None),
        Err(errno) => return Err(errno.into()),
    };
    let mut bytes = Vec::new();
    sys::read_up_to(&file, SMALL_FILE_BYTES_MAX, &mut bytes)?;
    Ok(Some(bytes))
}

/// The text of a small file that another program has written. It is empty unless the name is that of a regular file.
pub(crate) fn text_of(directory: impl AsFd, name: &str) -> Result<String> {
    let is_file = match sys::statat(&directory, name, AtFlags::SYMLINK_NOFOLLOW) {
        Err(Errno::NOENT) => false,
        facts => sys::FileType::from_raw_mode(facts?.st_mode).is_file(),
    };
    let bytes = if is_file { read(directory, name)? } else { None };
    Ok(String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned())
}

/// Puts a small file there as a whole, in place of one of that name: whoever reads sees the old or the new.
pub(crate) fn replace(directory: impl AsFd, name: &str, bytes: &[u8], synced: bool) -> Result<()> {
    replace_through(directory, &unused_name(), name, bytes, synced)
}

/// Like [`replace`], with this name for the file while it is written.
pub(crate) fn replace_through(directory: impl AsFd, temporary: &str, name: &str, bytes: &[u8], synced: bool) -> Result<()> {
    let file = open_private(&directory, temporary, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?;
    let write = || -> Result<()> {
        sys::write_all(&file, bytes)?;
        if synced {
            sys::sync_all(&file)?;
        }
        mount::close(file)?;
        Ok(renameat(&directory, temporary, &directory, name)?)
    };
    // The caller gets the first error. A temporary file that stays only takes space.
    write().inspect_err(|_| unlinkat(&directory, temporary, AtFlags::empty()).unwrap_or_default())
}

/// A name that no other thread or process uses at the time, and that no file id looks like.
pub(crate) fn unused_name() -> String {
    static COUNTER: AtomicU64 = AtomicU64::new(0);
    let number = COUNTER.fetch_add(1, Ordering::Relaxed);
    let moment = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default().as_nanos();
    format!("new-{}-{number}-{moment}", std::process::id())
}
