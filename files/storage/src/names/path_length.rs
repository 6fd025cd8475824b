//! Keeps paths within what the lease table and the file system take.

use std::ops::ControlFlow;
use std::os::fd::{AsFd, BorrowedFd};
use std::time::{Duration, Instant};

use rustix::io::Errno;

use crate::base::error::{Error, Result};
use crate::base::path::{PATH_BYTES_MAX, SmbPath};
use crate::base::stat::Kind;
use crate::base::sys::{AtFlags, Mode, mkdirat, unlinkat};
use crate::handle::Handle;
use crate::mount::folder::{self, open_directory};
use crate::mount::hidden_folder;
use crate::volume::Volume;

/// How long the move of a folder looks for the longest path in it. Clients give a request up after a minute.
const SEARCH_MAX: Duration = Duration::from_secs(2);
/// From this length on a node tries whether a cluster file system takes a path. GlusterFS counts the path of its brick in.
const TRIED_FROM_BYTES: usize = 2048;
/// The length of the names that it tries that with.
const TRIED_NAME_BYTES: usize = 200;

impl Volume {
    /// Checks a path before something is made under it.
    ///
    /// # Errors
    /// [`Error::TooLong`].
    pub fn check_length(&self, path: &SmbPath) -> Result<()> {
        if path.to_string().len() > PATH_BYTES_MAX { Err(Error::TooLong) } else { Ok(()) }
    }
}

impl Handle {
    /// Checks that the file, and everything in it if it is a folder, would be within the limit under this path.
    ///
    /// A folder that is too large to search in time may move. Files in it that pass the limit are opened by [`table_path`](Handle::table_path).
    ///
    /// # Errors
    /// [`Error::TooLong`].
    pub fn check_move(&self, to: &SmbPath) -> Result<()> {
        self.volume.check_length(to)?;
        let bytes = to.to_string().len();
        let begun = Instant::now();
        if self.kind() != Kind::Directory || bytes <= self.path().to_string().len() {
            return Ok(());
        }
        let mut longest = bytes;
        folder::walk(self.volume.mount(), &self.file, |_, _, more| {
            longest = longest.max(bytes + more);
            if longest > PATH_BYTES_MAX {
                return Err(Error::TooLong);
            }
            Ok(if begun.elapsed() < SEARCH_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })?;
        if longest > TRIED_FROM_BYTES && self.volume.mount().is_remote() {
            let tried = try_length(self.volume.hidden().as_fd(), longest - hidden_folder::HIDDEN.len() - 1);
            // Any other error, such as a full disk, says nothing about the path.
            if tried == Err(Errno::NAMETOOLONG) {
                return Err(Error::TooLong);
            }
        }
        Ok(())
    }
}

/// Makes nested folders whose path below `folder` has this length, and removes them again.
fn try_length(folder: BorrowedFd<'_>, bytes: usize) -> rustix::io::Result<()> {
    let own = if bytes > TRIED_NAME_BYTES + 1 { TRIED_NAME_BYTES } else { bytes };
    let name = format!("{:x<own$.own$}", format!("probe-{:016x}", rand::random::<u64>()));
    mkdirat(folder, &name, Mode::RWXU)?;
    let deeper = |rest| try_length(open_directory(folder, &name)?.as_fd(), rest);
    let tried = bytes.checked_sub(own + 1).map_or(Ok(()), deeper);
    tried.and(unlinkat(folder, &name, AtFlags::REMOVEDIR))
}
