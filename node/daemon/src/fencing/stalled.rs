//! A node whose `ceph-fuse` has stalled asks for its own fence.
//!
//! The stalled mount keeps its capabilities, so the share can hang on every node, and no node looks worse than the others. Only the machine at fault has
//! messages from Ceph that nobody reads. A mount that merely waits goes on reading them, and an outage of Ceph sends none.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use files::Shares;
use lease::{FenceOrder, ServerId};
use storage::Storage;
use tenure_sdk::aligned;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use super::FenceNode;
use super::connections::{self, Connection};
use super::reach::{greet, may_be_ceph_server};

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// How long a connection stays unread before its reader counts as stalled. The share has hung for 10 s before that.
const UNREAD_MAX: Duration = Duration::from_secs(2);

/// The unread bytes of each connection, and since when they have not shrunk.
#[derive(Debug, Default)]
struct Unread(BTreeMap<Connection, (u64, Instant)>);

impl Unread {
    /// Notes the present state. Returns the peers whose connections have been unread for too long.
    fn stalled_peers(&mut self, unread: BTreeMap<Connection, u64>, now: Instant) -> BTreeSet<SocketAddr> {
        let since = |connection, bytes| self.0.get(&connection).filter(|(had, _)| *had <= bytes).map_or(now, |(_, since)| *since);
        self.0 = unread.into_iter().map(|(connection, bytes)| (connection, (bytes, since(connection, bytes)))).collect();
        self.0.iter().filter(|(_, (_, since))| now - *since >= UNREAD_MAX).map(|(connection, _)| connection.peer).collect()
    }
}

impl FenceNode {
    /// Runs until the process ends.
    pub(super) async fn watch_for_stall(self: Arc<Self>, server: ServerId, shares: Arc<Shares>) {
        let mut unread = Unread::default();
        loop {
            aligned::sleep_until_next(LOOK_EVERY).await;
            // A stalled daemon of Ceph on this machine leaves its connections unread too.
            if shares.is_ceph_daemon_away() || !self.has_hung_fuse_mount(server, &shares).await {
                unread = Unread::default();
                continue;
            }
            let now = spawn_blocking(connections::unread).await.ok().and_then(Result::ok).unwrap_or_default();
            let (mut peers, members) = (unread.stalled_peers(now, Instant::now()), self.other_members().await);
            peers.retain(|peer| may_be_ceph_server(*peer, &members));
            // Any program can use a port of that range, so the peer has to send Ceph's banner.
            if !greet(peers).await.is_empty() {
                match self.order(server, FenceOrder::Begin).await {
                    Ok(()) => {
                        self.tell(
                            "this node's ceph-fuse does not read Ceph's messages, so the node has asked for its fence".into(),
                        );
                    }
                    Err(problem) => {
                        tracing::debug!(problem, "the node's request for its fence may not be in the log");
                    }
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
    fn only_a_connection_that_nobody_reads_is_a_stall() {
        for (queues, stalls) in [([10, 10, 30], true), ([30, 10, 30], false)] {
            let connection = Connection { local: ([10, 0, 0, 1], 40000).into(), peer: ([10, 0, 0, 9], 6800).into() };
            let (mut unread, begun) = (Unread::default(), Instant::now());
            let looks = (0..)
                .zip(queues)
                .map(|(look, bytes)| !unread.stalled_peers([(connection, bytes)].into(), begun + UNREAD_MAX / 2 * look).is_empty());
            assert_eq!(looks.collect::<Vec<_>>(), [false, false, stalls], "{queues:?}");
        }
    }
}
