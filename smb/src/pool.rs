//! The address pool: addresses that the lease table lends to this node's SMB server, and that go to another node with their clients.
//!
//! A client must not notice the loss of its connection before the next node answers for the address. Its first SYN would be lost or refused, and it would
//! wait one to three seconds for the next. So the old node closes nothing, and the new node resets the connection.

mod address;
mod announce;
mod clients;
mod held;
mod holder;
mod netlink;
mod network;
mod reports;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use lease::{Incarnation, NodeId, ServerId};
use parking_lot::{Mutex, MutexGuard};
use rpc::proto::v1 as pb;
use rpc::{NearPool, Ready};
use tokio::sync::watch;

pub use self::address::PoolAddress;
use self::clients::Handover;
pub use self::clients::{Client, reset};
pub(crate) use self::holder::hold;
pub use self::netlink::remove;
pub use self::network::check;
pub(crate) use self::reports::report_connections;

/// How long the next node has to reset the connections of an address. Then the old node does.
pub const RESET_AFTER: Duration = Duration::from_millis(250);
/// The longest that a connection stays open without being served. Its client goes on reading from its cache until then.
pub const RESET_WITHIN: Duration = Duration::from_secs(1);
/// How long a node that is drained or stops waits until it has given its addresses away.
const DRAIN_WAIT_MAX: Duration = Duration::from_secs(3);

/// The local and the client's end of each connection, by the node that has reported it.
type Reported = BTreeMap<NodeId, Vec<(SocketAddr, SocketAddr)>>;

/// The pool of one node. It may have no addresses.
#[derive(Debug)]
pub struct Pool {
    pub(crate) addresses: Vec<PoolAddress>,
    pub(crate) server: ServerId,
    pub(crate) ready: watch::Receiver<Ready>,
    drained: watch::Sender<bool>,
    /// The table may lend addresses to this server.
    offering: watch::Sender<bool>,
    problems: watch::Sender<BTreeMap<IpAddr, String>>,
    holdings: watch::Sender<Holdings>,
    reported: Mutex<Reported>,
}

/// All that another process has to know to clean up after the node's death.
#[derive(Debug, Default)]
pub struct Holdings {
    /// The newest life of the SMB server.
    pub life: Option<Incarnation>,
    /// Connections to pool addresses, each under a number that is used once.
    pub clients: BTreeMap<u64, Arc<Client>>,
    held: BTreeMap<IpAddr, (PoolAddress, Handover)>,
    client_last: u64,
}

impl Holdings {
    /// The addresses that are on the machine.
    pub fn addresses(&self) -> impl Iterator<Item = &PoolAddress> {
        self.held.values().map(|(address, _)| address)
    }
}

impl Pool {
    /// The pool of an SMB server, whose node says through `ready` whether it follows the log.
    pub fn new(addresses: Vec<PoolAddress>, server: ServerId, ready: watch::Receiver<Ready>) -> Pool {
        let (drained, offering, problems, holdings, reported) = Default::default();
        Pool { addresses, server, ready, drained, offering, problems, holdings, reported }
    }

    /// Removes the addresses that an earlier process has left, before a client can connect to one that is about to expire.
    pub(crate) fn remove_leftovers(&self) {
        for address in &self.addresses {
            // A node that may not do this says so when it looks at its interfaces.
            remove(address).ok();
        }
    }

    /// The holdings, now and later.
    pub fn holdings(&self) -> watch::Receiver<Holdings> {
        self.holdings.subscribe()
    }

    pub(crate) fn is_drained(&self) -> bool {
        *self.drained.borrow()
    }

    fn reported(&self) -> MutexGuard<'_, Reported> {
        self.reported.lock()
    }
}

impl NearPool for Pool {
    fn statuses(&self) -> Vec<pb::AddressStatus> {
        let (holdings, problems) = (self.holdings.borrow(), self.problems.borrow());
        let status = |PoolAddress { ip, interface, .. }: &PoolAddress| pb::AddressStatus {
            address: ip.to_string(),
            interface: interface.clone(),
            server: self.server.get(),
            held: holdings.held.contains_key(ip),
            connections: holdings.clients.values().filter(|client| client.local.ip() == *ip).count() as u64,
            problem: problems.get(ip).cloned().unwrap_or_default(),
        };
        self.addresses.iter().map(status).collect()
    }

    fn note_connections(&self, node: NodeId, mut connections: Vec<(SocketAddr, SocketAddr)>) {
        connections.retain(|(local, _)| self.addresses.iter().any(|address| address.ip == local.ip()));
        let mut reported = self.reported();
        if connections.is_empty() {
            reported.remove(&node);
        } else {
            reported.insert(node, connections);
        }
    }

    fn drain(&self, drained: bool) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.drained.send_replace(drained);
            // Without a quorum the addresses expire.
            tokio::time::timeout(DRAIN_WAIT_MAX, self.offering.subscribe().wait_for(|offering| !drained || !offering)).await.ok();
        })
    }
}
