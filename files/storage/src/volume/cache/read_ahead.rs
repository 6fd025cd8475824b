//! Reads ahead of a client that goes through a cached file in small pieces.
//!
//! The kernel's read-ahead stays off. It could bring in old pages after the node has dropped them, whereas the node can discard its own buffers.

use std::collections::VecDeque;
use std::sync::Arc;

use super::budget::Reservation;

/// A window has this many times the bytes that the client has asked for, within the two limits.
const WINDOW_FACTOR: usize = 16;
const WINDOW_BYTES: (usize, usize) = (128 << 10, 1 << 20);
/// The windows of one file. Each client that reads it has its own.
const WINDOWS_MAX: usize = 4;

/// Parts of one file.
#[derive(Debug, Default)]
pub(crate) struct Windows(VecDeque<Arc<Window>>);

#[derive(Debug)]
pub(crate) struct Window {
    offset: u64,
    pub(crate) bytes: Vec<u8>,
    /// The bytes that were asked of the file system. With fewer, the window reaches the end of the file.
    pub(crate) length: usize,
    _reserved: Reservation,
}

impl Window {
    /// An empty window for a read of this size. None if the read is large enough by itself, or if the caches are full.
    pub(crate) fn for_read(offset: u64, bytes: usize) -> Option<Window> {
        let length = bytes.saturating_mul(WINDOW_FACTOR).clamp(WINDOW_BYTES.0, WINDOW_BYTES.1);
        let reserved = (bytes <= length / 4).then(|| Reservation::for_bytes(length))??;
        Some(Window { offset, bytes: Vec::new(), length, _reserved: reserved })
    }

    /// The answer to a read, if the window has all of it.
    pub(crate) fn read(&self, offset: u64, bytes: usize) -> Option<&[u8]> {
        let rest = self.bytes.get(usize::try_from(offset.checked_sub(self.offset)?).ok()?..)?;
        rest.get(..bytes).or((self.bytes.len() < self.length).then_some(rest))
    }
}

impl Windows {
    pub(crate) fn find(&self, offset: u64, bytes: usize) -> Option<Arc<Window>> {
        self.0.iter().find(|window| window.read(offset, bytes).is_some()).cloned()
    }

    pub(crate) fn add(&mut self, window: Arc<Window>) {
        self.0.truncate(WINDOWS_MAX - 1);
        self.0.push_front(window);
    }
}

#[cfg(test)]
mod tests {
    use super::Window;

    #[test]
    fn a_window_answers_a_read_beyond_its_end_only_at_the_end_of_the_file() {
        let mut window = Window::for_read(10, 4).expect("a small read");
        window.bytes = b"abc".to_vec();
        assert_eq!([window.read(11, 4), window.read(13, 4)], [Some(&b"bc"[..]), Some(&[])]);
        assert_eq!([window.read(9, 2), window.read(14, 1)], [None, None]);
        window.length = 3;
        assert_eq!([window.read(11, 2), window.read(11, 3)], [Some(&b"bc"[..]), None]);
        assert!(Window::for_read(0, 1 << 20).is_none());
    }
}
