//! A node that has lost its network to Ceph hands over its leadership and asks for its own fence.
//!
//! The node's mount keeps its capabilities. So calls can hang on every other node, while this node
//! may have no call at all. Only new connections show which node is at fault. A daemon *greets* a
//! node by sending Ceph's banner. A node is cut off if a daemon greets most nodes, but not this
//! one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use files::Shares;
use futures::future::join_all;
use lease::{FenceOrder, ServerId};
use rpc::proto::v1 as pb;
use storage::Storage;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use super::{FenceNode, connections};

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How often the node lists the machine's connections while it knows no daemon, or has trouble with
/// one. A listing takes 10 ms of a processor, and more on a server with many clients.
const LIST_EVERY: Duration = Duration::from_secs(5);
/// How often it does so otherwise.
const LIST_EVERY_WHILE_WELL: Duration = Duration::from_secs(25);
const GREETS_WITHIN: Duration = Duration::from_secs(1);
/// How long another node may take for its connections and its answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// A call counts as slow after this time.
const SLOW_AFTER: Duration = Duration::from_secs(2);
/// How long the node may be cut off before it asks for its fence. A shorter cut only delays
/// clients, whereas an eviction loses the mount's unstored writes.
pub(super) const CUT_MAX: Duration = Duration::from_secs(7);
/// The node forgets a peer after this long without a connection, unless it is cut off from the
/// peer.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(30);
/// The ports of Ceph's OSDs and metadata servers, by default.
const CEPH_PORTS: std::ops::RangeInclusive<u16> = 6800..=7568;
const MONITOR_PORTS: [u16; 2] = [3300, 6789];
const DAEMONS_MAX: usize = 256;
/// Both versions of Ceph's protocol begin with these bytes.
const BANNER: [u8; 6] = *b"ceph v";

/// The peers of this machine's connections that have a port of Ceph.
#[derive(Debug, Default)]
struct Peers {
    /// For each peer: when it last had a connection, and whether it greeted at the first attempt.
    known: BTreeMap<SocketAddr, (Instant, bool)>,
    listed_at: Option<Instant>,
    /// For each daemon: since when it has greeted most nodes in every round, and never this node.
    cut_since: BTreeMap<SocketAddr, Instant>,
}

impl Peers {
    /// Notes a round that began at `begun`. True if the node has been cut off from a daemon for too
    /// long.
    fn note_round(&mut self, cut: &BTreeSet<SocketAddr>, begun: Instant, now: Instant) -> bool {
        self.cut_since = cut.iter().map(|daemon| (*daemon, self.cut_since.get(daemon).copied().unwrap_or(begun))).collect();
        self.cut_since.values().any(|since| now - *since >= CUT_MAX)
    }

    fn has_daemon(&self) -> bool {
        self.known.values().any(|(_, is_daemon)| *is_daemon)
    }

    async fn refresh(&mut self, members: &[String]) {
        let (now, connected) =
            (Instant::now(), spawn_blocking(connections::peers).await.ok().and_then(Result::ok).unwrap_or_default());
        let connected: BTreeSet<_> =
            connected.into_iter().filter(|peer| has_port_of_ceph(*peer) && !has_port_of_node(*peer, members)).collect();
        let greeting = greet(connected.iter().filter(|peer| !self.known.contains_key(peer)).copied().collect()).await;
        for peer in connected {
            let (seen, is_daemon) = self.known.entry(peer).or_insert((now, greeting.contains(&peer)));
            // A peer that has not greeted is forgotten after a while, and so gets another attempt.
            *seen = if *is_daemon { now } else { *seen };
        }
        self.known.retain(|peer, (seen, _)| now - *seen < FORGOTTEN_AFTER || self.cut_since.contains_key(peer));
        self.listed_at = Some(now);
    }

    /// The daemons that do not greet this node. Without `asks_all`, only one daemon is asked.
    async fn silent(&self, asks_all: bool) -> BTreeSet<SocketAddr> {
        let daemons = self.known.iter().filter(|(_, (_, is_daemon))| *is_daemon).map(|(peer, _)| *peer);
        let asked: BTreeSet<SocketAddr> = daemons.take(if asks_all { DAEMONS_MAX } else { 1 }).collect();
        &asked - &greet(asked.clone()).await
    }
}

/// True if a peer may be an OSD or a metadata server. The nodes' default port lies in their range.
pub(super) fn may_be_ceph_server(peer: SocketAddr, members: &[String]) -> bool {
    CEPH_PORTS.contains(&peer.port()) && !has_port_of_node(peer, members)
}

fn has_port_of_node(peer: SocketAddr, members: &[String]) -> bool {
    members.iter().any(|member| member.ends_with(&format!(":{}", peer.port())))
}

fn has_port_of_ceph(peer: SocketAddr) -> bool {
    CEPH_PORTS.contains(&peer.port()) || MONITOR_PORTS.contains(&peer.port())
}

/// Connects to the daemons, and returns each that sends Ceph's banner in time. The node sends no
/// data.
pub(super) async fn greet(daemons: BTreeSet<SocketAddr>) -> BTreeSet<SocketAddr> {
    let asked: Vec<SocketAddr> = daemons.into_iter().filter(|daemon| has_port_of_ceph(*daemon)).take(DAEMONS_MAX).collect();
    join_all(asked.into_iter().map(if_it_greets)).await.into_iter().flatten().collect()
}

async fn if_it_greets(daemon: SocketAddr) -> Option<SocketAddr> {
    let mut banner = [0; BANNER.len()];
    let read = timeout(GREETS_WITHIN, async { TcpStream::connect(daemon).await?.read_exact(&mut banner).await }).await;
    (matches!(read, Ok(Ok(_))) && banner == BANNER).then_some(daemon)
}

/// True if a call of this node to CephFS has been under way for seconds.
pub(super) fn has_slow_call(shares: &Shares) -> bool {
    let on_ceph = shares.iter().filter(|slot| matches!(slot.storage(), Some(Storage::Ceph(_))));
    on_ceph.filter_map(|slot| slot.oldest_call()).any(|begun| begun.elapsed() >= SLOW_AFTER)
}

impl FenceNode {
    /// Checks whether this node reaches Ceph, until the process ends.
    pub(super) async fn watch_reach(self: Arc<Self>, server: ServerId, shares: Arc<Shares>) {
        let (mut peers, mut silent, mut evicted) = (Peers::default(), BTreeSet::new(), BTreeSet::new());
        loop {
            sleep(LOOK_EVERY).await;
            if !shares.iter().any(|slot| matches!(slot.storage(), Some(Storage::Ceph(_)))) {
                continue;
            }
            let (members, begun) = (self.other_members().await, Instant::now());
            let is_slow = has_slow_call(&shares);
            let is_well = !is_slow && silent.is_empty() && peers.has_daemon();
            let list_every = if is_well { LIST_EVERY_WHILE_WELL } else { LIST_EVERY };
            if peers.listed_at.is_none_or(|at| at.elapsed() >= list_every) {
                peers.refresh(&members).await;
            }
            silent = peers.silent(is_slow || !silent.is_empty()).await;
            if is_slow && silent.is_empty() && peers.has_daemon() {
                self.evict_absent(server, &shares, &mut evicted).await;
            }
            let (witnesses, is_slow_elsewhere) = self.greet_elsewhere(&members, &silent).await;
            shares.note_ceph_daemon_away(witnesses.values().any(|count| *count == 0));
            // A majority has to reach the daemon. One witness is too few, because a node that is
            // cut off still reaches the daemons on its own machine.
            let cut = witnesses.into_iter().filter(|(_, count)| 2 * count > members.len() + 1).map(|(daemon, _)| daemon).collect();
            if peers.note_round(&cut, begun, Instant::now()) {
                // Only a leader that reaches Ceph can evict a mount.
                if self.leads()
                    && let Err(error) = self.coordinator.transfer_leadership(None).await
                {
                    tracing::debug!(%error, "no other node takes over from a leader that cannot reach Ceph");
                }
                if is_slow || is_slow_elsewhere {
                    self.ask_for_own_fence(server, &shares, &cut).await;
                }
            }
        }
    }

    pub(super) async fn other_members(&self) -> Vec<String> {
        let members = self.coordinator.status().await.map(|status| status.members).unwrap_or_default().into_iter();
        members.filter(|member| member.node != self.coordinator.node()).map(|member| member.member.address).collect()
    }

    /// Returns how many other nodes each daemon greets, and whether any other node has a slow call.
    async fn greet_elsewhere(&self, members: &[String], daemons: &BTreeSet<SocketAddr>) -> (BTreeMap<SocketAddr, usize>, bool) {
        let request = pb::GreetCephRequest { daemons: daemons.iter().map(ToString::to_string).collect() };
        let (others, asked) = (self.others.clone().within(ANSWER_WITHIN), members.iter().filter(|_| !daemons.is_empty()));
        let answers = join_all(asked.map(|member| others.greet_ceph(member, request.clone()))).await;
        let witnesses =
            |daemon: &SocketAddr| answers.iter().flatten().filter(|answer| answer.daemons.contains(&daemon.to_string())).count();
        (
            daemons.iter().map(|daemon| (*daemon, witnesses(daemon))).collect(),
            answers.iter().flatten().any(|answer| answer.has_slow_call),
        )
    }

    /// Asks for this node's fence. Does nothing if the node serves no share on an evictable mount,
    /// as after a fence.
    async fn ask_for_own_fence(&self, server: ServerId, shares: &Shares, cut: &BTreeSet<SocketAddr>) {
        let (Some(mounts), Some(daemon)) = (self.armed_mounts(server).await, cut.first()) else { return };
        let mut storages = shares.iter().filter(|slot| slot.served_now().is_some()).filter_map(|slot| slot.storage());
        if storages.any(|storage| matches!(storage, Storage::Ceph(mount) if mounts.session_of(&mount).is_some())) {
            match self.order(server, FenceOrder::Begin).await {
                Ok(()) => self.tell(format!(
                    "this node cannot reach Ceph at {daemon}, and the others can, so the node has asked for its fence"
                )),
                Err(problem) => {
                    tracing::debug!(problem, "the node's request for its fence may not be in the log");
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_no_server_of_ceph() {
        let is_server = |port| may_be_ceph_server(([10, 0, 0, 2], port).into(), &["nas2:7101".to_owned()]);
        assert_eq!([6800, 7101, 445].map(is_server), [true, false, false]);
    }

    #[test]
    fn only_an_unbroken_cut_from_one_daemon_counts() {
        let [one, other] = [6800, 6801].map(|port| BTreeSet::from([SocketAddr::from(([10, 0, 0, 9], port))]));
        let none = BTreeSet::new();
        for (rounds, is_cut) in [([&one, &one, &one], true), ([&one, &none, &one], false), ([&one, &other, &other], false)] {
            let (mut peers, begun) = (Peers::default(), Instant::now());
            let at = |round: u32| begun + CUT_MAX / 2 * round;
            let verdicts: Vec<bool> = (0..).zip(rounds).map(|(round, cut)| peers.note_round(cut, at(round), at(round))).collect();
            assert_eq!(verdicts, [false, false, is_cut], "{rounds:?}");
        }
    }
}
