//! An open file of the host, whose close does not hold up the node.
//!
//! close(2) can take long. It frees the blocks of a deleted file, starts to write back a file that was overwritten, and waits for a cluster file system.
//! A task of the runtime usually drops the last reference, and Raft runs on the same threads.

use std::fs::File;
use std::ops::Deref;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use tokio::runtime::{Handle, RuntimeFlavor};

use super::error::Error;
use super::stat::STAT_BLOCK_BYTES;
use super::volume::Volume;
use super::{identity, mount};

/// A local file system frees or submits this much in well under a millisecond.
const QUICK_BYTES_MAX: u64 = 1 << 20;

/// The descriptor of a file, folder or stream that a client has open.
#[derive(Debug)]
pub(super) struct HostFile {
    /// None only while it is dropped.
    file: Option<File>,
    volume: Volume,
}

impl HostFile {
    pub(super) fn new(fd: OwnedFd, volume: &Volume) -> HostFile {
        HostFile { file: Some(File::from(fd)), volume: volume.clone() }
    }

    /// No client waits for this close, so only the log can get its error. A CLOSE has asked for that error before.
    fn close(&mut self) {
        match self.file.take().map(mount::close) {
            None | Some(Ok(()) | Err(Error::NotFound)) => {}
            Some(Err(error)) => {
                tracing::error!(volume = %self.volume.id(), %error, "closing a file has failed; data written to it may be lost");
            }
        }
    }

    fn closes_quickly(&self) -> bool {
        self.volume.answers_at_once()
            && identity::facts(self).is_ok_and(|facts| facts.stx_blocks <= QUICK_BYTES_MAX / STAT_BLOCK_BYTES)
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
    /// The caller still waits for the close, so a client that has deleted a file can use the space. Another thread takes over the runtime's other tasks.
    fn drop(&mut self) {
        let can_hand_over = Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
        if can_hand_over && !self.closes_quickly() {
            tokio::task::block_in_place(|| self.close());
        } else {
            self.close();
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
