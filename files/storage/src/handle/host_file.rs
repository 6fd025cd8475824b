//! An open file of the host, whose close does not hold up the node.
//!
//! close(2) can take long. It frees the blocks of a deleted file, starts to write back a file that was overwritten, and waits for a cluster file system.
//! If a task of the runtime drops the last reference, one of the volume's threads closes the file.

use std::fs::File;
use std::ops::Deref;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, OnceLock};

use rustix::io::Errno;

use super::Handle;
use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::stat::STAT_BLOCK_BYTES;
use crate::base::sys::{self, Advice, Mode, OFlags};
use crate::mount;
use crate::mount::folder::path_of;
use crate::mount::open_entry::WriteAccess;
use crate::volume::Volume;
use crate::volume::inline::InlineCall;

/// A local file system frees or submits this much in well under a millisecond.
const QUICK_BYTES_MAX: u64 = 1 << 20;

/// The descriptor of a file, folder or stream that a client has open.
#[derive(Debug)]
pub(crate) struct HostFile {
    /// None only while it is dropped. The node's cache may share the descriptor of a folder.
    file: Option<Arc<File>>,
    /// A second descriptor that may write, once a caller has needed one. All later calls use it, so
    /// that a sync reports the errors of its writes.
    reopened: OnceLock<File>,
    /// The number of the descriptor whose read-ahead is off, or -1.
    without_read_ahead: AtomicI32,
    volume: Volume,
}

impl HostFile {
    pub(crate) fn new(fd: OwnedFd, volume: &Volume) -> HostFile {
        HostFile::sharing(Arc::new(fd.into()), volume)
    }

    pub(crate) fn sharing(file: Arc<File>, volume: &Volume) -> HostFile {
        HostFile { file: Some(file), reopened: OnceLock::new(), without_read_ahead: AtomicI32::new(-1), volume: volume.clone() }
    }

    /// The descriptor with which the file was opened.
    pub(crate) fn first_descriptor(&self) -> &Arc<File> {
        self.file.as_ref().expect("only drop takes the file")
    }

    /// Turns the kernel's read-ahead off. Otherwise a read-ahead could bring old pages back after the
    /// node has dropped them.
    pub(crate) fn stop_read_ahead(&self) -> Result<()> {
        let file: &File = self;
        if self.without_read_ahead.load(Ordering::Acquire) != file.as_raw_fd() {
            sys::fadvise(file, 0, None, Advice::Random)?;
            self.without_read_ahead.store(file.as_raw_fd(), Ordering::Release);
        }
        Ok(())
    }

    /// Opens the same inode again for writing, whatever its name is by now.
    fn reopen_to_write(&self) -> Result<()> {
        if self.reopened.get().is_some() {
            return Ok(());
        }
        match sys::open(path_of(self), OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty()) {
            // If another thread was quicker, this unused descriptor is closed.
            Ok(fd) => drop(self.reopened.set(fd.into())),
            Err(Errno::ROFS | Errno::TXTBSY) => return Err(Error::AccessDenied),
            Err(errno) => return Err(errno.into()),
        }
        Ok(())
    }

    pub(crate) fn closes_quickly(&self) -> bool {
        self.volume.answers_at_once()
            && identity::facts(self).is_ok_and(|facts| facts.stx_blocks <= QUICK_BYTES_MAX / STAT_BLOCK_BYTES)
    }
}

/// The descriptor of a handle, for other handles of the same file.
#[derive(Debug)]
pub struct SharedFile {
    file: Arc<HostFile>,
    write_access: WriteAccess,
}

impl Handle {
    /// Makes sure that the descriptor of the data may write.
    ///
    /// # Errors
    /// [`Error::AccessDenied`] if the host lets the file only be read.
    pub(crate) fn require_write_access(&self) -> Result<()> {
        match self.write_access {
            WriteAccess::Granted => Ok(()),
            WriteAccess::NotAsked if !self.volume.is_read_only() => self.file.reopen_to_write(),
            WriteAccess::NotAsked | WriteAccess::Refused => Err(Error::AccessDenied),
        }
    }

    /// Replaces the descriptor of a new handle by one that may write, if the host allows that.
    ///
    /// A node does this after a failover. On CephFS a new writer waits until the lost node's mount
    /// has stored the file, or has been evicted.
    pub fn with_write_access(mut self) -> Result<Handle> {
        match self.require_write_access() {
            Err(Error::AccessDenied) => return Ok(self),
            asked => asked?,
        }
        if let Some(own) = Arc::get_mut(&mut self.file)
            && let Some(reopened) = own.reopened.take()
        {
            own.file = Some(Arc::new(reopened));
            *own.without_read_ahead.get_mut() = -1;
            self.write_access = WriteAccess::Granted;
        }
        Ok(self)
    }

    /// Its descriptor. No handle that shares it may write, because a failed write is reported to a descriptor only once.
    pub fn shared_file(&self) -> SharedFile {
        SharedFile { file: Arc::clone(&self.file), write_access: self.write_access }
    }

    /// Closes its own descriptor and uses this one, if that still works and is of the same inode.
    pub fn adopt(&mut self, shared: &SharedFile) -> bool {
        let inode =
            |file: &HostFile| identity::facts(file).ok().map(|facts| (facts.stx_dev_major, facts.stx_dev_minor, facts.stx_ino));
        let is_same =
            shared.write_access == self.write_access && inode(&shared.file).is_some_and(|known| Some(known) == inode(&self.file));
        if is_same {
            self.file = Arc::clone(&shared.file);
        }
        is_same
    }
}

impl Deref for HostFile {
    type Target = File;

    fn deref(&self) -> &File {
        self.reopened.get().unwrap_or(self.first_descriptor())
    }
}

impl AsFd for HostFile {
    fn as_fd(&self) -> BorrowedFd<'_> {
        File::as_fd(self)
    }
}

impl Drop for HostFile {
    fn drop(&mut self) {
        let inline = InlineCall::begin(&self.volume).filter(|_| self.closes_quickly());
        let files = [self.reopened.take(), self.file.take().and_then(Arc::into_inner)];
        if files.iter().all(Option::is_none) {
            return;
        }
        let volume = self.volume.id();
        // No client gets the error of this close. A CLOSE has asked for that error before.
        let close = move || {
            for file in files.into_iter().flatten() {
                match mount::close(file) {
                    Ok(()) | Err(Error::NotFound) => {}
                    Err(error) => {
                        tracing::error!(%volume, %error, "closing a file has failed; data written to it may be lost");
                    }
                }
            }
        };
        match inline {
            Some(_inline) => close(),
            None => self.volume.threads().run_detached(close),
        }
    }
}

#[cfg(test)]
mod tests {
    use lease::VolumeId;

    use super::{File, HostFile, QUICK_BYTES_MAX, Volume};

    #[test]
    fn only_a_small_file_is_closed_on_the_runtime() {
        let folder = tempfile::tempdir().expect("a folder");
        let volume = Volume::open(folder.path(), VolumeId::new(1)).expect("a volume");
        for (bytes, quick) in [(4096, true), (2 * QUICK_BYTES_MAX, false)] {
            let path = folder.path().join("file");
            // Random bytes, because the file system may compress.
            std::fs::write(&path, (0..bytes).map(|_| rand::random()).collect::<Vec<u8>>()).expect("written");
            let file = File::open(&path).expect("opened");
            file.sync_all().expect("synced");
            std::fs::remove_file(&path).expect("deleted");
            assert_eq!(HostFile::new(file.into(), &volume).closes_quickly(), quick, "{bytes} bytes");
        }
    }
}
