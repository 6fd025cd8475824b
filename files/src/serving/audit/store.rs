//! Writes a share's events to its volume, and deletes those that have expired.
//!
//! No client waits for this. The node keeps each line until a sync has succeeded, and writes it
//! again after a failure. The search shows equal lines once.

use std::collections::{BTreeSet, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use identity::unix::UnixId;
use lease::VolumeId;
use policy::Retention;
use storage::EventFile;
use tokio::time::{sleep, timeout};

use crate::base::Cost;
use crate::base::event_queue::{AuditEvent, QueuedEvent, WAITING_BYTES_MAX, now_micros};
use crate::base::event_spool::{FileNames, SpoolFile};
use crate::base::registration::Concern;
use crate::serving::{Shares, Slot};
use crate::share::Share;

/// The pause between two writes. Other nodes see an event after it.
const WRITE_PAUSE: Duration = Duration::from_millis(5);
/// The pause between two syncs, and after a failure. A power cut loses the events of this time.
const SYNC_PAUSE: Duration = Duration::from_secs(1);
/// The node finishes a file of this size. A search holds a few of them in memory.
const FILE_BYTES: usize = 4 << 20;
/// How long events wait for the names of their uids.
const NAMES_WITHIN: Duration = Duration::from_secs(1);
/// A write that takes longer gives the share a warning.
const STORED_WITHIN: Duration = Duration::from_secs(10);
/// The start of that warning, by which other nodes recognise it too.
const NOT_STORED: &str = "the node cannot store its audit log, and keeps the last events itself";
const EXPIRE_EVERY: Duration = Duration::from_secs(3600);

/// The state of this node's writing to one share.
#[derive(Default)]
struct Writer {
    file: Option<PresentFile>,
    /// The lines that may not be on the disk.
    unsynced: VecDeque<Line>,
    unsynced_bytes: usize,
    /// The number of lines at the front of `unsynced` that the present file already has.
    written: usize,
    /// The time of the first write since the last sync, and the share's write generation then.
    written_since: Option<(Instant, u64)>,
    /// A write has failed or may be lost, and may have left half a line. The next write therefore
    /// begins with a line end.
    has_failed: bool,
}

struct Line {
    micros: u64,
    text: String,
    copy: Option<Arc<SpoolFile>>,
}

#[derive(Clone, Copy)]
struct PresentFile {
    name: EventFile,
    bytes: usize,
    last: u64,
}

impl Writer {
    /// Appends the next lines, and syncs or finishes the file if that is due.
    async fn step(&mut self, share: &Share) -> storage::Result<()> {
        let Some(Line { micros: first, .. }) = self.unsynced.front() else { return Ok(()) };
        let mut file = *self.file.get_or_insert_with(|| PresentFile { name: EventFile::new(*first), bytes: 0, last: *first });
        let generation = share.write_generation();
        // A new generation means that the storage may have lost unsynced writes, so the node writes
        // those lines again.
        if self.written_since.is_some_and(|(_, before)| before != generation) {
            self.begin_again();
        }
        let (since, _) = *self.written_since.get_or_insert_with(|| (Instant::now(), generation));

        let mut lines = if self.has_failed { "\n".to_owned() } else { String::new() };
        let mut written = self.written;
        for Line { micros, text, .. } in self.unsynced.range(self.written..) {
            if file.bytes >= FILE_BYTES || !(file.name.first..=file.name.last()).contains(micros) {
                break;
            }
            lines.push_str(text);
            file.bytes += text.len();
            file.last = file.last.max(*micros);
            written += 1;
        }
        let is_full = written < self.unsynced.len();
        let syncs = is_full || since.elapsed() >= SYNC_PAUSE || self.unsynced_bytes >= WAITING_BYTES_MAX / 2;
        if lines.is_empty() && !syncs {
            return Ok(());
        }

        // An append that fails may have made the file longer all the same.
        self.file = Some(file);
        let volume = share.volume.clone();
        let append = move || volume.append_events(file.name, lines.as_bytes(), syncs);
        share.run(Cost::Long, append).await.inspect_err(|_| self.begin_again())?;
        self.written = written;
        self.has_failed = false;
        if syncs {
            self.forget(written);
        }
        if is_full {
            // The writer leaves this file even if the compression fails, because a search reads an
            // uncompressed file too.
            self.file = None;
            let volume = share.volume.clone();
            share.run(Cost::Long, move || volume.finish_events(file.name, file.last)).await?;
        }
        Ok(())
    }

    /// Forgets the oldest lines, and their local copies.
    fn forget(&mut self, count: usize) {
        for line in self.unsynced.drain(..count) {
            self.unsynced_bytes -= line.text.len();
            if let Some(copy) = line.copy {
                copy.release();
            }
        }
        self.written = 0;
        self.written_since = None;
    }

    fn begin_again(&mut self) {
        self.written = 0;
        self.written_since = None;
        self.has_failed = true;
    }
}

impl Shares {
    /// Stores the share's events, until it is dropped.
    pub(in crate::serving) async fn store_events(&self, slot: &Slot) {
        let queue = &slot.registration.events;
        if let Some(folder) = &self.audit_spool
            && let Err(error) = queue.attach(FileNames::new(folder, &slot.config())).await
        {
            tracing::warn!(folder = %folder.display(), %error, "cannot read the audit events from before the node's start; its next start tries again");
        }
        let mut writer = Writer::default();
        loop {
            if writer.unsynced.is_empty() && !queue.has_more() {
                queue.has_news.notified().await;
            }
            let share = slot.await_working().await;
            if share.volume.is_read_only() {
                // Events from before stay on the node until the share is writable again.
                drop(share);
                sleep(SYNC_PAUSE).await;
                continue;
            }
            if writer.unsynced_bytes < WAITING_BYTES_MAX {
                for QueuedEvent { event, copy } in self.completed(queue.take().await, &share.config().name).await {
                    let text = event.line();
                    writer.unsynced_bytes += text.len();
                    writer.unsynced.push_back(Line { micros: event.micros, text, copy });
                }
            }
            let failure = {
                let mut step = pin!(writer.step(&share));
                if let Ok(done) = timeout(STORED_WITHIN, &mut step).await {
                    done.err()
                } else {
                    share.warn(Concern::Audit, Some(format!("{NOT_STORED}: the storage does not answer")));
                    step.await.err()
                }
            };
            share.warn(Concern::Audit, failure.map(|error| format!("{NOT_STORED}: {error}")));
            drop(share);
            sleep(if failure.is_some() { SYNC_PAUSE } else { WRITE_PAUSE }).await;
            if writer.written == writer.unsynced.len() && !queue.has_more() {
                timeout(SYNC_PAUSE / 4, queue.has_news.notified()).await.ok();
            }
        }
    }

    /// The nodes that have events for this volume which they cannot store.
    pub(super) fn nodes_with_unstored_events(&self, volume: VolumeId) -> BTreeSet<String> {
        let mut nodes = BTreeSet::new();
        let members = self.members().unwrap_or_default();
        for slot in self.iter().filter(|slot| slot.config().volume == volume) {
            if slot.registration.warnings.lock().contains_key(&Concern::Audit) {
                nodes.extend(self.running.get().map(|running| running.node.clone()));
            }
            for member in members.iter() {
                let mut problems = member.share(slot.config().share).into_iter().flat_map(|status| &status.problems);
                if problems.any(|problem| problem.starts_with(NOT_STORED)) {
                    nodes.insert(member.name.clone());
                }
            }
        }
        nodes
    }

    /// Adds the node, the share, and the name of each uid to the events. The node looks the names
    /// up now, because a uid may belong to another user by the time of a search.
    async fn completed(&self, mut events: Vec<QueuedEvent>, share: &str) -> Vec<QueuedEvent> {
        let Some(running) = self.running.get() else { return events };
        let uid_of = |event: &AuditEvent<String>| event.user.strip_prefix("uid ")?.parse().ok();
        let uids: BTreeSet<u32> = events.iter().filter_map(|queued| uid_of(&queued.event)).collect();
        let sids = uids.into_iter().map(|uid| UnixId::User(uid).sid()).collect();
        let names = timeout(NAMES_WITHIN, running.ids.names_of(sids)).await.unwrap_or_default();
        for QueuedEvent { event, .. } in &mut events {
            if let Some(name) = uid_of(event).and_then(|uid| names.get(&UnixId::User(uid).sid())) {
                event.user = format!("{name} ({})", event.user);
            }
            event.node.clone_from(&running.node);
            share.clone_into(&mut event.share);
        }
        events
    }

    /// The time before which a volume's events have expired, in microseconds since 1970. Of several
    /// shares on the volume, the one that keeps events longest decides.
    pub(super) fn events_expired_before(&self, volume: VolumeId) -> u64 {
        let age = Retention::longest(self.settings.on_volume(volume, |_| true).iter().filter_map(|share| share.audit_keep));
        age.map_or(0, |age| now_micros().saturating_sub(age.as_secs().saturating_mul(1_000_000)))
    }

    /// Deletes the expired events of a volume, until it is dropped.
    pub(in crate::serving) async fn expire_events_regularly(&self, slot: &Slot) {
        loop {
            sleep(EXPIRE_EVERY).await;
            let share = slot.await_working().await;
            let config = share.config();
            let before = self.events_expired_before(config.volume);
            let mut failure = None;
            if before > 0 && config.inside.is_none() && !share.volume.is_read_only() && self.is_first_to_serve(config.share) {
                let volume = share.volume.clone();
                failure = share.run(Cost::Long, move || volume.expire_events(before)).await.err();
            }
            share.warn(Concern::AuditExpiry, failure.map(|error| format!("old events stay in its audit log: {error}")));
        }
    }
}
