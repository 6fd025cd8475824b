//! Reading an open file, past what this node's mount has cached if another node may have changed that.

use std::fs::File;
use std::os::unix::fs::FileExt;

use rustix::buffer::spare_capacity;
use rustix::fs::Statx;
use rustix::io::{Errno, pread};

use super::error::{Error, Result};
use super::handle::Handle;
use super::lock::REMOTE_WAIT_MAX;
use super::mount::{self, Cache};
use super::mutation::Mutation;
use super::turns::Turn;

impl Handle {
    /// Reads from `offset` until the buffer is full or the stream ends, and says how many bytes that were.
    ///
    /// # Errors
    /// [`Error::IsDirectory`]; [`Error::InvalidParameter`] for an offset that the host can not address.
    pub fn read_at(&self, buffer: &mut [u8], offset: u64) -> Result<usize> {
        let (file, _turn) = (self.data()?, self.refreshed()?);
        let mut done = 0;
        while let Some(rest) = buffer.get_mut(done..).filter(|rest| !rest.is_empty()) {
            let at = offset.checked_add(done as u64).ok_or(Error::InvalidParameter)?;
            match file.read_at(rest, at) {
                Ok(0) => break,
                Ok(count) => done += count,
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(done)
    }

    /// Appends what is read from `offset` on to a buffer, until that is so many bytes or the stream ends, and says how many they were.
    ///
    /// # Errors
    /// As for [`read_at`](Handle::read_at).
    pub fn read_into(&self, buffer: &mut Vec<u8>, bytes: usize, offset: u64) -> Result<usize> {
        let (file, _turn) = (self.data()?, self.refreshed()?);
        buffer.reserve_exact(bytes);
        let begins = buffer.len();
        while buffer.len() < begins + bytes {
            let at = offset.checked_add((buffer.len() - begins) as u64).ok_or(Error::InvalidParameter)?;
            match pread(file, spare_capacity(buffer), at) {
                Ok(0) => break,
                Ok(_) | Err(Errno::INTR) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
        // There may have been a little more room.
        buffer.truncate(begins + bytes);
        Ok(buffer.len() - begins)
    }

    /// The attributes of one of this handle's descriptors, with all changes that other nodes have published.
    pub(super) fn refresh(&self, file: &File) -> Result<Statx> {
        let mount = self.volume.mount();
        let cache = if Mutation::TrustsDaemon.is_on() { Cache::Kernel } else { mount.caches().data };
        mount.refresh_recording(cache, file, &self.late_errors)
    }

    /// Drops all that the mount has cached of the data, unless the mount is coherent.
    pub(super) fn refreshed(&self) -> Result<Option<Turn>> {
        let turn = self.without_cached_pages()?;
        if turn.is_some() {
            self.refresh(self.data()?)?;
        }
        Ok(turn)
    }

    /// Drops the kernel's pages of the data, unless the mount is coherent. No other thread of this node reads new ones in until the result is dropped.
    pub(super) fn without_cached_pages(&self) -> Result<Option<Turn>> {
        if self.volume.mount().caches().data == Cache::Coherent {
            return Ok(None);
        }
        let turn = self.volume.turns().wait(self.id, REMOTE_WAIT_MAX);
        if !Mutation::KeepsCachedPages.is_on() {
            mount::drop_pages(self.data()?)?;
        }
        Ok(Some(turn))
    }
}
