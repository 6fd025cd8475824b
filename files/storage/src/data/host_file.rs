//! An open file of the host, whose close does not hold up the node.
//!
//! close(2) can take long. It frees the blocks of a deleted file, starts to write back a file that was overwritten, and waits for a cluster file system.
//! If a task of the runtime drops the last reference, one of the volume's threads closes the file.

use std::fs::File;
use std::ops::Deref;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;

use crate::error::Error;
use crate::handle::Handle;
use crate::metadata::identity;
use crate::metadata::stat::STAT_BLOCK_BYTES;
use crate::mount;
use crate::threads::inline::InlineCall;
use crate::volume::Volume;

/// A local file system frees or submits this much in well under a millisecond.
const QUICK_BYTES_MAX: u64 = 1 << 20;

/// The descriptor of a file, folder or stream that a client has open.
#[derive(Debug)]
pub(crate) struct HostFile {
    /// None only while it is dropped.
    file: Option<File>,
    volume: Volume,
}

impl HostFile {
    pub(crate) fn new(fd: OwnedFd, volume: &Volume) -> HostFile {
        HostFile { file: Some(File::from(fd)), volume: volume.clone() }
    }

    pub(crate) fn closes_quickly(&self) -> bool {
        self.volume.answers_at_once()
            && identity::facts(self).is_ok_and(|facts| facts.stx_blocks <= QUICK_BYTES_MAX / STAT_BLOCK_BYTES)
    }
}

/// The descriptor of a handle, for other handles of the same file.
#[doc(hidden)]
#[derive(Debug)]
pub struct SharedFile {
    file: Arc<HostFile>,
    writable: bool,
}

impl Handle {
    /// Its descriptor. No handle that shares it may write, because a failed write is reported to a descriptor only once.
    #[doc(hidden)]
    pub fn shared_file(&self) -> SharedFile {
        SharedFile { file: Arc::clone(&self.file), writable: self.writable }
    }

    /// Closes its own descriptor and uses this one, if that still works and is of the same inode.
    #[doc(hidden)]
    pub fn adopt(&mut self, shared: &SharedFile) -> bool {
        let inode =
            |file: &HostFile| identity::facts(file).ok().map(|facts| (facts.stx_dev_major, facts.stx_dev_minor, facts.stx_ino));
        let is_same = shared.writable == self.writable && inode(&shared.file).is_some_and(|known| Some(known) == inode(&self.file));
        if is_same {
            self.file = Arc::clone(&shared.file);
        }
        is_same
    }
}

impl Deref for HostFile {
    type Target = File;

    fn deref(&self) -> &File {
        self.file.as_ref().expect("only drop takes the file")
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
        let (file, volume) = (self.file.take(), self.volume.id());
        // No client gets the error of this close. A CLOSE has asked for that error before.
        let close = move || match file.map(mount::close) {
            None | Some(Ok(()) | Err(Error::NotFound)) => {}
            Some(Err(error)) => {
                tracing::error!(target: "smb_files::host_file", %volume, %error, "closing a file has failed; data written to it may be lost");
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
