//! Reads an open file, from what the node has read ahead or from its mount.

use std::fs::File;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rustix::io::Errno;

use crate::base::error::{Error, Result};
use crate::base::sys::{self, Advice, fadvise};
use crate::handle::Handle;
use crate::mount::Cache;
use crate::volume::cache::read_ahead::Window;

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
        self.stream_or_file().stop_read_ahead()?;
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
