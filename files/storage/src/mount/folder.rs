//! Opens, lists and syncs a folder of the host, finds a name in it without regard to case, and goes
//! through everything below it.

use std::ffi::CStr;
use std::fs::File;
use std::ops::ControlFlow;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::io::Errno;
use rustix::path::Arg;

use super::{Mount, hidden_folder};
use crate::base::error::{Error, Result};
use crate::base::identity::{self, Inode};
use crate::base::name::Name;
use crate::base::sys::{self, AtFlags, CWD, Dir, FileType, Mode, OFlags, Statx, fsync, openat, unlinkat};
use crate::base::threads::Threads;

/// How often an entry is looked for that was there a moment ago: it may have been renamed meanwhile.
pub(crate) const ATTEMPTS_MAX: usize = 4;

/// Bytes of entries that are asked of the host at a time while a name is looked for, at least and at most.
const SCAN_BYTES: (u64, u64) = (8 << 10, 64 << 10);

/// Opens the folder that a share's configuration names.
pub(crate) fn open_root(path: &Path) -> Result<OwnedFd> {
    Ok(openat(CWD, path, OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?)
}

/// Opens a directory of an open directory; a symbolic link is refused.
pub(crate) fn open_directory(parent: impl AsFd, name: impl Arg) -> std::result::Result<OwnedFd, Errno> {
    openat(parent, name, OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())
}

/// Like [`open_directory`]. None if the folder has no such entry.
pub(crate) fn open_if_there(parent: impl AsFd, name: impl Arg) -> Result<Option<OwnedFd>> {
    match open_directory(parent, name) {
        Err(Errno::NOENT) => Ok(None),
        opened => Ok(Some(opened?)),
    }
}

/// Opens a file that the nodes keep for themselves, and follows no symbolic link. If the flags make
/// the file, only the node's user may use it.
pub(crate) fn open_private(folder: impl AsFd, name: impl Arg, flags: OFlags) -> Result<File> {
    let file = openat(&folder, name, flags | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::RUSR | Mode::WUSR)?;
    if flags.contains(OFlags::CREATE) {
        super::former_user::hand_over(&file, folder)?;
    }
    Ok(file.into())
}

/// Removes a file. It is no error if the file is gone, because another node may have been quicker.
pub(crate) fn remove_if_there(folder: impl AsFd, name: impl Arg) -> Result<()> {
    match unlinkat(folder, name, AtFlags::empty()) {
        Err(Errno::NOENT) => Ok(()),
        removed => Ok(removed?),
    }
}

/// Opens a folder below another, and follows no symbolic link on the way.
pub(crate) fn open_below(top: impl AsFd, path: &Path) -> Result<OwnedFd> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let folder = path.iter().try_fold(top.as_fd().try_clone_to_owned()?, |here, name| openat(here, name, flags, Mode::empty()))?;
    Ok(open_directory(folder, ".")?)
}

/// A path that leads to an open file, for calls that take no descriptor.
pub(crate) fn path_of(file: impl AsFd) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_fd().as_raw_fd()).into()
}

/// A file system that cannot sync folders has nothing of them to sync on this machine.
pub(crate) fn sync_folder(folder: impl AsFd) -> Result<()> {
    match fsync(folder) {
        Ok(()) | Err(Errno::INVAL | Errno::OPNOTSUPP | Errno::NOSYS) => Ok(()),
        Err(errno) => Err(errno.into()),
    }
}

/// The names in an open directory, as clients see them.
pub(crate) fn names(directory: impl AsFd, parse: fn(&str) -> Result<Name>) -> Result<impl Iterator<Item = Result<Name>>> {
    let entries = sys::list(directory)?;
    Ok(entries.filter_map(move |entry| match entry {
        Ok(entry) => Name::of_host(entry.file_name(), parse).map(Ok),
        Err(errno) => Some(Err(errno.into())),
    }))
}

/// The names of all entries as text, with `.` and `..`.
pub(crate) fn texts_of(entries: Dir) -> Result<Vec<String>> {
    entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

/// True if a folder has no entries besides `.` and `..`.
pub(crate) fn lists_nothing(entries: Dir) -> Result<bool> {
    for entry in entries {
        if !matches!(entry?.file_name().to_bytes(), b"." | b"..") {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The entry of exactly this name, or else the one that `in_other_case` finds.
pub(crate) fn find_with(
    name: &Name,
    entry: impl Fn(&Name) -> Result<Statx>,
    in_other_case: impl Fn(&Name) -> Result<Option<Name>>,
) -> Result<Option<(Name, Statx)>> {
    let mut name = name.clone();
    for _ in 0..ATTEMPTS_MAX {
        match entry(&name) {
            Ok(facts) => return Ok(Some((name, facts))),
            Err(Error::NotFound) => match in_other_case(&name)? {
                Some(other) => name = other,
                None => return Ok(None),
            },
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// The first in order of the names that differ in case only: all processes choose the same.
///
/// A client that makes a file waits for this, so entries are compared where the host put them. `note` is given each.
pub(crate) fn scan(
    directory: &impl AsFd,
    name: &Name,
    parse: fn(&str) -> Result<Name>,
    mut note: impl FnMut(&CStr, Inode),
) -> Result<Option<Name>> {
    let mut first: Option<Name> = None;
    // An entry may take twice as much there as in the directory.
    let bytes = identity::facts(directory)?.stx_size.saturating_mul(2).clamp(SCAN_BYTES.0, SCAN_BYTES.1);
    let mut buffer = Vec::with_capacity(usize::try_from(bytes).unwrap_or_default());
    let mut entries = sys::list_into(open_directory(directory, ".")?, buffer.spare_capacity_mut());
    while let Some(entry) = entries.next() {
        let entry = entry?;
        note(entry.file_name(), Inode { number: entry.ino(), kind: entry.file_type() });
        if !name.same_bytes(entry.file_name().to_bytes()) {
            continue;
        }
        let Some(other) = Name::of_host(entry.file_name(), parse) else { continue };
        if first.as_ref().is_none_or(|first| other < *first) {
            first = Some(other);
        }
    }
    Ok(first)
}

/// Shows each entry below `top`: its folder, its name, and the bytes that its path has more than that of `top`. Symbolic links are not followed.
pub(crate) fn walk(
    mount: &Mount,
    top: impl AsFd,
    mut visit: impl FnMut(BorrowedFd<'_>, &Name, usize) -> Result<ControlFlow<()>>,
) -> Result<()> {
    let mut open = vec![(sys::list(top)?, 0)];
    while let Some((folder, above)) = open.last_mut() {
        Threads::refuse_superseded_job()?;
        let Some(entry) = folder.next().transpose()? else {
            open.pop();
            continue;
        };
        let Some(name) = Name::of_host(entry.file_name(), Name::file) else { continue };
        let (folder, bytes) = (folder.fd()?, *above + 1 + name.as_str().len());
        if (name.as_str() == hidden_folder::HIDDEN && hidden_folder::is_kept_in(folder)) || mount.is_control_folder(folder, &name) {
            continue;
        }
        if visit(folder, &name, bytes)?.is_break() {
            break;
        }
        if matches!(entry.file_type(), FileType::Directory | FileType::Unknown) {
            match open_directory(folder, name.on_host()) {
                Ok(below) => open.push((sys::list_owned(below)?, bytes)),
                Err(Errno::NOENT | Errno::STALE | Errno::NOTDIR | Errno::LOOP | Errno::ACCESS) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
    }
    Ok(())
}
