//! A node whose `ceph-fuse` has stalled asks for its own fence.
//!
//! The stalled mount keeps its capabilities, so the share can hang on every node, and no node looks worse than the others. Only the machine at fault has
//! messages from Ceph that nobody reads. A mount that merely waits goes on reading them, and an outage of Ceph sends none.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lease::{FenceOrder, ServerId};
use smb::Shares;
use smb::files::Storage;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::FenceNode;
use super::ceph::CEPH_PORTS;
use super::connections::{self, Connection};

const LOOK_EVERY: Duration = Duration::from_millis(250);
/// How long a connection stays unread before its reader counts as stalled. The share has hung for 10 s before that.
const UNREAD_MAX: Duration = Duration::from_secs(2);

/// The unread bytes of each connection, and since when they have not shrunk.
#[derive(Debug, Default)]
struct Unread(BTreeMap<Connection, (u64, Instant)>);

impl Unread {
    /// Notes the present state. True if a connection has not been read for too long.
    fn has_stalled(&mut self, unread: BTreeMap<Connection, u64>, now: Instant) -> bool {
        let since = |connection, bytes| self.0.get(&connection).filter(|(had, _)| *had <= bytes).map_or(now, |(_, since)| *since);
        let of_ceph = unread.into_iter().filter(|(connection, _)| CEPH_PORTS.contains(&connection.peer.port()));
        self.0 = of_ceph.map(|(connection, bytes)| (connection, (bytes, since(connection, bytes)))).collect();
        self.0.values().any(|(_, since)| now - *since >= UNREAD_MAX)
    }
}

impl FenceNode {
    /// Runs until the process ends.
    pub(super) async fn watch_for_stall(self: Arc<Self>, server: ServerId, shares: Arc<Shares>) {
        let mut unread = Unread::default();
        loop {
            sleep(LOOK_EVERY).await;
            if !self.has_hung_fuse_mount(server, &shares).await {
                unread = Unread::default();
                continue;
            }
            let now = spawn_blocking(connections::unread).await.ok().and_then(Result::ok).unwrap_or_default();
            if unread.has_stalled(now, Instant::now()) {
                match self.order(server, FenceOrder::Begin).await {
                    Ok(()) => {
                        self.tell(
                            "this node's ceph-fuse does not read Ceph's messages, so the node has asked for its fence".into(),
                        );
                    }
                    Err(problem) => tracing::debug!(problem, "the node's request for its fence may not be in the log"),
                }
                unread = Unread::default();
            }
        }
    }

    /// True if a served share hangs on a mount of `ceph-fuse` that the leader can evict, and no fence is under way.
    async fn has_hung_fuse_mount(&self, server: ServerId, shares: &Shares) -> bool {
        let storages = shares.iter().filter(|slot| slot.hangs()).filter_map(|slot| slot.storage());
        let hung: Vec<_> =
            storages.filter_map(|storage| if let Storage::Ceph(mount) = storage { Some(mount) } else { None }).collect();
        if hung.is_empty() {
            return false;
        }
        let mounts = self.armed_mounts(server).await;
        mounts.is_some_and(|mounts| hung.iter().any(|mount| mount.is_fuse && mounts.session_of(mount).is_some()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_connection_to_ceph_that_nobody_reads_is_a_stall() {
        for (port, queues, stalls) in [(6800, [10, 10, 30], true), (6800, [30, 10, 30], false), (445, [10, 10, 10], false)] {
            let connection = Connection { local: ([10, 0, 0, 1], 40000).into(), peer: ([10, 0, 0, 9], port).into() };
            let (mut unread, begun) = (Unread::default(), Instant::now());
            let looks = (0..)
                .zip(queues)
                .map(|(look, bytes)| unread.has_stalled([(connection, bytes)].into(), begun + UNREAD_MAX / 2 * look));
            assert_eq!(looks.collect::<Vec<_>>(), [false, false, stalls], "{port}: {queues:?}");
        }
    }
}
