//! A node that loses the cluster fences itself from GlusterFS.
//!
//! A write that the mount has sent waits in the kernel's send queue, and TCP delivers it when the network returns. The node resets such connections
//! before the cluster gives its files away. The mount then fails their calls, and reconnects by itself. Ceph's clients would send the calls again.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use files::Shares;
use storage::Storage;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::connections::{self, Connection};

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// How often the node looks the bricks' hosts up. It cannot do that once it is cut off.
const RESOLVE_EVERY: Duration = Duration::from_secs(60);
/// The mount tries to reconnect every 3 s. A brick that it has not reached by this time is down, or has another port.
const RECONNECTS_WITHIN: Duration = Duration::from_secs(10);
/// The ports from which glusterd gives one to each brick, by default.
const BRICK_PORTS: std::ops::RangeInclusive<u16> = 49152..=65535;

/// The bricks whose connections the node has reset. It serves no remote share until its mount has them again.
struct LostBricks {
    peers: BTreeSet<SocketAddr>,
    /// When the node was last cut off.
    cut_off_at: Instant,
}

impl LostBricks {
    fn add(&mut self, shares: &Shares, brick: SocketAddr) {
        self.peers.insert(brick);
        self.cut_off_at = Instant::now();
        shares.suspend_for_reset(true);
    }

    /// The shares come back one look after the last brick, which leaves the mount time for its handshake.
    async fn look(&mut self, shares: &Shares) {
        if self.peers.is_empty() {
            return shares.suspend_for_reset(false);
        }
        if shares.is_cut_off() {
            self.cut_off_at = Instant::now();
        }
        let connected = spawn_blocking(connections::peers).await.ok().and_then(Result::ok).unwrap_or_default();
        self.peers.retain(|brick| !connected.contains(brick) && self.cut_off_at.elapsed() < RECONNECTS_WITHIN);
    }
}

/// Runs until the process ends.
pub(super) async fn watch(shares: Arc<Shares>) {
    let addresses = tokio::sync::watch::Sender::new(BTreeMap::new());
    let (mut before, mut has_warned) = (BTreeMap::new(), false);
    let reset = async {
        let mut lost = LostBricks { peers: BTreeSet::new(), cut_off_at: Instant::now() };
        loop {
            // An aligned sleep can be very short. A busy GlusterFS brick would then seem stuck.
            let has_bricks = !addresses.borrow().is_empty();
            sleep(if has_bricks { LOOK_EVERY } else { tenure_sdk::aligned::until_next(LOOK_EVERY) }).await;
            lost.look(&shares).await;
            if addresses.borrow().is_empty() || !shares.is_cut_off() || shares.volumes_at_work().is_empty() {
                before.clear();
                continue;
            }
            let bricks: BTreeSet<IpAddr> = addresses.borrow().values().flatten().copied().collect();
            let mut stuck = spawn_blocking(connections::stuck).await.ok().and_then(Result::ok).unwrap_or_default();
            stuck.retain(|Connection { peer, .. }, _| {
                bricks.contains(&peer.ip().to_canonical()) && BRICK_PORTS.contains(&peer.port())
            });
            // A busy brick can close its window for a moment, so one look is not enough.
            let earlier = std::mem::replace(&mut before, stuck.clone());
            for (connection, bytes) in
                stuck.into_iter().filter(|(connection, bytes)| earlier.get(connection).is_some_and(|had| had <= bytes))
            {
                let brick = connection.peer;
                match connection.reset() {
                    Ok(()) => {
                        lost.add(&shares, brick);
                        tracing::warn!(%brick, bytes, "the node is cut off, and has reset a connection to GlusterFS so that no write lands late");
                    }
                    Err(error) if !std::mem::replace(&mut has_warned, true) => {
                        tracing::warn!(%brick, %error, "the node cannot reset a connection to GlusterFS, so a write may land late; that takes CAP_NET_ADMIN");
                    }
                    Err(_) => {}
                }
            }
        }
    };
    tokio::join!(reset, resolve(&shares, &addresses));
}

/// Keeps the addresses of the bricks' hosts. A host keeps its last ones if the lookup fails.
async fn resolve(shares: &Shares, addresses: &tokio::sync::watch::Sender<BTreeMap<String, Vec<IpAddr>>>) {
    let mut due: BTreeMap<String, Instant> = BTreeMap::new();
    loop {
        let hosts =
            shares.iter().filter_map(|slot| if let Some(Storage::Gluster(hosts)) = slot.storage() { Some(hosts) } else { None });
        for host in hosts.flatten().collect::<BTreeSet<String>>() {
            if due.get(&host).is_none_or(|due| *due <= Instant::now()) {
                due.insert(host.clone(), Instant::now() + RESOLVE_EVERY);
                if let Ok(found) = tokio::net::lookup_host((host.clone(), 0)).await {
                    addresses.send_modify(|known| drop(known.insert(host, found.map(|address| address.ip()).collect())));
                }
            }
        }
        sleep(Duration::from_secs(1)).await;
    }
}
