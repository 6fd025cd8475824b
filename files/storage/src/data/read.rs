//! Reading an open file, past what this node's mount has cached if another node may have changed that.

use std::fs::File;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rustix::io::Errno;

use super::host_file::HostFile;
use crate::cache::Item;
use crate::cache::read_ahead::Window;
use crate::error::{Error, Result};
use crate::handle::Handle;
use crate::metadata::stat::Kind;
use crate::mount::{self, Cache};
use crate::mutation::Mutation;
use crate::names::folder_lock::REMOTE_WAIT_MAX;
use crate::sys::{self, Advice, Statx, fadvise};
use crate::threads::in_process_lock::InProcessGuard;

/// The node asks for a file's promise from this read or write of a handle on. A small file is closed before, and would not repay the request.
const PROMISE_FROM_USE: u64 = 3;
/// The kernel's default for read-ahead. It fetches no more than this for one advice.
const PIECE_BYTES: usize = 128 << 10;

impl Handle {
    /// Reads from `offset` until the buffer is full or the stream ends, and says how many bytes that were.
    ///
    /// # Errors
    /// [`Error::IsDirectory`]; [`Error::InvalidParameter`] for an offset that the host can not address.
    pub fn read_at(&self, buffer: &mut [u8], offset: u64) -> Result<usize> {
        let mut read = Vec::new();
        let count = self.read_into(&mut read, buffer.len(), offset)?;
        buffer.iter_mut().zip(read).for_each(|(place, byte)| *place = byte);
        Ok(count)
    }

    /// Appends what is read from `offset` on to a buffer, until that is so many bytes or the stream ends, and says how many they were.
    ///
    /// # Errors
    /// As for [`read_at`](Handle::read_at).
    pub fn read_into(&self, buffer: &mut Vec<u8>, bytes: usize, offset: u64) -> Result<usize> {
        let item = self.cached_data();
        let _turn = self.refreshed(item.as_deref())?;
        let follows = self.read_until.swap(offset.saturating_add(bytes as u64), Ordering::Relaxed) == offset && offset > 0;
        let Some((item, mut window)) = item.filter(|_| follows).and_then(|item| Some((item, Window::for_read(offset, bytes)?)))
        else {
            return self.fetch(buffer, bytes, offset);
        };
        let read = || self.fetch(&mut window.bytes, window.length, offset).map(|_| Arc::new(window));
        // The error may be about bytes that the client has not asked for.
        let Ok(window) = item.fill(read, |facts, window| facts.windows.add(Arc::clone(window))) else {
            return self.fetch(buffer, bytes, offset);
        };
        let data = window.read(offset, bytes).unwrap_or_default();
        buffer.extend_from_slice(data);
        Ok(data.len())
    }

    /// Reads from the mount. The caller has a turn, and no request of the kernel to the storage outlasts the call.
    fn fetch(&self, buffer: &mut Vec<u8>, bytes: usize, offset: u64) -> Result<usize> {
        let file = self.data()?;
        if self.volume.mount().caches().data == Cache::Coherent {
            return append_from(file, buffer, bytes, offset, None);
        }
        self.file_with_data().stop_read_ahead()?;
        // Without advice the kernel would ask the storage for one piece after the other.
        let pieces = (offset..offset.saturating_add(bytes as u64)).step_by(PIECE_BYTES).skip(1);
        let length_at = |piece: u64| NonZeroU64::new((bytes as u64 - (piece - offset)).min(PIECE_BYTES as u64));
        pieces.clone().for_each(|piece| fadvise(file, piece, length_at(piece), Advice::WillNeed).unwrap_or_default());
        append_from(file, buffer, bytes, offset, self.cached_size()).inspect_err(|_| {
            // The client gets the first error. These reads only wait for the other pieces.
            for piece in pieces {
                sys::read_at(file, &mut [0], piece).ok();
            }
        })
    }

    /// The size of the file, if the node caches the file and has checked its pages.
    fn cached_size(&self) -> Option<u64> {
        if self.stream.is_some() {
            return None;
        }
        self.volume.cached(self.id, self.kind)?.size_of_pages()
    }

    /// Appends bytes that the node has read ahead to a buffer, without a call to the file system. None if the node does not have them.
    pub fn read_from_memory(&self, buffer: &mut Vec<u8>, bytes: usize, offset: u64) -> Option<usize> {
        let window = self.cached_data()?.facts().windows.find(offset, bytes)?;
        let data = window.read(offset, bytes)?;
        self.read_until.store(offset.saturating_add(bytes as u64), Ordering::Relaxed);
        buffer.extend_from_slice(data);
        Some(data.len())
    }

    /// The item under which the data is cached. A named stream has none.
    pub(crate) fn cached_data(&self) -> Option<Arc<Item>> {
        if self.stream.is_some() || self.kind != Kind::File {
            return None;
        }
        if self.uses.fetch_add(1, Ordering::Relaxed) >= PROMISE_FROM_USE {
            self.volume.want_cached(self.id, self.kind);
        }
        self.volume.cached(self.id, self.kind)
    }

    /// The deepest cache that the mount has of the data.
    pub(crate) fn mount_cache(&self) -> Cache {
        if Mutation::TrustsDaemon.is_on() { Cache::Kernel } else { self.volume.mount().caches().data }
    }

    /// The attributes of one of this handle's descriptors, with all changes that other nodes have published.
    pub(crate) fn refresh(&self, file: &File) -> Result<Statx> {
        let item = std::ptr::eq(file, &raw const **self.file).then(|| self.volume.cached(self.id, self.kind)).flatten();
        self.volume.refresh(file, item.as_deref(), self.mount_cache(), &self.late_errors)
    }

    /// Makes sure that the mount has no old data. Under a promise that takes one refresh, and reads then run side by side.
    pub(crate) fn refreshed(&self, item: Option<&Item>) -> Result<Option<InProcessGuard>> {
        if item.is_some_and(|item| item.facts().has_new_pages) {
            return Ok(Some(self.volume.in_process_locks().share(self.id, REMOTE_WAIT_MAX)));
        }
        let turn = self.without_old_pages(item)?;
        if turn.is_some() && item.is_none() {
            let facts = self.volume.refresh(self.data()?, None, self.mount_cache(), &self.late_errors)?;
            self.note_fresh_pages(&facts);
        }
        Ok(turn)
    }

    pub(crate) fn note_fresh_pages(&self, facts: &Statx) {
        if self.stream.is_none() {
            self.volume.note_fresh_pages(self.id, facts);
        }
    }

    /// Drops the kernel's pages of the data if they can be old. No other thread of this node reads new ones in until the result is dropped.
    pub(crate) fn without_old_pages(&self, item: Option<&Item>) -> Result<Option<InProcessGuard>> {
        if self.volume.mount().caches().data == Cache::Coherent {
            return Ok(None);
        }
        let (file, turn) = (self.data()?, self.volume.in_process_locks().wait(self.id, REMOTE_WAIT_MAX));
        let Some(item) = item else {
            let present = || self.volume.refresh(file, None, self.mount_cache(), &self.late_errors).ok();
            if self.stream.is_some() || !self.volume.items().settled.has(self.id, present) {
                self.drop_pages()?;
            }
            return Ok(Some(turn));
        };
        if !item.facts().has_new_pages {
            self.renew_pages(item)?;
        }
        Ok(Some(turn))
    }

    /// Like [`renew_pages`](Handle::renew_pages), and waits for the file's other reads and writes first.
    pub(crate) fn wait_and_renew_pages(&self, item: &Item) -> Result<Statx> {
        let _turn = self.volume.in_process_locks().wait(self.id, REMOTE_WAIT_MAX);
        self.renew_pages(item)
    }

    /// Refreshes a cached file, and drops the kernel's pages unless they are of its present version.
    fn renew_pages(&self, item: &Item) -> Result<Statx> {
        let facts = self.volume.refresh(&self.file, Some(item), self.mount_cache(), &self.late_errors)?;
        if !item.has_pages_of(&facts) && !self.volume.items().settled.has(self.id, || Some(facts)) {
            self.drop_pages()?;
        }
        self.note_fresh_pages(&facts);
        item.note_pages(Some(&facts));
        item.facts().has_new_pages = true;
        Ok(facts)
    }

    fn drop_pages(&self) -> Result<()> {
        let file = self.file_with_data();
        file.stop_read_ahead()?;
        if Mutation::KeepsCachedPages.is_on() { Ok(()) } else { mount::drop_pages_without_read_ahead(file) }
    }

    fn file_with_data(&self) -> &HostFile {
        self.stream.as_ref().map_or(&self.file, |stream| &stream.file)
    }
}

/// Appends so many bytes of a file to a buffer, or fewer if the file ends. Returns their number.
///
/// A short read can mean the end of the file or an error, so the node reads again. It skips that
/// read at `known_size`, which is the end.
fn append_from(file: &File, buffer: &mut Vec<u8>, bytes: usize, offset: u64, known_size: Option<u64>) -> Result<usize> {
    buffer.reserve_exact(bytes);
    let begins = buffer.len();
    while buffer.len() < begins + bytes {
        let at = offset.checked_add((buffer.len() - begins) as u64).ok_or(Error::InvalidParameter)?;
        match sys::read_more(file, buffer, at) {
            Ok(0) => break,
            Ok(count) if at.checked_add(count as u64).is_some_and(|end| Some(end) == known_size) => break,
            Ok(_) | Err(Errno::INTR) => {}
            Err(errno) => return Err(errno.into()),
        }
    }
    // There may have been a little more room.
    buffer.truncate(begins + bytes);
    Ok(buffer.len() - begins)
}
