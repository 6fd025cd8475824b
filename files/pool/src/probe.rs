//! Asks the network whether another machine has an address, before the cluster first takes it
//! (RFC 5227, section 2.1; RFC 4862, section 5.4).

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use etherparse::{ArpHardwareId, ArpOperation, ArpPacket, EtherType, Icmpv6Type, PacketBuilder};
use nix::sys::socket::{LinkAddr, MsgFlags};
use rustix::io::Errno;
use rustix::net::{AddressFamily, RecvFlags, SocketFlags, SocketType, eth, ipproto, recv, socket_with, sockopt};

use super::network::Network;
use super::{Pool, PoolAddress, announce};

const PROBES: usize = 3;
/// The RFCs wait for a second, which suits a link that has just come up. A node's link is in use,
/// and its clients wait.
const ANSWER_WITHIN: Duration = Duration::from_millis(150);
/// The pause before the node asks again for an address that another machine has.
const PROBE_AGAIN_AFTER: Duration = Duration::from_secs(2);
/// The type of a neighbour advertisement (RFC 4861, section 4.4).
const ADVERTISEMENT: u8 = 136;
const TAKEN: &str = "another machine answers for it. Remove it there or from the pool. If the network answers for unused \
                     addresses too, set the address's key probe=false";
pub(super) const PROBING: &str = "the node is asking whether another machine has it";

/// The result of the probe for another machine with a pool address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The node has no interface for the address, so it cannot send a probe.
    Unknown,
    /// The first probe is under way.
    Probing,
    /// No other machine has it, or the cluster has had it before.
    Free,
    /// Another machine has answered at this time. None while the node asks again.
    Taken(Option<Instant>),
}

impl Pool {
    /// Names the addresses that the node takes without a probe.
    pub fn set_unprobed(&self, addresses: BTreeSet<IpAddr>) {
        *self.unprobed.lock() = addresses;
    }

    /// Waits until the first probe of each address has ended.
    pub async fn probed(&self) {
        let listed = self.addresses();
        let mut verdicts = self.verdicts.subscribe();
        let has_ended = |verdict: Option<&Verdict>| verdict.is_some_and(|verdict| *verdict != Verdict::Probing);
        drop(verdicts.wait_for(|verdicts| listed.iter().all(|address| has_ended(verdicts.get(&address.ip)))).await);
    }

    /// Says why this machine or its network keeps the node from taking an address. It blocks.
    pub fn obstacle_to(&self, address: &PoolAddress) -> Option<String> {
        let is_taken = self.objection_to(address.ip) == Some(TAKEN);
        super::check(address).err().or_else(|| is_taken.then(|| TAKEN.to_owned()))
    }

    /// Says why the node must not offer to take an address yet.
    pub(super) fn objection_to(&self, ip: IpAddr) -> Option<&'static str> {
        match self.verdicts.borrow().get(&ip) {
            _ if self.unprobed.lock().contains(&ip) => None,
            Some(Verdict::Free) => None,
            Some(Verdict::Taken(_)) => Some(TAKEN),
            Some(Verdict::Unknown | Verdict::Probing) | None => Some(PROBING),
        }
    }

    /// Starts the probes that are due. A `lent` address needs none, because a node has probed it.
    /// So no failover waits for a probe.
    pub(super) fn start_probes(self: &Arc<Self>, network: Option<&Network>, lent: &BTreeSet<IpAddr>) {
        let listed = self.addresses();
        let unprobed = self.unprobed.lock().clone();
        self.verdicts.send_if_modified(|verdicts| {
            let before = std::mem::take(verdicts);
            for address in listed.iter() {
                let usable = network.filter(|network| network.check(address).is_ok());
                let verdict = match (before.get(&address.ip).copied(), usable) {
                    _ if lent.contains(&address.ip) || unprobed.contains(&address.ip) => Verdict::Free,
                    (Some(Verdict::Unknown) | None, None) => Verdict::Unknown,
                    (Some(Verdict::Unknown) | None, Some(network)) => {
                        self.start_probe(address.ip, network.link(address), Verdict::Probing)
                    }
                    (Some(Verdict::Taken(Some(at))), Some(network)) if at.elapsed() > PROBE_AGAIN_AFTER => {
                        self.start_probe(address.ip, network.link(address), Verdict::Taken(None))
                    }
                    (Some(verdict), _) => verdict,
                };
                verdicts.insert(address.ip, verdict);
            }
            *verdicts != before
        });
    }

    /// Returns the verdict that holds `meanwhile`. Only Ethernet has probes.
    fn start_probe(self: &Arc<Self>, ip: IpAddr, link: Option<LinkAddr>, meanwhile: Verdict) -> Verdict {
        let Some(link) = link.filter(|link| link.hatype() == ArpHardwareId::ETHERNET.0) else { return Verdict::Free };
        let pool = Arc::clone(self);
        tokio::task::spawn_blocking(move || {
            let is_taken = is_taken(ip, &link).unwrap_or_else(|error| {
                tracing::warn!(%ip, %error, "the node cannot ask whether another machine has an address of the pool, so it assumes that none has");
                false
            });
            pool.verdicts.send_modify(|verdicts| {
                if let Some(verdict) = verdicts.get_mut(&ip).filter(|verdict| **verdict == meanwhile) {
                    *verdict = if is_taken { Verdict::Taken(Some(Instant::now())) } else { Verdict::Free };
                }
            });
        });
        meanwhile
    }
}

/// True if another machine answers for the address. It blocks.
fn is_taken(ip: IpAddr, link: &LinkAddr) -> io::Result<bool> {
    let own = link.addr().ok_or(io::ErrorKind::Unsupported)?;
    let (socket, probe) = match ip {
        IpAddr::V4(ip) => (arp_socket(link)?, arp_probe(ip, own)?),
        IpAddr::V6(ip) => (icmp_socket()?, solicitation(ip, own)?),
    };
    for _ in 0..PROBES {
        nix::sys::socket::sendto(announce::packet_socket()?.as_raw_fd(), &probe, link, MsgFlags::MSG_DONTWAIT)?;
        if hears_claim(&socket, ip, own)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn hears_claim(socket: &OwnedFd, ip: IpAddr, own: [u8; 6]) -> io::Result<bool> {
    let deadline = Instant::now() + ANSWER_WITHIN;
    let mut packet = [0; 64];
    // The socket would take a time of zero for no limit.
    while let Some(left) = deadline.checked_duration_since(Instant::now()).filter(|left| !left.is_zero()) {
        sockopt::set_socket_timeout(socket, sockopt::Timeout::Recv, Some(left))?;
        match recv(socket, &mut packet, RecvFlags::empty()) {
            Ok((length, _)) if claims(&packet[..length], ip, own) => return Ok(true),
            Ok(_) | Err(Errno::AGAIN | Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(false)
}

/// True if another machine says in this packet that it has the address.
fn claims(packet: &[u8], ip: IpAddr, own: [u8; 6]) -> bool {
    match ip {
        IpAddr::V4(ip) => {
            ArpPacket::from_slice(packet).is_ok_and(|arp| arp.sender_protocol_addr() == ip.octets() && arp.sender_hw_addr() != own)
        }
        IpAddr::V6(ip) => packet.first() == Some(&ADVERTISEMENT) && packet.get(8..24) == Some(&ip.octets()[..]),
    }
}

fn arp_socket(link: &LinkAddr) -> io::Result<OwnedFd> {
    let socket = socket_with(AddressFamily::PACKET, SocketType::DGRAM, SocketFlags::CLOEXEC, Some(eth::ARP))?;
    nix::sys::socket::bind(socket.as_raw_fd(), link)?;
    Ok(socket)
}

fn icmp_socket() -> io::Result<OwnedFd> {
    Ok(socket_with(AddressFamily::INET6, SocketType::RAW, SocketFlags::CLOEXEC, Some(ipproto::ICMPV6))?)
}

/// A request without a sender's address, so that no machine changes its cache.
fn arp_probe(ip: Ipv4Addr, own: [u8; 6]) -> io::Result<Vec<u8>> {
    let request =
        ArpPacket::new(ArpHardwareId::ETHERNET, EtherType::IPV4, ArpOperation::REQUEST, &own, &[0; 4], &[0; 6], &ip.octets());
    let mut frame = Vec::new();
    PacketBuilder::ethernet2(own, [0xff; 6]).arp(request.map_err(io::Error::other)?).write(&mut frame).map_err(io::Error::other)?;
    Ok(frame)
}

/// A neighbour solicitation from the unspecified address to the solicited-node group (RFC 4291,
/// section 2.7.1). An owner answers it to all nodes.
fn solicitation(ip: Ipv6Addr, own: [u8; 6]) -> io::Result<Vec<u8>> {
    let [.., high, middle, low] = ip.octets();
    let group = [0xff, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0xff, high, middle, low];
    let packet = PacketBuilder::ethernet2(own, [0x33, 0x33, 0xff, high, middle, low]).ipv6([0; 16], group, u8::MAX);
    let mut frame = Vec::new();
    packet.icmpv6(Icmpv6Type::NeighborSolicitation).write(&mut frame, &ip.octets()).map_err(io::Error::other)?;
    Ok(frame)
}
