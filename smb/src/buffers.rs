//! Memory for large messages that is used again: the host clears memory that is new to a process, which takes longer than to read a message into it.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use files::budget::{Memory, cache_bytes};
use parking_lot::{Mutex, MutexGuard};

/// Smaller buffers than this come from the allocator, which has memory for them at hand. In bytes.
const LARGE: usize = 64 << 10;
/// How much is kept for later, in bytes.
const KEPT_MAX: usize = 32 << 20;
/// How much larger a buffer may be than what is wanted, in bytes. Clients read and write pieces of the same length again and again.
const LARGER_MAX: usize = 4 << 10;

/// Memory that was used for large messages, the latest last.
#[derive(Debug, Default)]
pub(crate) struct Buffers(Mutex<VecDeque<Vec<u8>>>);

impl Buffers {
    fn kept(&self) -> MutexGuard<'_, VecDeque<Vec<u8>>> {
        self.0.lock()
    }

    /// An empty buffer with room for so many bytes, and hardly any more.
    pub(crate) fn take(&self, bytes: usize) -> Vec<u8> {
        if bytes < LARGE {
            return Vec::with_capacity(bytes);
        }
        let mut kept = self.kept();
        let fits = kept.iter().rposition(|buffer| (bytes..=bytes + LARGER_MAX).contains(&buffer.capacity()));
        let buffer = fits.and_then(|at| kept.remove(at));
        drop(kept);
        buffer.unwrap_or_else(|| Vec::with_capacity(bytes))
    }

    /// Keeps a buffer for later that is not needed any more.
    pub(crate) fn give_back(&self, mut buffer: Vec<u8>) {
        if buffer.capacity() < LARGE {
            return;
        }
        buffer.clear();
        let (most, mut kept) = (usize::try_from(cache_bytes()).map_or(KEPT_MAX, |bytes| bytes.min(KEPT_MAX)), self.kept());
        kept.push_back(buffer);
        while kept.iter().map(Vec::capacity).sum::<usize>() > most {
            kept.pop_front();
        }
    }

    /// Makes a buffer that can be shared. It is given back when its last clone goes.
    pub(crate) fn share(self: &Arc<Self>, buffer: Vec<u8>) -> Bytes {
        Bytes::from_owner(Lent { buffer, home: Arc::clone(self) })
    }
}

/// Returns the same bytes. Their memory counts until their last clone is dropped.
pub(crate) fn counted(bytes: Bytes, memory: Memory) -> Bytes {
    Bytes::from_owner(Counted { bytes, _memory: memory })
}

struct Counted {
    bytes: Bytes,
    _memory: Memory,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

struct Lent {
    buffer: Vec<u8>,
    home: Arc<Buffers>,
}

impl AsRef<[u8]> for Lent {
    fn as_ref(&self) -> &[u8] {
        &self.buffer
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        self.home.give_back(std::mem::take(&mut self.buffer));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::{Buffers, KEPT_MAX, LARGE};

    #[test]
    fn large_buffers_are_used_again_and_only_so_many_are_kept() {
        let buffers = Arc::new(Buffers::default());
        let mut buffer = buffers.take(2 * LARGE);
        buffer.extend_from_slice(b"what a client wrote");
        let place = buffer.as_ptr();
        let shared = buffers.share(buffer);
        let part = shared.slice(5..);
        drop(shared);
        assert!(buffers.kept().is_empty(), "a part of it is in use");
        assert_eq!(part, &b"a client wrote"[..]);
        drop(part);
        let smaller = buffers.take(LARGE);
        assert_ne!(smaller.as_ptr(), place, "what was kept is much larger than what is wanted");
        let again = buffers.take(2 * LARGE - 100);
        assert_eq!(again.as_ptr(), place);
        assert!(again.is_empty(), "nobody sees what others wrote");
        let many: Vec<_> = (0..KEPT_MAX / LARGE + 3).map(|_| Vec::with_capacity(LARGE)).collect();
        for buffer in many {
            buffers.give_back(buffer);
        }
        assert_eq!(buffers.kept().len(), KEPT_MAX / LARGE);
    }
}
