//! Finds out what has become of the mounts of a previous process that ended without an orderly
//! stop.
//!
//! After a crash the mounts are still there, and a sync stores their writes. After a reboot their
//! writes are lost, and Ceph keeps their sessions for a minute. The node's files stay in quarantine
//! until the node has synced the mounts, or reported the loss.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use files::Shares;
use futures::future::join_all;
use lease::{FenceOrder, ServerId};
use raft::Consistency;
use storage::{CephMount, Threads};
use tokio::time::sleep;

use super::FenceNode;
use super::mounts::{CephSession, Mounts};

const LOOK_EVERY: Duration = Duration::from_millis(100);
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// The most mounts that the node checks at a time. Each check may hang.
const THREADS_MAX: usize = 16;

impl FenceNode {
    /// Syncs the mounts of the previous process, or reports their loss. Only afterwards may the
    /// node answer that the previous process has no calls.
    pub(super) async fn settle_restart(self: Arc<Self>, server: ServerId, shares: Arc<Shares>) {
        let mut settle = std::pin::pin!(async {
            if let Some(mounts) = self.mounts_of_lost_process(server, &shares).await {
                self.settle_mounts(server, mounts).await;
            }
        });
        // A mount can hang without limit. So the wait also ends with the quarantine, as after a
        // fence. The node can then declare its mounts again.
        while tokio::time::timeout(RETRY_AFTER, &mut settle).await.is_err() {
            if shares.has_incarnation() && self.lost_mounts(server).await.is_some_and(|(lost, _)| lost.is_none()) {
                break;
            }
        }
        self.has_settled_restart.store(true, Ordering::Relaxed);
    }

    /// Reports the unstored writes of an SMB server as lost that this node ran before its restart,
    /// and no longer runs. Returns false if the report may not have reached the table.
    pub(super) async fn settle_former_server(&self, server: ServerId) -> bool {
        let Some((lost, _)) = self.lost_mounts(server).await else { return false };
        let is_own = lost.is_some_and(|mounts| mounts.node == self.coordinator.node());
        !is_own || self.order(server, FenceOrder::LoseWrites).await.is_ok()
    }

    /// Returns the server's declared mounts if one of its incarnations is in quarantine, and
    /// whether the server has a live incarnation. None without a leader.
    async fn lost_mounts(&self, server: ServerId) -> Option<(Option<Mounts>, bool)> {
        let mut table = self.table(Consistency::Linearizable).await.ok()?;
        let own = table.servers.remove(&server).unwrap_or_default();
        let is_lost = own.quarantine.is_some_and(|quarantine| quarantine.lost.is_some());
        Some((Mounts::decode(&own.mounts).filter(|_| is_lost), table.alive.contains(&server)))
    }

    /// The mounts of the previous process. None if that process has stopped in order, was reported
    /// dead, or was fenced.
    async fn mounts_of_lost_process(&self, server: ServerId, shares: &Shares) -> Option<Mounts> {
        loop {
            // The previous incarnation counts as alive until it expires or this process starts a
            // new one.
            let has_begun = shares.has_incarnation();
            match self.lost_mounts(server).await {
                Some((mounts, is_alive)) if mounts.is_some() || has_begun || !is_alive => return mounts,
                Some(_) | None => sleep(LOOK_EVERY).await,
            }
        }
    }

    async fn settle_mounts(&self, server: ServerId, mounts: Mounts) {
        let threads = &Threads::new(THREADS_MAX);
        let evicted = mounts.ceph.iter().map(|(mount, session)| self.evict_if_gone(threads, mount, session.as_ref(), &mounts));
        let has_lost_a_mount = join_all(evicted).await.contains(&true);
        // On the kernel's CephFS client, a sync also waits for the requests whose callers were
        // killed.
        let synced = join_all(mounts.caches.iter().map(|&cache| threads.run(move || cache.sync()))).await;
        if has_lost_a_mount || synced.iter().any(Result::is_err) {
            while let Err(problem) = self.order(server, FenceOrder::LoseWrites).await {
                tracing::debug!(problem, "the table may not know that this node has lost its mounts; the node tries again");
                sleep(LOOK_EVERY).await;
            }
        }
    }

    /// Evicts the session of a mount that is gone, since other mounts wait for its capabilities.
    /// True if the mount may have lost writes.
    async fn evict_if_gone(&self, threads: &Threads, mount: &CephMount, session: Option<&CephSession>, all: &Mounts) -> bool {
        let (looked, caches) = (mount.clone(), all.caches.iter().copied().collect::<Vec<_>>());
        let is_gone = threads.run(move || looked.is_gone(&caches)).await;
        let Some(session) = session.filter(|_| is_gone == Ok(true)) else { return is_gone != Ok(false) };
        let (client, mut has_told) = (mount.client, false);
        while let Err(why) = self.ceph.evict(mount, session, &AtomicBool::new(false)).await {
            if !std::mem::replace(&mut has_told, true) {
                self.tell(format!(
                    "the node cannot evict client.{client}, its mount from before the restart, and tries again: {why}"
                ));
            }
            sleep(RETRY_AFTER).await;
        }
        self.tell(format!("the node has evicted client.{client}, its mount from before the restart"));
        true
    }
}
