//! Brings an open file to the disk. The floor above [syncs its
//! names](crate::Handle::flush_with_names).

use std::fs::File;
use std::sync::atomic::Ordering;

use rustix::io::Errno;

use super::Handle;
use crate::base::error::{Error, Result};
use crate::base::mutation::Mutation;
use crate::base::stat::Kind;
use crate::base::sys;
use crate::mount;
use crate::mount::folder::sync_folder;
use crate::mount::late_errors::SyncMark;

impl Handle {
    /// Returns once the data is on the disk, as far as the host can tell.
    pub fn flush(&self) -> Result<()> {
        let file = self.stream_or_file();
        let sync = || self.check_write_back(file, sys::sync_data(file));
        self.late_errors.sync_data(sync).inspect_err(|error| self.note_failed_write_back(*error))
    }

    /// Returns once the data and the attributes are on the disk.
    pub fn flush_with_attributes(&self) -> Result<()> {
        if let Some(stream) = &self.stream {
            self.sync_all(&stream.file)?;
        }
        if self.file_kind() == Kind::Directory { sync_folder(&self.file) } else { self.sync_all(&self.file) }
    }

    pub(crate) fn sync_all(&self, file: &File) -> Result<()> {
        self.late_errors
            .sync(|| self.check_write_back(file, sys::sync_all(file)))
            .inspect_err(|error| self.note_failed_write_back(*error))
    }

    /// Clears the error that an eviction has left on this file, so that it does not hit this
    /// handle's first write or sync. Call this before each change; it syncs only once.
    ///
    /// The error stays if the open `has_unsynced_changes`, because it may concern those changes.
    /// Any other descriptor that was open at the eviction still gets the error.
    pub fn clear_error_of_eviction(&self, has_unsynced_changes: bool) {
        // Concurrent changes wait here. Otherwise this sync could clear their errors.
        self.late_errors.is_error_of_eviction_cleared.get_or_init(|| {
            if !has_unsynced_changes && !self.has_written() {
                // `late_errors` records any other error, and the handle's next sync reports it.
                let _recorded = self.late_errors.sync(|| self.sync_ignoring_eviction());
            }
        });
    }

    fn sync_ignoring_eviction(&self) -> Result<()> {
        let file = self.stream_or_file();
        let Err(failure) = sys::sync_data(file) else { return Ok(()) };
        let is_of_eviction = matches!(Errno::from_io_error(&failure), Some(Errno::IO | Errno::SHUTDOWN));
        let error = Error::from(failure);
        // This changes the write verifier, so NFS clients send their uncommitted writes again.
        self.note_failed_write_back(error);
        if !is_of_eviction {
            return Err(error);
        }
        tracing::warn!(path = %self.table_path(), %error, "the mount has discarded earlier unflushed writes to this file");
        Ok(())
    }

    fn note_failed_write_back(&self, error: Error) {
        self.volume.count_failed_write_back(error);
        self.volume.forget_data(self.id);
    }

    /// Adds the errors that a sync leaves out. `ceph-fuse` reports the failure of an earlier
    /// write-back, as at an eviction, only to close(2).
    fn check_write_back(&self, file: &File, synced: std::io::Result<()>) -> Result<()> {
        synced?;
        if self.volume.mount().is_of_ceph() { mount::close(file.try_clone()?) } else { Ok(()) }
    }

    /// The present point in the history of this handle's syncs.
    pub fn sync_mark(&self) -> SyncMark {
        self.late_errors.mark()
    }

    /// Fails if any sync of this handle has failed since the mark. Data that was written in between may be lost, even if a later sync succeeds.
    pub fn check_syncs_since(&self, mark: SyncMark) -> Result<()> {
        self.late_errors.none_since(mark)
    }

    /// True if the data was changed through this handle.
    pub fn has_written(&self) -> bool {
        self.has_written.load(Ordering::Relaxed)
    }

    /// True if the file system may still have an error to report at the close.
    pub fn may_fail_at_close(&self) -> bool {
        self.has_written() && self.volume.mount().is_remote()
    }

    /// True if dropping the handle takes no noticeable time.
    pub fn closes_quickly(&self) -> bool {
        self.file.closes_quickly() && self.stream.as_ref().is_none_or(|stream| stream.file.closes_quickly())
    }

    /// Returns the error that close(2) would report now.
    pub fn check_close(&self) -> Result<()> {
        let file = self.data()?.try_clone()?;
        let close = || match mount::close(file) {
            Err(error) if self.volume.means_deleted(error) => Ok(()),
            _ if Mutation::DropsErrorAtClose.is_on() => Ok(()),
            closed => closed,
        };
        // The close consumes the error as a sync does, so it is recorded like one.
        self.late_errors.sync(close).inspect_err(|error| self.note_failed_write_back(*error))
    }

    /// Returns once this named stream and its name are on the disk. Its file is not synced.
    pub fn flush_stream(&self) -> Result<()> {
        let Some(stream) = &self.stream else { return Ok(()) };
        self.sync_all(&stream.file)?;
        self.volume.stream_directory(self.id)?.map_or(Ok(()), sync_folder)?;
        sync_folder(self.volume.streams())
    }
}
