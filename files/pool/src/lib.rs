//! The address pool: addresses that the lease table lends to this node's SMB server, and that go to another node with their clients.
//!
//! A client must not notice the loss of its connection before the next node answers for the address. Its first SYN would be lost or refused, and it would
//! wait one to three seconds for the next. So the old node closes nothing, and the new node resets the connection.

mod address;
mod announce;
mod channels;
mod clients;
pub mod datagrams;
mod holder;
mod netlink;
mod network;
mod owned;
mod probe;
mod reports;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

pub use self::address::PoolAddress;
pub use self::channels::{Link, Offer, Selector};
use self::clients::Handover;
pub use self::clients::{Client, reset};
pub use self::netlink::remove;
pub use self::network::{check, interface_for};
use files::{Service, Shares};
use futures::future::BoxFuture;
use lease::{Incarnation, NodeId, ServerId};
use parking_lot::{Mutex, MutexGuard};
use rpc::proto::v1 as pb;
use rpc::{NearPool, NearTable, Ready};
use tenure_sdk::Admin;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;

/// How long the next node has to reset the connections of an address. Then the old node does.
pub const RESET_AFTER: Duration = Duration::from_millis(250);
/// The longest that a connection stays open without being served. Its client goes on reading from its cache until then.
pub const RESET_WITHIN: Duration = Duration::from_secs(1);
/// Connections that may wait for a listener, as far as `net.core.somaxconn` allows. All clients of a lost node come at once, and one that finds the
/// queue full waits a second.
const BACKLOG: u32 = 65_535;
const DRAINED: &str = "the node is drained";
/// How long a node that is drained or stops waits until it has given its addresses away.
const DRAIN_WAIT_MAX: Duration = Duration::from_secs(3);

/// The last report of each node that had any connections.
type Reported = BTreeMap<NodeId, Report>;

#[derive(Debug)]
struct Report {
    /// The local and the client's end of each connection.
    connections: Vec<(SocketAddr, SocketAddr)>,
    /// The node has reported no connections since. After a reboot, these clients may still wait.
    is_former: bool,
}

/// A listener for clients, with a long queue.
pub fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// A listener on an address of the pool, with the port of the listener at `own`. None if that one
/// already takes the address's connections.
pub fn listen_at_pool_address(ip: IpAddr, own: SocketAddr) -> std::io::Result<Option<TcpListener>> {
    if own.ip().is_unspecified() && (own.is_ipv6() || ip.is_ipv4()) {
        return Ok(None);
    }
    let socket = if ip.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    // It listens before the address is there, so that no client is refused.
    rustix::net::sockopt::set_ip_freebind(&socket, true)?;
    socket.bind(SocketAddr::new(ip, own.port()))?;
    socket.listen(BACKLOG).map(Some)
}

/// The pool of one node. It may have no addresses.
#[derive(Debug)]
pub struct Pool {
    addresses: watch::Sender<Arc<[PoolAddress]>>,
    /// The SMB server of this node.
    pub server: ServerId,
    /// Whether the node follows the log.
    pub ready: watch::Receiver<Ready>,
    drained: watch::Sender<bool>,
    /// The table may lend addresses to this server.
    offering: watch::Sender<bool>,
    problems: watch::Sender<BTreeMap<IpAddr, String>>,
    /// The results of the probes for other machines with an address.
    verdicts: watch::Sender<BTreeMap<IpAddr, probe::Verdict>>,
    unprobed: Mutex<BTreeSet<IpAddr>>,
    holdings: watch::Sender<Holdings>,
    reported: Mutex<Reported>,
    channels: channels::Channels,
}

/// How a front end takes the connections to an address.
#[derive(Clone)]
pub struct Listeners {
    /// The address of its own listener. The pool listens on the same port, unless that listener covers the pool's addresses.
    pub address: SocketAddr,
    /// Takes connections until the future is dropped, and passes each to [`Pool::serve`].
    pub accept: Arc<dyn Fn(TcpListener) -> BoxFuture<'static, ()> + Send + Sync>,
    /// The node's shares.
    pub shares: Arc<Shares>,
    /// The present incarnation of the node's file service.
    pub service: watch::Receiver<Option<Arc<Service>>>,
}

/// All that another process has to know to clean up after the node's death.
#[derive(Debug, Default)]
pub struct Holdings {
    /// The newest life of the SMB server.
    pub life: Option<Incarnation>,
    /// Connections to pool addresses, each under a number that is used once.
    pub clients: BTreeMap<u64, Arc<Client>>,
    held: BTreeMap<IpAddr, (PoolAddress, Handover)>,
    /// The addresses that have left the machine at least once.
    given_up: BTreeSet<IpAddr>,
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
        let (drained, offering, problems, holdings, reported, channels) = Default::default();
        Pool {
            addresses: watch::Sender::new(addresses.into()),
            server,
            ready,
            drained,
            offering,
            problems,
            verdicts: watch::Sender::default(),
            unprobed: Mutex::default(),
            holdings,
            reported,
            channels,
        }
    }

    /// The addresses that any node may take.
    pub fn addresses(&self) -> Arc<[PoolAddress]> {
        Arc::clone(&self.addresses.borrow())
    }

    /// Replaces them. Those that stay keep their clients.
    pub fn set_addresses(&self, addresses: Vec<PoolAddress>) {
        if *self.addresses() != *addresses {
            self.addresses.send_replace(addresses.into());
        }
    }

    /// Waits until the pool has an address.
    async fn until_in_use(&self) {
        // The sender lives as long as the pool.
        drop(self.addresses.subscribe().wait_for(|addresses| !addresses.is_empty()).await);
    }

    /// Waits until the machine has no address that has left the pool.
    pub async fn settled(&self) {
        let listed = self.addresses();
        let is_settled = |holdings: &Holdings| holdings.addresses().all(|held| listed.contains(held));
        drop(self.holdings.subscribe().wait_for(is_settled).await);
    }

    /// Removes the addresses that an earlier process has left, before a client can connect to one that is about to expire.
    pub fn remove_leftovers(&self) {
        for address in self.addresses().iter() {
            // A node that may not do this says so when it looks at its interfaces.
            remove(address).ok();
        }
    }

    /// Holds the addresses that the table lends to this node, and tells the other nodes of their connections. It runs until it is dropped.
    pub fn run(self: Arc<Self>, near: NearTable, others: Admin, listeners: Listeners) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            tokio::join!(holder::hold(&self, &near, &listeners), reports::report_connections(&self, &near, others));
        })
    }

    /// The holdings, now and later.
    pub fn holdings(&self) -> watch::Receiver<Holdings> {
        self.holdings.subscribe()
    }

    /// True while the node takes no addresses.
    pub fn is_drained(&self) -> bool {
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
            // A drained node's SMB server moves to another node, and has no contact meanwhile.
            problem: if self.is_drained() { DRAINED.to_owned() } else { problems.get(ip).cloned().unwrap_or_default() },
        };
        self.addresses().iter().map(status).collect()
    }

    fn note_connections(&self, node: NodeId, mut connections: Vec<(SocketAddr, SocketAddr)>) {
        let addresses = self.addresses();
        connections.retain(|(local, _)| addresses.iter().any(|address| address.ip == local.ip()));
        let mut reported = self.reported();
        if connections.is_empty() {
            reported.entry(node).and_modify(|last| last.is_former = true);
        } else {
            reported.insert(node, Report { connections, is_former: false });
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
