//! Tracks the changes of durable opens that the storage may not have yet, and reports them to the
//! table (docs/outages.md).
//!
//! The table may list an open as unstored although its writes are stored. The table must never list
//! an open as stored while the storage lacks one of its writes.

mod damage;
mod reconnected;
mod sweep;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use futures::future::BoxFuture;
use lease::{ConnectionId, OPENS_PER_ORDER_MAX, OpenId, SessionId, Writes, WrittenOpen};
use parking_lot::Mutex;
use storage::{Handle, SyncMark};
use tokio::sync::{Notify, OnceCell, RwLock};
use tokio_util::sync::CancellationToken;

pub(crate) use self::damage::Damage;
pub(crate) use self::sweep::STORES_WITHIN;
use crate::base::registration::Registration;
use crate::base::{Cost, work};

/// The part of a node that enters the orders of a fence in the log.
pub trait FenceOrders: Debug + Send + Sync {
    /// Has the table quarantine the files that a connection can change. False if the outcome is unknown.
    fn abandon(&self, connection: ConnectionId) -> BoxFuture<'_, bool>;

    /// Reports the state of the opens' writes to the table. False if the outcome is unknown.
    fn note_writes(&self, writes: Writes, opens: Vec<WrittenOpen>) -> BoxFuture<'_, bool>;
}

/// The durable opens of all incarnations of one node.
#[derive(Debug, Default)]
pub(crate) struct Unstored {
    /// Sends orders to the Raft log. A file service outside a node leaves this empty, and tracks no
    /// open.
    pub(crate) orders: OnceLock<Arc<dyn FenceOrders>>,
    /// The opens that need a sync or a report. Each entry keeps the open's descriptor, because only
    /// that descriptor receives the error of a failed write-back.
    pending: Mutex<BTreeMap<(OpenId, SessionId), Arc<TrackedOpen>>>,
    wake: Notify,
    /// Held for writing during a report of `Stored`, so that no report of `Unstored` overtakes it.
    reporting: RwLock<()>,
    /// The number of opens in the report of `Stored` that is under way.
    being_reported: AtomicUsize,
}

/// One durable open with the right to write.
#[derive(Debug)]
pub(crate) struct TrackedOpen {
    open: WrittenOpen,
    session: SessionId,
    share: Arc<Registration>,
    handle: Arc<Handle>,
    /// Cancelled when the open is closed, or has lost its session.
    closed: CancellationToken,
    /// A CLOSE waits for the table. If it succeeds, the open needs no sync.
    pub(crate) is_closing: AtomicBool,
    progress: Mutex<Progress>,
    /// Shared with a CLOSE, which must not keep the descriptor open while it waits for a sync.
    pub(crate) syncs: Arc<BackgroundSyncs>,
    /// True if writes of an earlier session may be lost. Empty until the table knows.
    is_damaged: OnceCell<bool>,
}

/// An open whose writes the node begins to track.
pub(crate) struct ToTrack {
    pub(crate) id: OpenId,
    pub(crate) session: SessionId,
    pub(crate) share: Arc<Registration>,
    pub(crate) handle: Arc<Handle>,
    pub(crate) closed: CancellationToken,
    /// Another session has had the open before.
    pub(crate) is_reconnected: bool,
    pub(crate) has_skipped_sync: bool,
}

/// The syncs of one open that no client has asked for.
#[derive(Debug, Default)]
pub(crate) struct BackgroundSyncs {
    /// Held from the start of a sync until its error is recorded.
    under_way: tokio::sync::Mutex<()>,
    failure: OnceLock<storage::Error>,
}

impl BackgroundSyncs {
    /// The error of a failed sync. CLOSE has to return it, because the sync has consumed the error
    /// that close(2) would have reported.
    pub(crate) fn failure(&self) -> Option<storage::Error> {
        self.failure.get().copied()
    }

    /// Returns once no sync is under way.
    pub(crate) async fn until_idle(&self) {
        drop(self.under_way.lock().await);
    }
}

#[derive(Debug)]
struct Progress {
    /// The number of changes that were answered without a sync. `synced` counts how many of them a
    /// sync has covered since.
    changes: u64,
    synced: u64,
    changed_at: Instant,
    in_table: InTable,
    /// The open has lost its session, and a task is syncing its writes.
    is_leaving: bool,
}

/// The state of an open's writes in the replicated table, as far as this node knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum InTable {
    Unstored,
    /// The table may list the open as stored. So a change needs a report of `Unstored` before its
    /// answer.
    MaybeStored,
    /// A report of `Stored` got no answer, and can still reach the table at any time. So each
    /// further change is synced before its answer.
    Uncertain,
}

impl TrackedOpen {
    pub(crate) fn new(open: ToTrack) -> Arc<TrackedOpen> {
        let ToTrack { id, session, share, handle, closed, is_reconnected, has_skipped_sync } = open;
        let progress = Progress {
            // A reconnected open counts one change, so that the node syncs its file once.
            changes: (is_reconnected || handle.has_written() || has_skipped_sync).into(),
            synced: 0,
            changed_at: Instant::now(),
            in_table: if is_reconnected { InTable::MaybeStored } else { InTable::Unstored },
            is_leaving: false,
        };
        Arc::new(TrackedOpen {
            open: WrittenOpen { file: handle.key(), open: id, session: Some(session) },
            session,
            share,
            handle,
            closed,
            is_closing: false.into(),
            progress: Mutex::new(progress),
            syncs: Arc::default(),
            is_damaged: OnceCell::new_with((!is_reconnected).then_some(false)),
        })
    }

    /// The number of changes that were answered without a sync. A sync that begins after this call
    /// covers them all.
    pub(crate) fn changes(&self) -> u64 {
        self.progress.lock().changes
    }

    pub(crate) fn note_synced(&self, changes: u64) {
        let mut progress = self.progress.lock();
        progress.synced = progress.synced.max(changes);
    }

    fn key(&self) -> (OpenId, SessionId) {
        (self.open.open, self.session)
    }

    /// Syncs the changes so far. False if the storage may have lost some.
    async fn sync(&self) -> bool {
        let _syncing = self.syncs.under_way.lock().await;
        let (changes, handle) = (self.changes(), Arc::clone(&self.handle));
        if self.progress.lock().synced < changes && self.syncs.failure().is_none() {
            let sync = move || handle.flush_with_attributes().and_then(|()| handle.check_syncs_since(SyncMark::default()));
            match work::run(self.handle.volume(), Cost::Long, sync).await {
                // On a file system without fsync(2), no later sync could do more.
                Ok(()) | Err(storage::Error::InvalidParameter | storage::Error::Unsupported) => self.note_synced(changes),
                Err(error) if self.handle.volume().means_deleted(error) => self.note_synced(changes),
                Err(error) => {
                    let (share, path) = (self.share.config(), self.handle.table_path());
                    tracing::error!(share = share.name, %path, %error, "a file cannot be synced, so answered writes may be lost");
                    self.syncs.failure.get_or_init(|| error);
                }
            }
        }
        self.syncs.failure().is_none()
    }
}

impl Unstored {
    /// Reports the opens' writes to the table. Returns false if the report may not have arrived.
    pub(crate) async fn report(&self, writes: Writes, opens: Vec<WrittenOpen>) -> bool {
        let Some(orders) = self.orders.get() else { return writes != Writes::Lost || opens.is_empty() };
        for part in opens.chunks(OPENS_PER_ORDER_MAX) {
            if !orders.note_writes(writes, part.to_vec()).await {
                return false;
            }
        }
        true
    }

    /// Queues an open for the sweep, which syncs and reports the open once it is idle.
    pub(crate) fn add(&self, tracked: &Arc<TrackedOpen>) {
        let mut pending = self.pending.lock();
        if pending.is_empty() {
            self.wake.notify_one();
        }
        pending.entry(tracked.key()).or_insert_with(|| Arc::clone(tracked));
    }

    /// Forgets an open that is closed for good.
    pub(crate) fn remove(&self, tracked: &TrackedOpen) {
        // The descriptor is closed outside the lock.
        let _removed = self.pending.lock().remove(&tracked.key());
    }

    /// Notes a change that is about to be answered without a sync. False if the table may still
    /// list the open as stored. The caller then has to sync the change.
    pub(crate) async fn note_change(&self, tracked: &Arc<TrackedOpen>) -> bool {
        let in_table = {
            let mut progress = tracked.progress.lock();
            (progress.changes, progress.changed_at) = (progress.changes + 1, Instant::now());
            progress.in_table
        };
        self.add(tracked);
        in_table == InTable::Unstored || Box::pin(self.report_unstored(tracked)).await
    }

    async fn report_unstored(&self, tracked: &TrackedOpen) -> bool {
        let _no_report_of_stored = self.reporting.read().await;
        let in_table = tracked.progress.lock().in_table;
        if in_table == InTable::MaybeStored && self.report(Writes::Unstored, vec![tracked.open.clone()]).await {
            tracked.progress.lock().in_table = InTable::Unstored;
            return true;
        }
        in_table == InTable::Unstored
    }

    /// Reports each open as stored that has had no change since its last sync.
    async fn report_stored(&self, opens: Vec<Arc<TrackedOpen>>) {
        if opens.is_empty() {
            return;
        }
        let _no_report_of_unstored = self.reporting.write().await;
        let mut stored = Vec::new();
        for tracked in opens {
            let mut progress = tracked.progress.lock();
            if progress.synced == progress.changes {
                if progress.in_table == InTable::Unstored {
                    progress.in_table = InTable::MaybeStored;
                }
                self.being_reported.store(stored.len() + 1, Ordering::SeqCst);
                self.remove(&tracked);
                stored.push(Arc::clone(&tracked));
            }
        }
        if !self.report(Writes::Stored, stored.iter().map(|tracked| tracked.open.clone()).collect()).await {
            for tracked in stored {
                tracked.progress.lock().in_table = InTable::Uncertain;
                self.add(&tracked);
            }
        }
        self.being_reported.store(0, Ordering::SeqCst);
    }

    /// The number of opens that the table does not list as stored yet.
    pub(crate) fn count(&self) -> usize {
        self.pending.lock().len() + self.being_reported.load(Ordering::SeqCst)
    }

    /// True while an earlier session's writes through this open wait for their sync on this node.
    pub(crate) fn is_leaving(&self, open: OpenId) -> bool {
        let sessions = (open, SessionId::new(0))..=(open, SessionId::new(u64::MAX));
        self.pending.lock().range(sessions).any(|(_, tracked)| tracked.closed.is_cancelled())
    }
}
