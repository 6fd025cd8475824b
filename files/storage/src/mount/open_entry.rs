//! Opens an entry of a folder with the access that the caller needs, as far as the host allows it.

use std::os::fd::{AsFd, OwnedFd};

use rustix::io::Errno;

use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::sys::{FileType, Mode, OFlags, Statx, openat};

/// Whether a descriptor may write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteAccess {
    Granted,
    /// The host lets the file only be read.
    Refused,
    /// The file is open for reading. Its first change of data opens it again.
    NotAsked,
}

/// An entry that was just opened.
pub(crate) struct OpenEntry {
    pub(crate) fd: OwnedFd,
    pub(crate) write_access: WriteAccess,
    pub(crate) facts: Statx,
}

impl OpenEntry {
    pub(crate) fn new(fd: OwnedFd, writable: bool) -> Result<OpenEntry> {
        let write_access = if writable { WriteAccess::Granted } else { WriteAccess::Refused };
        Ok(OpenEntry { facts: identity::facts(&fd)?, fd, write_access })
    }
}

/// Opens an entry that was found, with the rights that the host gives: to read and write, to read, to look.
///
/// What is neither file nor directory is refused before it is opened, and again after, in case it came in between.
pub(crate) fn open_entry(directory: impl AsFd, name: &Name, kind: FileType, write: bool) -> Result<OpenEntry> {
    let common = OFlags::NOFOLLOW | OFlags::CLOEXEC;
    // NONBLOCK, so that a pipe which takes the file's place does not hold the thread.
    let file = common | OFlags::NONBLOCK | OFlags::NOCTTY;
    let attempts = match (kind, write) {
        (FileType::Directory, _) => [Some(common | OFlags::RDONLY | OFlags::DIRECTORY), None, Some(common | OFlags::PATH)],
        (FileType::RegularFile, true) => [Some(file | OFlags::RDWR), Some(file | OFlags::RDONLY), Some(common | OFlags::PATH)],
        (FileType::RegularFile, false) => [Some(file | OFlags::RDONLY), None, Some(common | OFlags::PATH)],
        _ => return Err(Error::AccessDenied),
    };
    for flags in attempts.into_iter().flatten() {
        match openat(&directory, name.on_host(), flags, Mode::empty()) {
            Ok(fd) => {
                let mut opened = OpenEntry::new(fd, flags.contains(OFlags::RDWR))?;
                if !write {
                    opened.write_access = WriteAccess::NotAsked;
                }
                return if identity::file_type(&opened.facts) == kind { Ok(opened) } else { Err(Error::AccessDenied) };
            }
            Err(Errno::NOTDIR) => return Err(Error::AccessDenied),
            Err(Errno::ACCESS | Errno::PERM | Errno::ROFS | Errno::TXTBSY) => {}
            // A lease that another program of the host has on it does not keep it from being looked at.
            Err(Errno::AGAIN) if !write => {}
            Err(errno) => return Err(errno.into()),
        }
    }
    Err(Error::AccessDenied)
}
