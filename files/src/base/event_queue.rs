//! The events of a share's audit log on their way to the storage, and their stored form
//! (docs/stored-data.md).

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::event_spool::{FileNames, Spool, SpoolFile};

/// The events that wait for storage which hangs or is full take at most this memory. Further
/// ones wait only in the spool.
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
    fn with_own_text(&self) -> AuditEvent<String> {
        AuditEvent {
            micros: self.micros,
            action: self.action.to_owned(),
            result: self.result.to_owned(),
            user: self.user.to_owned(),
            address: self.address.to_owned(),
            node: self.node.to_owned(),
            share: self.share.to_owned(),
            path: self.path.to_owned(),
            to: self.to.to_owned(),
        }
    }

    /// Returns None for a damaged line. A later version may add fields at the end.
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

/// The event for a gap that ends at this time. With the gap's length, a search can work out when it
/// began.
fn gap(end: u64, [changes, failures, length]: [u64; 3]) -> AuditEvent<String> {
    AuditEvent { micros: end, action: GAP.to_owned(), result: format!("{changes} {failures} {length}"), ..AuditEvent::default() }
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

/// An event, with the local file that has a copy of it.
#[derive(Debug)]
pub(crate) struct QueuedEvent {
    pub(crate) event: AuditEvent<String>,
    pub(crate) copy: Option<Arc<SpoolFile>>,
}

#[derive(Debug, Default)]
struct Waiting {
    events: Vec<QueuedEvent>,
    /// A server without a data folder has no spool.
    spool: Option<Spool>,
    bytes: usize,
    last_micros: u64,
    /// Each admitted failure moves this time on by [`FAILURE_PERIOD`]. The queue drops failures
    /// while the time is [`FAILURES_AT_ONCE`] periods ahead of the clock.
    failures_pass: Option<Instant>,
    dropped: Dropped,
}

#[derive(Debug, Default)]
struct Dropped {
    changes: u64,
    failures: u64,
    /// The time of the first dropped event, on the monotonic clock and in microseconds since 1970.
    since: Option<(Instant, u64)>,
    /// The local copy of a gap of one change, by which the log shows the gap after a restart too.
    copy: Option<Arc<SpoolFile>>,
}

impl Waiting {
    /// False if neither the memory nor the spool has room for the event.
    fn keep(&mut self, event: AuditEvent<String>) -> bool {
        let has_room = self.bytes < WAITING_BYTES_MAX;
        let mut copy = None;
        if let Some(spool) = &mut self.spool {
            let line = event.line();
            // The event lines up behind a backlog, so that the share gets all in their order.
            if (!has_room || spool.has_backlog()) && spool.defer(event.micros, &line) {
                return true;
            }
            if has_room {
                copy = spool.append(event.micros, &line);
            }
        }
        if has_room {
            self.bytes += event.bytes();
            self.events.push(QueuedEvent { event, copy });
        }
        has_room
    }

    fn admits_failure(&mut self) -> bool {
        let now = Instant::now();
        let passes = self.failures_pass.map_or(now, |passes| passes.max(now)) + FAILURE_PERIOD;
        let is_admitted = passes <= now + FAILURE_PERIOD * FAILURES_AT_ONCE;
        if is_admitted {
            self.failures_pass = Some(passes);
        }
        is_admitted
    }

    /// The time for a new event. The search takes two events of one node and microsecond for
    /// duplicates, so each event gets a microsecond of its own.
    fn next_micros(&mut self) -> u64 {
        let now = now_micros();
        let is_just_taken = now <= self.last_micros && self.last_micros - now < 1_000_000;
        self.last_micros = if is_just_taken { self.last_micros + 1 } else { now };
        self.last_micros
    }
}

impl EventQueue {
    /// Gives an event its time, and queues it. The queue only counts an event for which it has no
    /// room, or which is one failure too many.
    pub(crate) fn push(&self, event: AuditEvent<String>) {
        let mut state = self.state.lock();
        let micros = state.next_micros();
        let has_failed = event.result != "ok";
        let is_admitted = !has_failed || state.admits_failure();
        if !is_admitted || !state.keep(AuditEvent { micros, ..event }) {
            if has_failed {
                state.dropped.failures += 1;
            } else {
                state.dropped.changes += 1;
                if state.dropped.changes == 1 {
                    state.dropped.copy =
                        state.spool.as_mut().and_then(|spool| spool.append(micros, &gap(micros, [1, 0, 0]).line()));
                }
            }
            state.dropped.since.get_or_insert_with(|| (Instant::now(), micros));
        }
        drop(state);
        self.has_news.notify_one();
    }

    /// From now on the queue copies each event to a local file. It also queues the events in the
    /// local files from before a restart.
    pub(crate) async fn attach(&self, names: FileNames) -> std::io::Result<()> {
        self.state.lock().spool = Some(Spool::new(names.clone()));
        let leftovers = tokio::task::spawn_blocking(move || names.leftovers()).await??;
        if let Some(spool) = &mut self.state.lock().spool {
            spool.adopt(leftovers);
        }
        Ok(())
    }

    /// True if a later [`take`](EventQueue::take) returns something, even without a further event.
    pub(crate) fn has_more(&self) -> bool {
        let state = self.state.lock();
        !state.events.is_empty() || state.dropped.since.is_some() || state.spool.as_ref().is_some_and(Spool::has_backlog)
    }

    /// The events in memory, those in one file of the backlog, and one for those that were dropped.
    pub(crate) async fn take(&self) -> Vec<QueuedEvent> {
        let mut events = self.take_from_memory();
        let Some(file) = self.state.lock().spool.as_mut().and_then(Spool::next_of_backlog) else { return events };
        match file.read().await {
            Ok(text) => {
                let queued = |event: AuditEvent<&str>| QueuedEvent { event: event.with_own_text(), copy: Some(Arc::clone(&file)) };
                events.extend(text.split('\n').filter_map(AuditEvent::parse).map(queued));
                events.sort_by_key(|queued| queued.event.micros);
                file.release();
            }
            Err(error) => {
                tracing::warn!(?file, %error, "cannot read a file with audit events; the node's next start tries again");
                // The file is deleted with its last reference. This one is leaked, so that the
                // unread events stay on the disk.
                std::mem::forget(file);
            }
        }
        events
    }

    fn take_from_memory(&self) -> Vec<QueuedEvent> {
        let mut state = self.state.lock();
        let mut events = std::mem::take(&mut state.events);
        state.bytes = 0;
        if let Some((since, micros)) = state.dropped.since
            && since.elapsed() >= GAPS_EVERY
        {
            let Dropped { changes, failures, copy, .. } = std::mem::take(&mut state.dropped);
            let end = state.next_micros();
            events.push(QueuedEvent { event: gap(end, [changes, failures, end.saturating_sub(micros)]), copy });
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
        let events: Vec<_> = queue.take_from_memory().into_iter().map(|queued| queued.event).collect();
        assert!(events.len() < 5000 && events.iter().any(|event| event.path == "b"));
        assert!(events.is_sorted_by(|one, next| one.micros < next.micros));
    }
}
