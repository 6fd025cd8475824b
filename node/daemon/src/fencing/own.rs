//! Keeps the table's description of this node's mounts true, and withdraws their shares during a fence.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use files::{FenceOrders, Shares};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use lease::{ConnectionId, FenceOrder, FencePhase, Fencing, ServerId, Writes, WrittenOpen};
use raft::Consistency;
use storage::{CephMount, Storage};
use tenure_sdk::aligned;
use tokio::time::Instant;

use super::FenceNode;
use super::mounts::{CephSession, Mounts};

/// How often the node looks for new mounts among its shares.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// How soon it looks again for the session of a mount: after a failure, and after a success. A mount that reconnects has another address.
const FIND_AGAIN_AFTER: (Duration, Duration) = (Duration::from_secs(15), Duration::from_secs(600));

#[derive(Debug)]
pub(super) struct Orders(pub(super) Weak<FenceNode>, pub(super) ServerId);

impl Orders {
    fn enter(&self, order: FenceOrder) -> BoxFuture<'_, bool> {
        let enter = async move |node: Arc<FenceNode>| node.order(self.1, order).await.is_ok();
        async move { futures::future::OptionFuture::from(self.0.upgrade().map(enter)).await.unwrap_or(true) }.boxed()
    }
}

impl FenceOrders for Orders {
    fn abandon(&self, connection: ConnectionId) -> BoxFuture<'_, bool> {
        self.enter(FenceOrder::Abandon(connection))
    }

    fn note_writes(&self, writes: Writes, opens: Vec<WrittenOpen>) -> BoxFuture<'_, bool> {
        self.enter(FenceOrder::NoteWrites(writes, opens))
    }
}

/// The search for the sessions of the node's CephFS mounts.
#[derive(Default)]
struct Search {
    found: BTreeMap<CephMount, CephSession>,
    /// When each mount is due. None while its search runs.
    due: BTreeMap<CephMount, Option<Instant>>,
    running: FuturesUnordered<BoxFuture<'static, (CephMount, Result<CephSession, String>)>>,
}

impl FenceNode {
    /// Runs until the process ends.
    pub(super) async fn follow(self: Arc<Self>, server: ServerId, shares: Arc<Shares>) {
        let Ok(mut changes) = self.coordinator.fencing_changes().await else { return };
        let (mut own, mut search, mut has_changed) = (None::<Fencing>, Search::default(), true);
        loop {
            if has_changed {
                let Ok(mut table) = self.table(Consistency::Stale).await else { return };
                shares.note_quarantine(table.servers.values().any(|fencing| fencing.quarantine.is_some()));
                shares.note_damaged(
                    &self.coordinator.read(Consistency::Stale, lease::State::damaged_opens).await.unwrap_or_default(),
                );
                let now = table.servers.remove(&server).unwrap_or_default();
                // A node that was cut off learns only afterwards of its fence.
                if own.as_ref().is_some_and(|before| before.fences != now.fences) {
                    shares.suspend(true);
                    // The mount may get another address. The search waits until its shares, which are being withdrawn, work again.
                    search.due.values_mut().flatten().for_each(|due| *due = Instant::now() + Duration::from_secs(1));
                }
                if now.phase == FencePhase::Fenced {
                    shares.note_fenced();
                }
                shares.suspend(now.phase != FencePhase::Armed);
                own = Some(now);
            }
            if let Some(own) = &own {
                self.declare(server, own, self.mounts_of(&shares, own, &mut search)).await;
            }
            has_changed = tokio::select! {
                woken = changes.changed() => if woken.is_ok() { true } else { return },
                Some((mount, result)) = search.running.next() => {
                    self.note_search(&mut search, mount, result);
                    false
                }
                // A snapshot can bring another table with the same count of changes.
                () = aligned::sleep_until_next(LOOK_EVERY) => own.as_ref().is_some_and(|own| !own.mounts.is_empty()),
            };
        }
    }

    async fn declare(&self, server: ServerId, own: &Fencing, mounts: Mounts) {
        let (records, is_lost) = (mounts.encode(), own.quarantine.as_ref().is_some_and(|quarantine| quarantine.lost.is_some()));
        let is_due = own.phase == FencePhase::Fenced || own.phase == FencePhase::Armed && own.mounts != records;
        if is_due
            && !is_lost
            // The restart check still reads the previous process's mounts from the table.
            && self.has_settled_restart.load(Ordering::Relaxed)
            && let Err(problem) = self.order(server, FenceOrder::Declare(records)).await
        {
            tracing::debug!(problem, "the table may lack this node's mounts; the node tries again");
        }
    }

    /// The mounts of the shares. It begins the search for the sessions that are due.
    fn mounts_of(self: &Arc<Self>, shares: &Shares, own: &Fencing, search: &mut Search) -> Mounts {
        let (node, declared) = (self.coordinator.node(), Mounts::decode(&own.mounts).unwrap_or_default());
        shares.note_evictable(|mount| declared.session_of(mount).is_some());
        let (mut ceph, mut has_other, mut has_unknown) = (BTreeMap::new(), false, false);
        let mut caches = BTreeSet::new();
        for slot in shares.iter().filter(|slot| slot.config().inside.is_none()) {
            caches.extend(slot.write_cache().filter(|_| slot.storage().is_some_and(|storage| storage != Storage::Local)));
            match slot.storage() {
                Some(Storage::Ceph(mount)) => *ceph.entry(mount).or_default() |= slot.is_working(),
                Some(Storage::Gluster(_) | Storage::Other) => has_other = true,
                Some(Storage::Local) => {}
                None => has_unknown = true,
            }
        }
        // A node that starts cannot ask a mount that is evicted or hangs, and may not know its shares yet.
        if has_unknown || shares.iter().next().is_none() {
            has_other |= declared.has_other;
            for (mount, _) in &declared.ceph {
                if !ceph.keys().any(|known| known.point == mount.point) {
                    ceph.insert(mount.clone(), false);
                }
            }
        }
        search.due.retain(|mount, _| ceph.contains_key(mount));
        search.found.retain(|mount, _| ceph.contains_key(mount));
        for (mount, _) in ceph.iter().filter(|(_, works)| **works) {
            let due = search.due.entry(mount.clone()).or_insert_with(|| Some(Instant::now()));
            if due.take_if(|due| *due <= Instant::now()).is_some() {
                let (node, mount) = (Arc::clone(self), mount.clone());
                search.running.push(async move { (mount.clone(), node.ceph.find(&mount).await) }.boxed());
            }
        }
        // A session stays after a failed search. Otherwise an outage of Ceph would turn the fence off.
        let session =
            |mount: &CephMount| search.found.get(mount).or(declared.session_of(mount)).filter(|_| !self.commands.ceph.is_empty());
        let ceph = ceph.into_keys().map(|mount| (mount.clone(), session(&mount).cloned())).collect();
        Mounts { node, has_other, has_command: self.commands.command_for(node).is_ok(), ceph, caches }
    }

    fn note_search(&self, search: &mut Search, mount: CephMount, result: Result<CephSession, String>) {
        let pause = if result.is_ok() { FIND_AGAIN_AFTER.1 } else { FIND_AGAIN_AFTER.0 };
        search.due.insert(mount.clone(), Some(Instant::now() + pause));
        match result {
            Ok(session) => {
                self.ceph.problems.lock().remove(&mount.client);
                search.found.insert(mount, session);
            }
            Err(problem) => {
                if self.ceph.problems.lock().insert(mount.client, problem.clone()).is_none() {
                    tracing::warn!(point = %mount.point.display(), "the node cannot evict a mount of CephFS: {problem}");
                }
            }
        }
    }
}
