//! The addresses that a node offers a client for further channels of its session (MS-SMB2 3.3.5.15.11).
//!
//! All channels of a session have to reach one node. So the node offers an address that can move
//! only to a client that has come to it. It offers no further address in the cluster's own network,
//! where the traffic of clients would delay Raft.

mod links;
#[cfg(test)]
mod tests;

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::join_all;
use ipnet::IpNet;
use rpc::NearTable;
use tokio::net::{UdpSocket, lookup_host};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

pub use self::links::Link;
use crate::Pool;
use crate::netlink::{self, Present};

/// How long the node answers from one look at its interfaces. Thousands of clients may ask at once.
const KEPT_FOR: Duration = Duration::from_secs(2);
/// How long the node waits for the address of a member that it knows by name.
const RESOLVES_WITHIN: Duration = Duration::from_secs(1);

/// An entry of the key `smb.multichannel`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selector {
    /// All addresses of the interface with this name.
    Interface(String),
    /// The addresses in this network.
    Network(IpNet),
}

/// An address for further channels.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Offer {
    /// The address.
    pub address: IpAddr,
    /// Its interface.
    pub link: Link,
}

/// The node's settings, and its last look at the machine.
#[derive(Debug, Default)]
pub(crate) struct Channels {
    settings: OnceLock<Settings>,
    known: Mutex<Option<(Instant, Arc<Machine>)>>,
}

#[derive(Debug, Default)]
struct Settings {
    /// The address on which the node listens for other nodes.
    cluster: Option<IpAddr>,
    only: Option<Vec<Selector>>,
}

#[derive(Debug, Default)]
struct Machine {
    /// The addresses on interfaces that run.
    addresses: Vec<(Present, Link)>,
    /// The addresses from which the node reaches the other members.
    toward_members: Vec<IpAddr>,
}

impl Pool {
    /// Names the node's address in the cluster, and narrows the offers to those that a selector matches. The first call counts.
    pub fn set_channels(&self, cluster: IpAddr, only: Option<Vec<Selector>>) {
        self.channels.settings.get_or_init(|| Settings { cluster: Some(cluster), only });
    }

    /// False if the operator has switched multichannel off on this node.
    pub fn may_offer_channels(&self) -> bool {
        self.channels.settings.get().and_then(|settings| settings.only.as_ref()).is_none_or(|only| !only.is_empty())
    }

    /// The offers for a client that has come to `local`, through a listener on `listen`. The fastest is first.
    pub async fn offers(&self, (listen, local): (IpAddr, IpAddr), near: &NearTable) -> Vec<Offer> {
        let mut known = self.channels.known.lock().await;
        let machine = match known.as_ref().filter(|(at, _)| at.elapsed() < KEPT_FOR) {
            Some((_, machine)) => Arc::clone(machine),
            None => Arc::clone(&known.insert((Instant::now(), Arc::new(Machine::read(near).await))).1),
        };
        drop(known);
        let pool: Vec<IpAddr> = self.addresses().iter().map(|address| address.ip).collect();
        machine.offers((listen, local), &pool, self.channels.settings.get().unwrap_or(&Settings::default()))
    }
}

impl Machine {
    async fn read(near: &NearTable) -> Machine {
        let members = near.other_members().await.unwrap_or_default();
        let sources = join_all(members.iter().map(|(_, address)| timeout(RESOLVES_WITHIN, source_toward(address)))).await;
        let toward_members = sources.into_iter().flatten().flatten().collect();
        match (netlink::list(), links::running().await) {
            (Ok(all), Ok(links)) => {
                let addresses = all.into_iter().filter_map(|found| Some((found, links.get(&found.interface)?.clone())));
                Machine { addresses: addresses.collect(), toward_members }
            }
            (Err(error), _) | (_, Err(error)) => {
                tracing::debug!(%error, "cannot list the interfaces; each client is offered only the address that it has come to");
                Machine::default()
            }
        }
    }

    fn offers(&self, (listen, local): (IpAddr, IpAddr), pool: &[IpAddr], settings: &Settings) -> Vec<Offer> {
        let is_of_cluster = |ip: &IpAddr| self.toward_members.contains(ip) || settings.cluster == Some(*ip);
        let of_cluster = self.addresses.iter().map(|(found, _)| found).filter(|found| is_of_cluster(&found.ip));
        let cluster: Vec<IpNet> = of_cluster.filter_map(Present::network).collect();
        let is_served = |ip: IpAddr| listen.is_unspecified() && (listen.is_ipv6() || ip.is_ipv4());
        let others = self.addresses.iter().filter(|(found, _)| {
            found.ip != local && found.is_steady() && is_served(found.ip) && !cluster.iter().any(|net| net.contains(&found.ip))
        });
        // Clients use the network of the address that one has come to, even if the cluster does too.
        let own = self.addresses.iter().find(|(found, _)| found.ip == local);
        let own = own.map_or_else(Link::default, |(_, link)| link.clone());
        let all = std::iter::once((local, own)).chain(others.map(|(found, link)| (found.ip, link.clone())));
        let mut offers: Vec<Offer> = all.map(|(address, link)| Offer { address, link }).collect();
        let is_selected = |offer: &Offer| settings.only.as_ref().is_none_or(|only| only.iter().any(|one| one.matches(offer)));
        offers.retain(|offer| (offer.address == local || !pool.contains(&offer.address)) && is_selected(offer));
        offers.sort_by_key(|offer| std::cmp::Reverse(offer.link.bits_per_second));
        offers
    }
}

/// The address that the kernel would choose for a connection to a member. No packet is sent.
async fn source_toward(member: &str) -> Option<IpAddr> {
    let peer = lookup_host(member).await.ok()?.next()?;
    let any: IpAddr = if peer.is_ipv4() { [0; 4].into() } else { [0_u8; 16].into() };
    let socket = UdpSocket::bind(SocketAddr::new(any, 0)).await.ok()?;
    socket.connect(peer).await.ok()?;
    Some(socket.local_addr().ok()?.ip())
}

impl Selector {
    fn matches(&self, offer: &Offer) -> bool {
        match self {
            Selector::Interface(name) => *name == offer.link.name,
            Selector::Network(network) => network.contains(&offer.address),
        }
    }
}

impl FromStr for Selector {
    type Err = String;

    fn from_str(written: &str) -> Result<Selector, String> {
        let text = written.trim();
        if let Ok(network) = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)) {
            return Ok(Selector::Network(network));
        }
        // The rules of dev_valid_name() in Linux. A name of digits and dots is a mistyped address.
        let is_name = (1..16).contains(&text.len())
            && !text.contains(|letter: char| "/:,;*".contains(letter) || letter.is_whitespace())
            && !text.chars().all(|letter| letter.is_ascii_digit() || letter == '.');
        let advice = r#"write one in each entry, as in ["eth1", "10.0.2.0/24"]"#;
        is_name
            .then(|| Selector::Interface(text.to_owned()))
            .ok_or_else(|| format!("'{written}' is no interface, address or network; {advice}"))
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Selector::Interface(name) => name.fmt(f),
            Selector::Network(network) => network.fmt(f),
        }
    }
}
