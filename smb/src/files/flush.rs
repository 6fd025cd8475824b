//! Bringing a file to the disk.

use std::os::fd::AsFd;
use std::sync::atomic::Ordering;

use rustix::fs::fsync;
use rustix::io::Errno;

use super::error::{Error, Result};
use super::handle::Handle;

impl Handle {
    /// Returns once the data is on the disk, as far as the host can tell.
    pub fn flush(&self) -> Result<()> {
        Ok(self.stream.as_ref().map_or(&self.file, |stream| &stream.file).sync_data()?)
    }

    /// Returns once the data, the attributes and every name on the way to the file are on the disk. The sync of a file does not cover its name (fsync(2)).
    pub fn flush_with_names(&self) -> Result<()> {
        if let Some(stream) = &self.stream {
            stream.file.sync_all()?;
            self.volume.stream_directory(self.id)?.map_or(Ok(()), sync_folder)?;
            sync_folder(self.volume.streams())?;
        }
        self.file.sync_all()?;
        // If the file is not found, the folders in which it was last are synced.
        self.locate().ok();
        if let Some((_, above)) = self.place().names.split_last() {
            match self.volume.walk(above, false, |folder| sync_folder(folder)) {
                Ok(_) | Err(Error::PathNotFound) => {}
                Err(error) => return Err(error),
            }
        }
        self.new_name.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// True if the file was made or renamed through this handle, and its name has not been synced since.
    pub fn has_new_name(&self) -> bool {
        self.new_name.load(Ordering::Relaxed)
    }
}

/// A file system that cannot sync folders has nothing of them to sync on this machine.
pub(super) fn sync_folder(folder: impl AsFd) -> Result<()> {
    match fsync(folder) {
        Ok(()) | Err(Errno::INVAL | Errno::OPNOTSUPP | Errno::NOSYS) => Ok(()),
        Err(errno) => Err(errno.into()),
    }
}
