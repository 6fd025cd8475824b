//! Finds out whether a share's storage hangs for this node alone, or for all (docs/outages.md).
//!
//! Only a hang of this node alone is a reason to move addresses or to fence. An idle node does not
//! prove that the storage works. So each node makes a *try*: it writes and syncs a new file.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::future::join_all;
use lease::VolumeId;
use rpc::proto::v1 as pb;
use storage::Storage;
use tenure_boxed::boxed;
use tokio::time::{sleep, timeout};

use super::rounds::{Outage, Round};
use super::{Member, Shares, Slot};
use crate::share::Share;

const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The nodes begin their tries once a call has been under way for this long.
const TRY_AFTER: Duration = Duration::from_secs(2);
const TRY_WITHIN: Duration = Duration::from_secs(2);
/// How long another node may take for its try and its answer.
const ANSWER_WITHIN: Duration = Duration::from_millis(2500);

impl Slot {
    /// How long the share's storage has not answered this node. Zero during the first
    /// [`Share::HANGS_AFTER`].
    fn hangs_for(&self) -> Duration {
        let since = self.outage.lock().hangs_since.into_iter().chain(self.supervisor_thread.oldest_job()).min();
        since.map(|since| since.elapsed()).filter(|waited| *waited >= Share::HANGS_AFTER).unwrap_or_default()
    }

    /// The start of the share's oldest call that is under way, for a client or for the node itself.
    pub fn oldest_call(&self) -> Option<Instant> {
        let of_clients = self.served_now().and_then(|share| share.volume.threads().oldest_job());
        [of_clients, self.supervisor_thread.oldest_job(), self.try_threads.oldest_job()].into_iter().flatten().min()
    }

    /// Writes and syncs a new file, or calls statvfs(3) if the share is read-only or not served.
    /// None if the try has not ended in time.
    async fn try_storage(&self, node: &str) -> Option<storage::Result<()>> {
        let (path, node) = (self.config().path.clone(), node.to_owned());
        let is_writable = self.served_now().is_some_and(|share| !share.volume.is_read_only());
        // The path of a share that is not served may be a bare mount point. The node must not
        // create a folder there.
        let work = move || if is_writable { storage::try_storage(&path, &node) } else { Ok(rustix::fs::statvfs(&path).map(drop)?) };
        if self.try_threads.are_all_busy() {
            sleep(TRY_WITHIN).await;
            return None;
        }
        timeout(TRY_WITHIN, self.try_threads.run(work)).await.ok()
    }
}

impl Shares {
    /// Answers another node's `TryStorage` request. True if the try has succeeded in time.
    #[boxed]
    pub async fn try_storage(&self, share: u64) -> bool {
        let (Some(slot), Some(running)) = (self.with_id(share).filter(|slot| slot.is_working()), self.running.get()) else {
            return false;
        };
        slot.try_storage(&running.node).await == Some(Ok(()))
    }

    /// Notes whether a daemon of Ceph answers no node. Calls for that daemon's objects then hang,
    /// while a try that uses another daemon can succeed. So a hang is not this node's fault.
    pub fn note_ceph_daemon_away(&self, is_away: bool) {
        self.is_ceph_daemon_away.store(is_away, Ordering::Relaxed);
    }

    /// True while a daemon of Ceph answers no node.
    pub fn is_ceph_daemon_away(&self) -> bool {
        self.is_ceph_daemon_away.load(Ordering::Relaxed)
    }

    pub(super) fn outage_of(&self, volume: VolumeId) -> Outage {
        self.with_id(volume.get()).map(|slot| *slot.outage.lock()).unwrap_or_default()
    }

    /// True if this volume's storage hangs for this node, and works for another.
    pub fn hangs_alone(&self, volume: VolumeId) -> bool {
        self.outage_of(volume).hangs_alone()
    }

    /// The longest time for which a share now hangs for this node alone. None if no share does.
    pub fn longest_hang_alone(&self) -> Option<Duration> {
        let outages = self.iter().map(|slot| *slot.outage.lock()).filter(|outage| outage.hangs_alone());
        outages.filter_map(|outage| Some(outage.blamed_since(outage.hangs_since?).elapsed())).max()
    }

    /// Runs rounds for each share that has a slow call, until the future is dropped. Shares on one
    /// mount have their rounds together.
    pub(super) async fn watch_for_outages(&self) {
        loop {
            sleep(LOOK_EVERY).await;
            let mut slow: BTreeMap<_, Vec<(Arc<Slot>, Instant)>> = BTreeMap::new();
            for slot in self.iter().filter(|slot| slot.config().inside.is_none()) {
                match slot.oldest_call().filter(|begun| begun.elapsed() >= TRY_AFTER) {
                    Some(begun) => slow.entry(slot.write_cache().ok_or(slot.config().share)).or_default().push((slot, begun)),
                    None => slot.outage.lock().note(Round::Answers, Instant::now(), Instant::now()),
                }
            }
            let note = async |slots: &Vec<(Arc<Slot>, Instant)>| {
                let round = self.round(&slots[0].0).await;
                for (slot, begun) in slots {
                    slot.outage.lock().note(round, *begun, Instant::now());
                }
            };
            join_all(slow.values().map(note)).await;
        }
    }

    async fn round(&self, slot: &Slot) -> Round {
        let (Some(running), share) = (self.running.get(), slot.config().share) else { return Round::Answers };
        let (others, members) = (running.others.clone().within(ANSWER_WITHIN), self.members().unwrap_or_default());
        let works_for = async |member: &Member| {
            let serves = member.share(share).is_some_and(|theirs| theirs.served && !theirs.hangs);
            let request = pb::TryStorageRequest { share: share.get() };
            serves && others.try_storage(&member.address, request).await.is_ok_and(|answer| answer.works)
        };
        let (own, elsewhere) = tokio::join!(slot.try_storage(&running.node), join_all(members.iter().map(works_for)));
        // A busy mount of CephFS is slow to write, but still answers the supervisor. The node is
        // not blamed for that, because an eviction would discard the mount's unstored writes.
        let is_stuck = slot.supervisor_thread.oldest_job().is_some_and(|begun| begun.elapsed() >= TRY_AFTER);
        let is_excused = matches!(slot.storage(), Some(Storage::Ceph(_))) && (!is_stuck || self.is_ceph_daemon_away());
        match own {
            Some(_) => Round::Answers,
            None if elsewhere.contains(&true) && !is_excused => Round::HangsAlone,
            None => Round::HangsForAll,
        }
    }

    /// How long a call to a share has hung, and a sentence for operators. The sentence says what
    /// hangs, and whether the storage works for other nodes.
    pub fn hang_of(&self, slot: &Slot) -> Option<(Duration, String)> {
        let (waited, volume) = (slot.hangs_for(), slot.config().volume);
        if !waited.is_zero() {
            let whose =
                if self.hangs_alone(volume) { "it works for another node" } else { "no single node is known to be at fault" };
            return Some((waited, format!("{}: a call has waited for {} s, and {whose}", rpc::HANGS, waited.as_secs())));
        }
        let oldest = self.fencing.calls.oldest_name_change(volume).filter(|_| slot.config().inside.is_none());
        let (path, waited) = oldest.filter(|(_, waited)| *waited >= Share::HANGS_AFTER)?;
        let cure = match slot.storage() {
            Some(Storage::Gluster(_)) => "; if a brick keeps the lock of a lost machine, restart that brick",
            Some(Storage::Local | Storage::Ceph(_) | Storage::Other) | None => "",
        };
        Some((
            waited,
            format!(
                "{} for '{path}': a deletion or rename has waited for {} s, and blocks that folder{cure}",
                rpc::HANGS,
                waited.as_secs()
            ),
        ))
    }
}
