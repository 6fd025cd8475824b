//! Going through everything below a folder.

use std::ops::ControlFlow;
use std::os::fd::{AsFd, BorrowedFd};

use rustix::io::Errno;

use super::folder::open_directory;
use super::{Mount, hidden_folder};
use crate::base::error::Result;
use crate::base::name::Name;
use crate::base::sys::{self, FileType};
use crate::base::threads::Threads;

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
