//! The events of a share's audit log on their way to the storage, and their stored form
//! (docs/stored-data.md).

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use tokio::sync::Notify;

/// The events that wait for storage which hangs or is full take at most this memory.
pub(crate) const WAITING_BYTES_MAX: usize = 4 << 20;
/// A client without any right can be refused all day, and must not fill the share by that. So the
/// queue takes this many failed requests at once, and then one in each period.
const FAILURES_AT_ONCE: u32 = 1000;
const FAILURE_PERIOD: Duration = Duration::from_millis(100);
/// The queue reports its dropped events once in this time.
const GAPS_EVERY: Duration = Duration::from_secs(1);

/// The action of an event that stands for dropped ones.
pub(crate) const GAP: &str = "gap";

/// One event, with text of type `T`. Paths begin at the root of the volume.
#[derive(Debug, Clone, Default)]
pub(crate) struct AuditEvent<T> {
    /// Microseconds since 1970.
    pub(crate) micros: u64,
    pub(crate) action: T,
    pub(crate) result: T,
    pub(crate) user: T,
    pub(crate) address: T,
    pub(crate) node: T,
    pub(crate) share: T,
    pub(crate) path: T,
    pub(crate) to: T,
}

impl AuditEvent<String> {
    fn fields(&self) -> [&str; 8] {
        [&self.action, &self.result, &self.user, &self.address, &self.node, &self.share, &self.path, &self.to]
    }

    fn bytes(&self) -> usize {
        size_of::<Self>() + self.fields().map(str::len).iter().sum::<usize>()
    }

    /// A tab ends each field, so that a reader recognises a line which a crash has cut short.
    pub(crate) fn line(&self) -> String {
        // A control character becomes its Unicode picture, so that no name can forge a field.
        let visible = |letter: char| if letter < ' ' { char::from_u32(0x2400 + u32::from(letter)).unwrap_or(' ') } else { letter };
        let mut line = format!("{}\t", self.micros);
        for field in self.fields() {
            line.extend(field.chars().map(visible));
            line.push('\t');
        }
        line + "\n"
    }
}

impl<'a> AuditEvent<&'a str> {
    /// None for a damaged line. A later version may add fields at the end.
    pub(crate) fn parse(line: &'a str) -> Option<Self> {
        let mut start = 0;
        let mut tabs = memchr::memchr_iter(b'\t', line.as_bytes());
        let mut field = || tabs.next().map(|end| &line[std::mem::replace(&mut start, end + 1)..end]);
        Some(AuditEvent {
            micros: field()?.parse().ok()?,
            action: field()?,
            result: field()?,
            user: field()?,
            address: field()?,
            node: field()?,
            share: field()?,
            path: field()?,
            to: field()?,
        })
    }
}

/// The present time, in microseconds since 1970.
pub(crate) fn now_micros() -> u64 {
    u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros()).unwrap_or(u64::MAX)
}

/// The events of one share that this node has yet to store.
#[derive(Debug, Default)]
pub(crate) struct EventQueue {
    state: Mutex<Waiting>,
    pub(crate) has_news: Notify,
}

#[derive(Debug, Default)]
struct Waiting {
    events: Vec<AuditEvent<String>>,
    bytes: usize,
    last_micros: u64,
    /// The time at which all failures so far would have passed, one in each period.
    failures_pass: Option<Instant>,
    dropped: Dropped,
}

#[derive(Debug, Default)]
struct Dropped {
    changes: u64,
    failures: u64,
    /// The times of the first one, on both clocks.
    since: Option<(Instant, u64)>,
}

impl Waiting {
    fn admits_failure(&mut self) -> bool {
        let now = Instant::now();
        let passes = self.failures_pass.map_or(now, |passes| passes.max(now)) + FAILURE_PERIOD;
        let is_admitted = passes <= now + FAILURE_PERIOD * FAILURES_AT_ONCE;
        if is_admitted {
            self.failures_pass = Some(passes);
        }
        is_admitted
    }

    /// Equal lines count as one, so each event gets a microsecond of its own.
    fn next_micros(&mut self) -> u64 {
        let now = now_micros();
        let is_just_taken = now <= self.last_micros && self.last_micros - now < 1_000_000;
        self.last_micros = if is_just_taken { self.last_micros + 1 } else { now };
        self.last_micros
    }
}

impl EventQueue {
    /// Gives the event its time.
    pub(crate) fn push(&self, event: AuditEvent<String>) {
        let mut state = self.state.lock();
        let micros = state.next_micros();
        let has_failed = event.result != "ok";
        if state.bytes < WAITING_BYTES_MAX && (!has_failed || state.admits_failure()) {
            state.bytes += event.bytes();
            state.events.push(AuditEvent { micros, ..event });
        } else {
            *(if has_failed { &mut state.dropped.failures } else { &mut state.dropped.changes }) += 1;
            state.dropped.since.get_or_insert_with(|| (Instant::now(), micros));
        }
        drop(state);
        self.has_news.notify_one();
    }

    /// True if a later [`take`](EventQueue::take) returns something, even without a further event.
    pub(crate) fn has_more(&self) -> bool {
        let state = self.state.lock();
        !state.events.is_empty() || state.dropped.since.is_some()
    }

    /// The waiting events, and one for those that were dropped.
    pub(crate) fn take(&self) -> Vec<AuditEvent<String>> {
        let mut state = self.state.lock();
        let mut events = std::mem::take(&mut state.events);
        state.bytes = 0;
        if let Some((_, micros)) = state.dropped.since.filter(|(since, _)| since.elapsed() >= GAPS_EVERY) {
            let Dropped { changes, failures, .. } = std::mem::take(&mut state.dropped);
            // The search finds the gap's whole time from its length.
            let end = state.next_micros();
            let result = format!("{changes} {failures} {}", end.saturating_sub(micros));
            events.push(AuditEvent { micros: end, action: GAP.to_owned(), result, ..AuditEvent::default() });
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(result: &str, path: &str) -> AuditEvent<String> {
        AuditEvent { action: "delete".to_owned(), result: result.to_owned(), path: path.to_owned(), ..AuditEvent::default() }
    }

    #[test]
    fn no_name_forges_a_field_and_no_part_of_a_line_is_an_event() {
        let line = event("ok", "a\tb\n1\tdelete").line();
        assert_eq!(AuditEvent::parse(&line).unwrap().path, "a␉b␊1␉delete");
        let mut parts = (0..line.len() - 1).filter_map(|end| line.get(..end));
        assert!(parts.all(|part| AuditEvent::parse(part).is_none()));
    }

    #[test]
    fn refusals_crowd_out_no_change() {
        let queue = EventQueue::default();
        (0..50_000).for_each(|_| queue.push(event("ACCESS_DENIED", "a")));
        queue.push(event("ok", "b"));
        let events = queue.take();
        assert!(events.len() < 5000 && events.iter().any(|event| event.path == "b"));
        assert!(events.is_sorted_by(|one, next| one.micros < next.micros));
    }
}
