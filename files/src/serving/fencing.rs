//! The shares as a fence sees them: their storage, the calls under way, and their suspension (docs/fencing.md).

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{FileKey, Incarnation, OpenId, SessionId, VolumeId};
use storage::{CephMount, Storage, WriteCache};
use tenure_boxed::boxed;

use super::{Shares, Slot};
use crate::table::fencing::{Fencing, LOOK_EVERY, RETURN_WITHIN, Suspension};
use crate::table::{FenceOrders, LateChange, Service};

/// How long the node waits to read from the table which sessions have ended. A node that is
/// catching up with the log must still answer the leader in time. After a timeout, the node syncs
/// the opens of all its sessions.
const READ_WITHIN: Duration = Duration::from_millis(50);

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
        self.registration.storage.lock().clone()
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
        self.fencing.service()
    }

    /// True if the node has no contact with the cluster, which will soon give its files away or has done so.
    pub fn is_cut_off(&self) -> bool {
        self.fencing.is_cut_off()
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
        let Some(running) = self.running.get() else { return };
        let Fencing { unstored, calls, .. } = &*self.fencing;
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
                let longest =
                    all.iter().map(|(volume, begun)| now - self.outage_of(*volume).blamed_since(*begun)).max().unwrap_or_default();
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
