//! Brings the names of an open file to the disk.

use std::sync::atomic::Ordering;

use super::named::ChangedFolders;
use crate::base::error::{Error, Result};
use crate::handle::Handle;
use crate::mount::folder::sync_folder;

impl Handle {
    /// Returns once the data, the attributes and every name on the way to the file are on the disk. The sync of a file does not cover its name (fsync(2)).
    pub fn flush_with_names(&self) -> Result<()> {
        self.flush_stream()?;
        self.sync_all(&self.file)?;
        match self.locate() {
            // The root has no folder. For a file that is not found, the folders in which it was last are synced.
            Ok(_) | Err(Error::NotFound | Error::AccessDenied) => {}
            Err(error) => return Err(error),
        }
        if let Some((_, above)) = self.location().names.split_last() {
            match self.volume.walk(above, false, |folder| sync_folder(folder)) {
                Ok(_) | Err(Error::PathNotFound) => {}
                Err(error) => return Err(error),
            }
        }
        self.new_name.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Returns once a new file and its name are on the disk. Unlike [`flush_with_names`](Handle::flush_with_names) it leaves the folders above alone.
    pub fn flush_new(&self) -> Result<()> {
        if self.stream.is_some() {
            return self.flush_with_names();
        }
        self.sync_all(&self.file)?;
        // The node has just made the name itself, so its cache has the folder that needs the sync.
        match self.locate_as_cached() {
            Ok((folder, _)) => ChangedFolders::of(&[&folder]).sync(),
            // Another client has already renamed or deleted it, and has synced that if it had to.
            Err(Error::NotFound) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// True if the file was made or renamed through this handle, and its name has not been synced since.
    pub fn has_new_name(&self) -> bool {
        self.new_name.load(Ordering::Relaxed)
    }
}
