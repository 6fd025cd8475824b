//! Revives an evicted `ceph-fuse`, which reconnects by itself only once in half an hour, and only with `client_reconnect_stale`.
//!
//! The blocklist is all that keeps the mount's old writes out. So the node takes the mount off it only when no such write is left anywhere.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use files::Shares;
use lease::{FencePhase, ServerId};
use raft::Consistency;
use storage::{CephMount, Storage, Threads};
use tokio::time::{sleep, timeout};

use super::mounts::{CephSession, Mounts};
use super::reach::may_be_ceph_server;
use super::{FenceNode, connections};

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Mounts that may hang before the node looks at no further one.
const THREADS_MAX: usize = 16;

impl FenceNode {
    /// Runs until the process ends.
    pub(super) async fn readmit(self: Arc<Self>, server: ServerId, shares: Arc<Shares>) {
        let (threads, mut ready_before, mut logged) = (Threads::new(THREADS_MAX), BTreeSet::new(), String::new());
        loop {
            sleep(LOOK_EVERY).await;
            let mut ready = BTreeSet::new();
            for (mount, session) in self.mounts_to_revive(server, &shares).await {
                let (looked, members) = (mount.clone(), self.other_members().await);
                let is_ready = threads.run(move || looked.is_evicted() == Ok(true) && has_nothing_to_send(&members));
                if timeout(LOOK_EVERY, is_ready).await != Ok(true) {
                    continue;
                }
                if !ready_before.contains(&mount) {
                    ready.insert(mount);
                    continue;
                }
                match self.ceph.readmit(&mount, &session).await {
                    Ok(()) => {
                        self.tell(format!("the node has taken its evicted mount {} off Ceph's blocklist", mount.point.display()));
                    }
                    Err(why) if why != logged => {
                        self.tell(format!(
                            "the node cannot revive its evicted mount {}; mount it again: {why}",
                            mount.point.display()
                        ));
                        logged = why;
                    }
                    Err(_) => {}
                }
            }
            ready_before = ready;
        }
    }

    /// The declared mounts of `ceph-fuse` on which the node serves no share and has no call under way.
    async fn mounts_to_revive(&self, server: ServerId, shares: &Shares) -> Vec<(CephMount, CephSession)> {
        if shares.iter().all(|slot| slot.served_now().is_some()) {
            return Vec::new();
        }
        let own = self.table(Consistency::Linearizable).await.ok().and_then(|mut table| table.servers.remove(&server));
        let mounts =
            own.filter(|own| own.phase == FencePhase::Armed).and_then(|own| Mounts::decode(&own.mounts)).unwrap_or_default();
        let at_work = shares.volumes_at_work();
        let is_in_use = |mount: &CephMount| {
            let mut slots = shares.iter().filter(|slot| matches!(slot.storage(), Some(Storage::Ceph(own)) if own == *mount));
            slots.any(|slot| slot.served_now().is_some() || at_work.contains(&slot.config().volume))
        };
        let idle = mounts.ceph.into_iter().filter(|(mount, _)| mount.is_fuse && !is_in_use(mount));
        idle.filter_map(|(mount, session)| Some((mount, session?))).collect()
    }
}

/// False while a write from before the eviction may still wait in a send queue.
fn has_nothing_to_send(members: &[String]) -> bool {
    connections::unacknowledged().is_ok_and(|all| !all.keys().any(|connection| may_be_ceph_server(connection.peer, members)))
}
