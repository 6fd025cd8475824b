//! Changing the data of an open file.

use std::fs::File;
use std::sync::atomic::Ordering;

use rustix::io::Errno;

use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::mutation::Mutation;
use crate::base::stat::{NOW, timespec};
use crate::base::sys::{self, Statx, Timespec, Timestamps, futimens};
use crate::handle::Handle;

/// A longer write holds the lock of its file for a noticeable time.
const SPINS_FROM_BYTES: usize = 64 << 10;

impl Handle {
    /// Writes all of it at `offset`; the stream grows as needed. Once it returns, every node reads what was written.
    ///
    /// # Errors
    /// [`Error::DiskFull`], after which a part may have been written; [`Error::AccessDenied`] if the host lets the file only be read.
    pub fn write_at(&self, bytes: &[u8], offset: u64) -> Result<()> {
        self.make_room(offset.saturating_add(bytes.len() as u64))?;
        self.change_data(|file| {
            // The kernel lets one thread write a file at a time, and the others would spin on its lock.
            let _turn = (bytes.len() > SPINS_FROM_BYTES).then(|| self.large_write.lock());
            Ok(sys::write_all_at(file, bytes, offset)?)
        })
    }

    /// Writes all of it where the stream ends, and says where that was. What others append at the same time comes before it or behind it.
    ///
    /// # Errors
    /// As for [`write_at`](Handle::write_at).
    pub fn append(&self, bytes: &[u8]) -> Result<u64> {
        self.alone(|| {
            let end = self.refresh(self.data()?)?.stx_size;
            self.write_at(bytes, end)?;
            Ok(end)
        })
    }

    /// Sets the end of the stream (MS-FSA 2.1.5.15.4). What is beyond the old one reads as zeroes.
    pub fn set_len(&self, bytes: u64) -> Result<()> {
        // NFS drops a truncation to the size that it has cached.
        let facts = self.refresh(self.data()?)?;
        if bytes > facts.stx_size {
            self.make_room(bytes)?;
        }
        self.change_data(|file| Ok(sys::set_len(file, bytes)?))?;
        let shortened = self.stream.as_ref().filter(|_| bytes < facts.stx_size);
        shortened.map_or(Ok(()), |stream| self.volume.lower_charges(&stream.file, bytes))
    }

    /// Changes the data, and sees to the time of that: a change to a stream is one to its file (MS-FSA 2.1.1.4).
    pub(crate) fn change_data<T>(&self, change: impl FnOnce(&File) -> Result<T>) -> Result<T> {
        let _not_moving = self.is_moving.try_read().filter(|is_moving| !**is_moving).ok_or(Error::Busy)?;
        self.before_change()?;
        self.require_write_access()?;
        let kept = self.keeps_written.load(Ordering::Relaxed);
        let before = if kept { Some(self.refresh(&self.file)?) } else { None };
        // NFS would write a whole cached page, with bytes that another node has changed since.
        let item = self.cached_data();
        let _turn = self.without_old_pages(item.as_deref())?;
        let is_first = !self.has_written.swap(true, Ordering::Relaxed);
        if self.stream.is_none() && (self.volume.is_unix() || is_first && self.has_setuid) {
            self.clear_setuid()?;
        }
        let changed = change(self.data()?);
        // A change that fails may have been made in part.
        let published = if Mutation::PublishesNothing.is_on() { Ok(None) } else { self.publish(item.is_some()) };
        if !Mutation::KeepsReadAhead.is_on() {
            self.volume.note_change(self.id, |facts| std::mem::take(&mut facts.windows));
        }
        if let Some(item) = &item {
            // This write's times hide what a host has written just before. Only CephFS drops those pages itself.
            let keeps_pages = self.volume.mount().is_only_ceph();
            item.note_pages(published.as_ref().ok().and_then(Option::as_ref).filter(|_| keeps_pages));
        }
        if changed.is_err() || published.is_err() {
            self.volume.forget_data(self.id);
        }
        let changed = changed?;
        if let Some(facts) = published.or_else(|error| Mutation::DropsErrorAtWrite.is_on().then_some(None).ok_or(error))? {
            self.volume.note_inode(self.id, item.as_deref(), &facts);
            item.inspect(|_| self.note_fresh_pages(&facts));
        }
        match before {
            Some(before) => set_written(&self.file, &before)?,
            None if self.stream.is_some() => {
                futimens(&self.file, &Timestamps { last_access: timespec(None), last_modification: NOW })?;
            }
            None => {}
        }
        self.note_write_access()?;
        Ok(changed)
    }

    /// Returns once other nodes can read what this handle has written. The result has the new
    /// attributes if the node caches the file.
    fn publish(&self, is_cached: bool) -> Result<Option<Statx>> {
        let (mount, file) = (self.volume.mount(), self.data()?);
        if mount.is_only_ceph() {
            // The metadata server recalls this mount's buffered writes before another mount reads.
            return is_cached.then(|| identity::facts(file)).transpose();
        }
        mount.publish(file).inspect_err(|error| {
            if mount.is_of_ceph() {
                // The close(2) in `publish` may have consumed the error of an earlier write-back. A
                // later sync would no longer report that error.
                self.late_errors.note(*error);
                self.volume.count_failed_write_back(*error);
            }
        })
    }
}

/// Gives a file the time of its last write that it had, and a new change time, if the host lets this process set times: what came before it is
/// done in any case.
pub(super) fn set_written(file: &File, before: &Statx) -> Result<()> {
    let written = Timespec { tv_sec: before.stx_mtime.tv_sec, tv_nsec: before.stx_mtime.tv_nsec.into() };
    match futimens(file, &Timestamps { last_access: timespec(None), last_modification: written }) {
        Ok(()) | Err(Errno::PERM) => Ok(()),
        Err(errno) => Err(errno.into()),
    }
}
