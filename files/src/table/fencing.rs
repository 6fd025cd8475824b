//! What a node keeps for a fence, across its incarnations: the calls under way, the unstored
//! writes, and the suspension of its mounts (docs/fencing.md).

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use lease::{ConnectionId, SessionId};
use parking_lot::Mutex;
use tenure_boxed::boxed;
use tokio::sync::watch;

use super::Service;
use super::calls::Calls;
use super::unstored::{Damage, Unstored};

/// How long the node waits for its calls before it names them. Healthy storage takes less.
pub(crate) const RETURN_WITHIN: Duration = Duration::from_millis(100);
/// A node that is cut off needs this time to reset the connections of its mounts. A healthy incarnation always has more left.
const CUT_OFF_AHEAD: Duration = Duration::from_millis(1200);
/// A probe has found a false defect right after a busy GlusterFS mount had reconnected. The node ignores defects for this time, which is a guess.
const BRICK_USED_WITHIN: Duration = Duration::from_secs(15);
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(2);
/// During a fence, a call of this age counts as hung.
const HUNG_AFTER: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Fencing {
    pub(crate) calls: Arc<Calls>,
    pub(crate) suspension: watch::Sender<Suspension>,
    pub(crate) unstored: Arc<Unstored>,
    pub(crate) damage: Mutex<Damage>,
    /// True while the table has any file in quarantine. Each change of a quarantine wakes the
    /// receivers, even if the value stays the same.
    pub(crate) has_quarantine: watch::Sender<bool>,
    /// The node's present incarnation. Empty until the node runs in a cluster.
    pub(crate) service: OnceLock<watch::Receiver<Option<Arc<Service>>>>,
    /// Every other member of the cluster has answered this node's last round of questions.
    pub(crate) do_all_members_answer: AtomicBool,
}

/// While a fence is under way, the node serves no share on a remote mount. Afterwards it opens each anew, since the old descriptors are void.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Suspension {
    pub(crate) by_fence: bool,
    /// The node has reset a connection of its mount. Without a brick, GlusterFS leaves that brick's files out of listings, and reports no error.
    pub(crate) by_reset: bool,
    /// When the last suspension for a reset has ended.
    pub(crate) reconnected: Option<Instant>,
    pub(crate) count: u64,
}

impl Suspension {
    pub(crate) fn lasts(self) -> bool {
        self.by_fence || self.by_reset
    }

    /// True if the mount may still lack a brick, although it has all its connections again.
    pub(crate) fn may_lack_a_brick(self) -> bool {
        self.reconnected.is_some_and(|time| time.elapsed() < BRICK_USED_WITHIN)
    }

    /// The words for operators.
    pub(crate) fn cause(self) -> String {
        if self.by_reset {
            "its mount has not reconnected to GlusterFS yet"
        } else {
            "the cluster fences this node from the storage"
        }
        .to_owned()
    }
}

impl Fencing {
    pub(crate) fn service(&self) -> Option<Arc<Service>> {
        self.service.get()?.borrow().clone()
    }

    /// True if the node has no contact with the cluster, which will soon give its files away or has
    /// done so.
    pub(crate) fn is_cut_off(&self) -> bool {
        let lasts = |service: Arc<Service>| service.fence().borrow().allows(Instant::now() + CUT_OFF_AHEAD);
        self.service.get().is_some() && !self.service().is_some_and(lasts)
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
        let Fencing { calls, suspension, .. } = &*self.fencing;
        let mut suspension = suspension.subscribe();
        // The fence that has ended the previous incarnation must not end this one too.
        while suspension.wait_for(|now| !now.by_fence).await.is_ok() && suspension.wait_for(|now| now.by_fence).await.is_ok() {
            let fenced_at = Instant::now();
            while suspension.borrow().by_fence {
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

    /// Syncs the opens of a session that is about to end. Returns once the storage has their
    /// writes, or the table knows that the writes are lost. On a local disk it does not wait.
    pub(crate) async fn store_writes_of(&self, session: SessionId) {
        let Fencing { unstored, calls, .. } = &*self.fencing;
        unstored.sync_orphaned(calls, |other| other == session);
        let now = Instant::now();
        while !self.is_lost() && calls.changes_before(now).iter().any(|(_, other, _)| *other == session) {
            tokio::time::sleep(LOOK_EVERY.max(now.elapsed() / 8)).await;
        }
    }

    /// Returns once a connection's client can safely go on through another node. None of its
    /// changes can then land late, or be lost in silence.
    pub(crate) async fn await_changes_of(&self, connection: ConnectionId) {
        let fencing = &self.fencing;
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
