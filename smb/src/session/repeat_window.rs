//! The time after a tree connect in which a client may still repeat requests of its lost session.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Linux pauses for up to 2 s between two tries of a request.
const REPEATED_WITHIN: Duration = Duration::from_secs(5);
/// Repeats may have queued behind a request that has taken longer than this.
const SLOW: Duration = Duration::from_secs(1);

/// The moment until which a request may be a repeat.
#[derive(Debug)]
pub(crate) struct RepeatWindow(Mutex<Instant>);

impl RepeatWindow {
    pub(super) fn new() -> RepeatWindow {
        RepeatWindow(Mutex::new(Instant::now() + REPEATED_WITHIN))
    }

    pub(crate) fn contains(&self, moment: Instant) -> bool {
        moment < *self.0.lock()
    }

    /// Starts the time again after a request in it that was slow, or that `comes_again`.
    pub(crate) fn extend_after(&self, begun: Instant, comes_again: bool) {
        if (comes_again || begun.elapsed() > SLOW) && self.contains(begun) {
            *self.0.lock() = Instant::now() + REPEATED_WITHIN;
        }
    }
}
