//! What has happened lately, for operators: the last so many events in memory, and a stream of what comes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use tokio::sync::broadcast;

pub use crate::proto::v1::EventKind;

/// Events that are remembered, and that may wait for one who watches.
const EVENTS_MAX: usize = 200;

/// Something that happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// When, by this machine's clock.
    pub at: SystemTime,
    /// What it is about.
    pub kind: EventKind,
    /// What happened, as a sentence without a full stop.
    pub text: Arc<str>,
}

impl Event {
    /// Milliseconds since 1970.
    pub fn unix_millis(&self) -> u64 {
        let since = self.at.duration_since(UNIX_EPOCH).unwrap_or_default();
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    }
}

/// What has happened lately. Clones share it.
#[derive(Debug, Clone)]
pub struct Events {
    past: Arc<Mutex<VecDeque<Event>>>,
    coming: broadcast::Sender<Event>,
}

// Programs may rely on the public types being unwind safe, which parking_lot's locks are not.
impl std::panic::UnwindSafe for Events {}
impl std::panic::RefUnwindSafe for Events {}

impl Default for Events {
    fn default() -> Events {
        Events { past: Arc::default(), coming: broadcast::Sender::new(EVENTS_MAX) }
    }
}

impl Events {
    /// It happened now.
    pub fn tell(&self, kind: EventKind, text: impl Into<Arc<str>>) {
        let event = Event { at: SystemTime::now(), kind, text: text.into() };
        let mut past = self.past.lock();
        if past.len() == EVENTS_MAX {
            past.pop_front();
        }
        past.push_back(event.clone());
        // Still locked, so that who watches gets each event once. Nobody may be watching.
        let _watched = self.coming.send(event);
    }

    /// What has happened, oldest first, and what will.
    pub fn watch(&self) -> (Vec<Event>, broadcast::Receiver<Event>) {
        let past = self.past.lock();
        (past.iter().cloned().collect(), self.coming.subscribe())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_events_are_kept_and_each_is_seen_once() {
        let events = Events::default();
        events.tell(EventKind::Leader, "n1 leads");
        let (past, mut coming) = events.watch();
        assert_eq!(past.iter().map(|event| &*event.text).collect::<Vec<_>>(), ["n1 leads"]);
        (0..EVENTS_MAX).for_each(|number| events.tell(EventKind::Break, format!("break {number}")));
        assert_eq!(coming.try_recv().expect("it was told").text, "break 0".into());
        let (past, _) = events.watch();
        assert_eq!((past.len(), &*past[0].text), (EVENTS_MAX, "break 0"), "the oldest is gone");
    }
}
