//! The shares as a fence sees them: their storage, the calls under way, and their suspension (docs/fencing.md).

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use lease::{ConnectionId, FileKey, Incarnation, OpenId, SessionId, VolumeId, Writes, WrittenOpen};
use parking_lot::Mutex;
use storage::{CephMount, Storage, WriteCache};
use tenure_boxed::boxed;
use tokio::sync::watch;

use super::calls::{Calls, LateChange};
use super::{Shares, Slot};
use crate::service::Service;
use crate::share::Share;
use crate::unstored::{Damage, Unstored};

/// How long the node waits for its calls before it names them. Healthy storage takes less.
const RETURN_WITHIN: Duration = Duration::from_millis(100);
/// A node that is cut off needs this time to reset the connections of its mounts. A healthy incarnation always has more left.
const CUT_OFF_AHEAD: Duration = Duration::from_millis(1200);
/// A probe has found a false defect right after a busy GlusterFS mount had reconnected. The node ignores defects for this time, which is a guess.
const BRICK_USED_WITHIN: Duration = Duration::from_secs(15);
/// How long the node waits to read from the table which sessions have ended. A node that is
/// catching up with the log must still answer the leader in time. After a timeout, the node syncs
/// the opens of all its sessions.
const READ_WITHIN: Duration = Duration::from_millis(50);
const LOOK_EVERY: Duration = Duration::from_millis(2);
/// During a fence, a call of this age counts as hung.
const HUNG_AFTER: Duration = Duration::from_secs(1);

/// The part of a node that enters the orders of a fence in the log.
pub trait FenceOrders: Debug + Send + Sync {
    /// Has the table quarantine the files that a connection can change. False if the outcome is unknown.
    fn abandon(&self, connection: ConnectionId) -> BoxFuture<'_, bool>;

    /// Reports the state of the opens' writes to the table. False if the outcome is unknown.
    fn note_writes(&self, writes: Writes, opens: Vec<WrittenOpen>) -> BoxFuture<'_, bool>;
}

#[derive(Debug, Default)]
pub(crate) struct Fencing {
    pub(crate) calls: Arc<Calls>,
    pub(super) suspension: watch::Sender<Suspension>,
    pub(crate) unstored: Arc<Unstored>,
    pub(crate) damage: Mutex<Damage>,
    /// True while the table has any file in quarantine. Each change of a quarantine wakes the
    /// receivers, even if the value stays the same.
    pub(crate) has_quarantine: watch::Sender<bool>,
}

/// While a fence is under way, the node serves no share on a remote mount. Afterwards it opens each anew, since the old descriptors are void.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Suspension {
    by_fence: bool,
    /// The node has reset a connection of its mount. Without a brick, GlusterFS leaves that brick's files out of listings, and reports no error.
    by_reset: bool,
    /// When the last suspension for a reset has ended.
    reconnected: Option<Instant>,
    pub(super) count: u64,
}

impl Suspension {
    pub(super) fn lasts(self) -> bool {
        self.by_fence || self.by_reset
    }

    /// True if the mount may still lack a brick, although it has all its connections again.
    pub(super) fn may_lack_a_brick(self) -> bool {
        self.reconnected.is_some_and(|time| time.elapsed() < BRICK_USED_WITHIN)
    }

    /// The words for operators.
    pub(super) fn cause(self) -> String {
        if self.by_reset {
            "its mount has not reconnected to GlusterFS yet"
        } else {
            "the cluster fences this node from the storage"
        }
        .to_owned()
    }
}

/// The calls that keep files in quarantine.
#[derive(Debug, Clone, Default)]
pub struct Busy {
    /// The files that the node is changing.
    pub files: BTreeSet<FileKey>,
    /// A lost incarnation has calls under way, and they may concern any of its files.
    pub of_lost: bool,
    /// The volumes of all those calls.
    pub volumes: BTreeSet<VolumeId>,
    /// The age of the oldest call. Time before the end of the last outage of all nodes is left out.
    pub longest: Duration,
}

impl Slot {
    /// The storage on which the node has last served the share. None if it never has, and for a share inside another.
    pub fn storage(&self) -> Option<Storage> {
        self.storage.lock().clone()
    }

    /// The write cache of the mount on which the node has last served the share.
    pub fn write_cache(&self) -> Option<WriteCache> {
        *self.write_cache.lock()
    }

    /// True if the share is served, but its file system does not answer.
    pub fn hangs(&self) -> bool {
        let state = self.state.borrow();
        state.served.is_some() && state.hangs
    }
}

impl Shares {
    /// Names the way to the log. Only the first call counts.
    pub fn set_fence_orders(&self, orders: Arc<dyn FenceOrders>) {
        self.fencing.unstored.orders.get_or_init(|| orders);
    }

    /// Says whether the table has any file in quarantine.
    pub fn note_quarantine(&self, has_any: bool) {
        self.fencing.has_quarantine.send_replace(has_any);
    }

    /// Says that the cluster counts this node as fenced. A change that still lands is late.
    pub fn note_fenced(&self) {
        self.fencing.calls.note_fenced();
    }

    /// Says which mounts the leader can evict.
    pub fn note_evictable(&self, is_evictable: impl Fn(&CephMount) -> bool) {
        let slots = self.iter().filter(|slot| matches!(slot.storage(), Some(Storage::Ceph(mount)) if is_evictable(&mount)));
        self.fencing.calls.set_evictable(slots.map(|slot| slot.config().volume).collect());
    }

    pub(crate) fn has_quarantine(&self) -> bool {
        *self.fencing.has_quarantine.borrow()
    }

    /// Withdraws all shares on remote mounts, or lets the node open them again.
    pub fn suspend(&self, lasts: bool) {
        self.set_suspension(|now| &mut now.by_fence, lasts);
    }

    /// Withdraws all shares on remote mounts while a mount lacks a connection that the node has reset.
    pub fn suspend_for_reset(&self, lasts: bool) {
        self.set_suspension(|now| &mut now.by_reset, lasts);
    }

    fn set_suspension(&self, cause: fn(&mut Suspension) -> &mut bool, lasts: bool) {
        self.fencing.suspension.send_if_modified(|now| {
            let was_reset = now.by_reset;
            let has_changed = std::mem::replace(cause(now), lasts) != lasts;
            if was_reset && !now.by_reset {
                now.reconnected = Some(Instant::now());
            }
            now.count += u64::from(has_changed && lasts);
            has_changed
        });
    }

    /// True while a fence keeps the node from its remote mounts.
    pub fn is_suspended(&self) -> bool {
        self.fencing.suspension.borrow().by_fence
    }

    pub(crate) fn service(&self) -> Option<Arc<Service>> {
        self.running.get()?.service.borrow().clone()
    }

    /// True if the node has no contact with the cluster, which will soon give its files away or has done so.
    pub fn is_cut_off(&self) -> bool {
        let lasts = |service: Arc<Service>| service.fence().borrow().allows(Instant::now() + CUT_OFF_AHEAD);
        self.running.get().is_some() && !self.service().is_some_and(lasts)
    }

    /// The remote volumes for which the node has any work under way.
    pub fn volumes_at_work(&self) -> BTreeSet<VolumeId> {
        self.fencing.calls.work_before(Instant::now()).into_iter().map(|(volume, _)| volume).collect()
    }

    /// The start of the oldest call that is under way on one of the chosen remote volumes.
    pub fn oldest_work(&self, is_chosen: impl Fn(VolumeId) -> bool) -> Option<Instant> {
        let all = self.fencing.calls.work_before(Instant::now());
        all.into_iter().filter(|(volume, _)| is_chosen(*volume)).map(|(_, begun)| begun).min()
    }

    /// True if the running node has no incarnation, or if the cluster may have given the
    /// incarnation's files to other nodes.
    pub fn has_lost_incarnation(&self) -> bool {
        self.running.get().is_some() && self.service().is_none_or(|service| service.is_lost())
    }

    /// True while the node has an incarnation.
    pub fn has_incarnation(&self) -> bool {
        self.service().is_some()
    }

    /// Logs the opens that the table has newly marked as damaged. `all` has every damaged open,
    /// with the volume and the path of its file.
    pub fn note_damaged(&self, all: &[(OpenId, VolumeId, Arc<str>)]) {
        let mut damage = self.fencing.damage.lock();
        damage.keep_only(&all.iter().map(|(open, ..)| *open).collect());
        for (open, volume, path) in all {
            let share = self.of_volume(*volume).map_or_else(|| volume.to_string(), |slot| slot.config().name.clone());
            damage.note(*open, (*volume, &share), path);
        }
    }

    /// The number of this node's durable opens that a power cut would damage.
    pub fn unstored_opens(&self) -> u64 {
        self.fencing.unstored.count() as u64
    }

    /// The number of damaged opens that the node has heard of since its start.
    pub fn damaged_opens(&self) -> u64 {
        self.fencing.damage.lock().count
    }

    /// Begins to sync the opens of the sessions that the table has ended. The node reads the table,
    /// because no notice of a session's end may have reached it yet.
    async fn store_writes_of_ended_sessions(&self) {
        let (Fencing { unstored, calls, .. }, Some(running)) = (&self.fencing, self.running.get()) else { return };
        let sessions = unstored.sessions();
        if !sessions.is_empty() {
            let all = sessions.clone();
            let ended = move |state: &lease::State| all.into_iter().filter(|session| !state.has_session(*session)).collect();
            let ended: BTreeSet<SessionId> =
                tokio::time::timeout(READ_WITHIN, running.near.read_newest(ended)).await.ok().flatten().unwrap_or(sessions);
            unstored.sync_orphaned(calls, |session| ended.contains(&session));
        }
    }

    /// Waits a moment for the calls of ended sessions, and of the incarnations up to `lost`. Returns those that are left. No further one begins.
    #[boxed]
    pub async fn await_calls(&self, lost: Option<Incarnation>) -> Busy {
        self.store_writes_of_ended_sessions().await;
        let (calls, service) = (&self.fencing.calls, self.service());
        let now = calls.void_answers();
        // The work of a newer incarnation may itself wait for the quarantine.
        let lost_before =
            lost.map(|lost| service.filter(|service| service.incarnation() > lost).map_or(now, |service| service.begun));
        loop {
            let (changes, work) = (calls.changes_before(now), lost_before.map(|time| calls.work_before(time)).unwrap_or_default());
            if changes.is_empty() && work.is_empty() || now.elapsed() >= RETURN_WITHIN {
                let all: Vec<_> =
                    changes.iter().map(|(file, _, begun)| (file.volume, *begun)).chain(work.iter().copied()).collect();
                let longest = all.iter().map(|(volume, begun)| now - self.blamed_since(*volume, *begun)).max().unwrap_or_default();
                let (files, volumes) = (changes.into_iter().map(|(file, ..)| file), all.into_iter().map(|(volume, _)| volume));
                return Busy { files: files.collect(), of_lost: !work.is_empty(), volumes: volumes.collect(), longest };
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// The number of changes that have landed late since the node's start, and the newest of them.
    pub fn late_changes(&self) -> (u64, Vec<LateChange>) {
        self.fencing.calls.late()
    }
}

impl Service {
    /// Returns when a fence begins while a call of this incarnation hangs. The service then refuses
    /// all changes, and the caller has to register a new incarnation.
    ///
    /// The thread of a hung call keeps its folder's lock and its intent, which would block the
    /// other nodes even after the fence. A new incarnation moves both into the quarantine, which
    /// the fence ends.
    #[boxed]
    pub async fn until_fenced_with_hung_call(&self) {
        let Fencing { calls, suspension, .. } = &self.shares.fencing;
        let mut suspension = suspension.subscribe();
        // The fence that has ended the previous incarnation must not end this one too.
        while suspension.wait_for(|now| !now.by_fence).await.is_ok() && suspension.wait_for(|now| now.by_fence).await.is_ok() {
            let fenced_at = Instant::now();
            while self.shares.is_suspended() {
                let work = calls.work_before(fenced_at);
                let hangs = work.iter().any(|(_, begun)| *begun > self.begun && begun.elapsed() >= HUNG_AFTER);
                // A call that no eviction ends has to keep its lock, because it can still land.
                if hangs && work.iter().all(|(volume, _)| calls.is_evictable(*volume)) {
                    return self.refuse_changes();
                }
                tokio::time::sleep(RETURN_WITHIN).await;
            }
        }
    }

    /// True if a fence, or the node's own reset of its connections, may have failed a call to this share. Another node can then do the request.
    pub fn is_cut_off_from(&self, share: &Share) -> bool {
        let is_suspended = self.shares.fencing.suspension.borrow().lasts();
        share.volume.mount().is_remote() && (is_suspended || share.is_withdrawn() || self.is_lost() || self.shares.is_cut_off())
    }

    /// True if a call to this share may have failed with `ENOENT` although its file exists. An
    /// evicted `ceph-fuse` gives that error for each stat.
    pub fn may_miss_files_of(&self, share: &Share) -> bool {
        share.volume.mount().is_of_ceph() && self.is_cut_off_from(share)
    }

    /// True if the share is on CephFS, and the node has been suspended since its start. The
    /// kernel's client then keeps an error for each file whose cached writes it has discarded.
    pub(crate) fn may_have_been_evicted(&self, share: &Share) -> bool {
        share.volume.mount().is_of_ceph() && self.shares.fencing.suspension.borrow().count > 0
    }

    /// Syncs the opens of a session that is about to end. Returns once the storage has their
    /// writes, or the table knows that the writes are lost. On a local disk it does not wait.
    pub(crate) async fn store_writes_of(&self, session: SessionId) {
        let Fencing { unstored, calls, .. } = &self.shares.fencing;
        unstored.sync_orphaned(calls, |other| other == session);
        let now = Instant::now();
        while !self.is_lost() && calls.changes_before(now).iter().any(|(_, other, _)| *other == session) {
            tokio::time::sleep(LOOK_EVERY.max(now.elapsed() / 8)).await;
        }
    }

    /// Returns once a connection's client can safely go on through another node. None of its
    /// changes can then land late, or be lost in silence.
    pub(crate) async fn await_changes_of(&self, connection: ConnectionId) {
        let fencing = &self.shares.fencing;
        fencing.unstored.sync_orphaned(&fencing.calls, |_| false);
        let now = Instant::now();
        let Some(orders) = fencing.unstored.orders.get() else { return };
        let sessions: BTreeSet<_> = fencing.calls.changes_before(now).into_iter().map(|(_, session, _)| session).collect();
        if sessions.is_empty() {
            return;
        }
        let of_connection = move |state: &lease::State| -> Vec<_> {
            sessions.into_iter().filter(|session| state.connection_of(*session).is_none_or(|own| own == connection)).collect()
        };
        let own = self.near.read(of_connection).await.map(|(_, own)| own).unwrap_or_default();
        while !self.is_lost() && fencing.calls.changes_before(now).iter().any(|(_, session, _)| own.contains(session)) {
            // The table can quarantine only the files of the opens that it knows.
            let is_known = self.table.with_custodian(|custodian, _| custodian.has_unrecorded_opens(connection)) != Some(true);
            if is_known && now.elapsed() >= RETURN_WITHIN && orders.abandon(connection).await {
                return;
            }
            tokio::time::sleep(LOOK_EVERY.max(now.elapsed() / 8)).await;
        }
    }
}
