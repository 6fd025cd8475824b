//! Syncs the writes of durable opens: when an open is idle, when it loses its session, and when the
//! node stops.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use lease::{SessionId, VolumeId, Writes, WrittenOpen};
use storage::SyncMark;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout, timeout_at};

use super::{TrackedOpen, Unstored};
use crate::table::calls::Calls;

const SWEEP_EVERY: Duration = Duration::from_millis(250);
/// The node syncs an open after this long without a change. Most files are closed sooner, and never
/// need that sync.
const IDLE_AFTER: Duration = Duration::from_secs(3);
/// The most syncs of idle opens at a time on one volume. Clients need the other threads.
const SYNCS_MAX: usize = 4;
const RETRY_AFTER: Duration = Duration::from_millis(200);
/// How long a node that stops waits for its syncs.
const LAST_SYNCS_WITHIN: Duration = Duration::from_secs(7);
/// How long a node that stops may take for its syncs and its reports together. The service manager
/// allows little more.
pub(crate) const STORES_WITHIN: Duration = Duration::from_secs(9);

impl TrackedOpen {
    /// True if the node has given the open up, and the table may still have it.
    fn is_dropped(&self) -> bool {
        self.closed.is_cancelled() && !self.is_closing.load(Ordering::SeqCst)
    }

    /// True if the open is idle, if its client has flushed all its changes, or if a sync has
    /// failed. A crash would erase that failure, so the table has to hear of it soon.
    fn is_due(&self) -> bool {
        let has_failed =
            matches!(self.handle.check_syncs_since(SyncMark::default()), Err(storage::Error::Io(_) | storage::Error::DiskFull));
        let has_unreported_failure = has_failed && self.syncs.failure().is_none();
        let progress = self.progress.lock();
        let is_flushed = progress.changes > 0 && progress.synced == progress.changes;
        let is_idle = progress.changed_at.elapsed() >= if is_flushed { SWEEP_EVERY } else { IDLE_AFTER };
        !progress.is_leaving && !self.is_closing.load(Ordering::SeqCst) && (is_idle || has_unreported_failure)
    }
}

impl Unstored {
    fn all_pending(&self) -> Vec<Arc<TrackedOpen>> {
        self.pending.lock().values().cloned().collect()
    }

    /// Syncs and reports the opens that are due, until the future is dropped. Each volume has a
    /// future of its own, so that a volume that hangs delays no other.
    pub(crate) async fn sweep(self: &Arc<Self>, calls: &Arc<Calls>) {
        let (mut running, mut busy, mut ticks) = (FuturesUnordered::new(), BTreeSet::new(), interval(SWEEP_EVERY));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let is_idle = self.pending.lock().is_empty();
            tokio::select! {
                Some(volume) = running.next() => drop(busy.remove(&volume)),
                () = self.wake.notified(), if is_idle => {}
                _ = ticks.tick(), if !is_idle => {
                    self.sync_orphaned(calls, |_| false);
                    let mut due: BTreeMap<VolumeId, Vec<Arc<TrackedOpen>>> = BTreeMap::new();
                    for tracked in self.all_pending().into_iter().filter(|tracked| self.orders.get().is_some() && tracked.is_due()) {
                        due.entry(tracked.open.file.volume).or_default().push(tracked);
                    }
                    for (volume, opens) in due.into_iter().filter(|(volume, _)| busy.insert(*volume)) {
                        running.push(async move {
                            self.store(opens).await;
                            volume
                        });
                    }
                }
            }
        }
    }

    async fn store(&self, opens: Vec<Arc<TrackedOpen>>) {
        for part in opens.chunks(SYNCS_MAX) {
            join_all(part.iter().map(|tracked| self.sync_or_report(tracked))).await;
        }
        self.report_stored(opens).await;
    }

    /// Returns once the storage has the open's changes, or the table lists the open as damaged.
    async fn sync_or_report(&self, tracked: &TrackedOpen) {
        if !tracked.sync().await {
            self.report_lost(vec![tracked.open.clone()]).await;
            self.remove(tracked);
        }
    }

    /// The sessions that have opens with unstored writes.
    pub(crate) fn sessions(&self) -> BTreeSet<SessionId> {
        self.pending.lock().keys().map(|(_, session)| *session).collect()
    }

    /// Begins to sync each open that this node has dropped without a CLOSE, or whose session
    /// `has_ended`.
    ///
    /// On a remote mount, each sync is registered in `calls`. So the file stays in quarantine until
    /// the sync has succeeded, or the table knows of its failure.
    pub(crate) fn sync_orphaned(self: &Arc<Self>, calls: &Arc<Calls>, has_ended: impl Fn(SessionId) -> bool) {
        let is_active = self.orders.get().is_some();
        for tracked in self.all_pending().into_iter().filter(|tracked| tracked.is_dropped() || has_ended(tracked.session)) {
            if !is_active {
                self.remove(&tracked);
                continue;
            }
            // The lock is held until the call is registered. Otherwise `await_calls` could miss
            // this sync.
            let mut progress = tracked.progress.lock();
            if std::mem::replace(&mut progress.is_leaving, true) {
                continue;
            }
            let call = tracked.handle.volume().mount().is_remote().then(|| calls.begin_sync(&tracked.open.file, tracked.session));
            let (unstored, tracked) = (Arc::clone(self), Arc::clone(&tracked));
            tokio::spawn(async move {
                unstored.sync_or_report(&tracked).await;
                drop(call);
                unstored.report_stored(vec![Arc::clone(&tracked)]).await;
                // The open is still pending if the report has failed, or if a late request has
                // changed the file. The sweep then tries again.
                tracked.progress.lock().is_leaving = false;
            });
        }
    }

    /// Syncs all opens before the node stops, and reports as damaged each that stays unsynced.
    ///
    /// The table takes an orderly stop as proof that no other write is lost. So the node must not
    /// stop in order if this returns false: the report of the damage may not have arrived.
    pub(crate) async fn store_all(&self) -> bool {
        let opens = self.all_pending();
        if self.orders.get().is_none() || opens.is_empty() {
            return true;
        }
        let deadline = Instant::now() + STORES_WITHIN;
        let syncs = timeout(LAST_SYNCS_WITHIN, join_all(opens.iter().map(|tracked| tracked.sync())));
        let is_complete = syncs.await.is_ok_and(|synced| !synced.contains(&false));
        let is_unsynced = |tracked: &&Arc<TrackedOpen>| {
            let progress = tracked.progress.lock();
            !is_complete && progress.synced < progress.changes
        };
        let lost: Vec<_> = opens.iter().filter(is_unsynced).map(|tracked| tracked.open.clone()).collect();
        if timeout_at(deadline, self.report_lost(lost)).await.is_err() {
            tracing::error!("the node stops with unstored writes, and cannot tell the cluster of them");
            return false;
        }
        // This report may fail without harm: the table then goes on listing the opens as unstored.
        timeout_at(deadline, self.report_stored(opens)).await.ok();
        true
    }

    async fn report_lost(&self, opens: Vec<WrittenOpen>) {
        while !self.report(Writes::Lost, opens.clone()).await {
            sleep(RETRY_AFTER).await;
        }
    }
}
