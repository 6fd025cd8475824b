//! How a history comes about.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;

use super::event::{Event, Moment, What};

/// Writes down what clients see while they see it, on one clock. Clones write into the same history.
#[derive(Debug, Clone)]
pub struct Recorder {
    began: Instant,
    events: Arc<Mutex<Vec<Event>>>,
}

// Programs may rely on the public types being unwind safe, which parking_lot's locks are not.
impl std::panic::UnwindSafe for Recorder {}
impl std::panic::RefUnwindSafe for Recorder {}

impl Recorder {
    /// An empty history; its time begins now.
    pub fn begin() -> Recorder {
        Recorder { began: Instant::now(), events: Arc::default() }
    }

    /// This moment.
    pub fn now(&self) -> Moment {
        self.at(Instant::now())
    }

    /// A moment on the clock of the history.
    pub fn at(&self, instant: Instant) -> Moment {
        Moment::after(instant.saturating_duration_since(self.began))
    }

    /// Something happened to a client on a file.
    pub fn client(&self, client: u64, file: u64, what: What) {
        self.events.lock().push(Event { client, file, what });
    }

    /// Everything so far, which is not kept here any longer: a history can fill much of the memory.
    pub fn take(&self) -> Vec<Event> {
        std::mem::take(&mut *self.events.lock())
    }
}
