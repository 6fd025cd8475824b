//! Puts addresses on interfaces and removes them (rtnetlink(7)).

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::OwnedFd;

use ipnet::IpNet;
use netlink_packet_core::{NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_REPLACE, NLM_F_REQUEST, NetlinkMessage, NetlinkPayload};
use netlink_packet_route::address::{AddressAttribute, AddressFlags, AddressHeaderFlags, AddressMessage, AddressScope, CacheInfo};
use netlink_packet_route::link::{AfSpecInet, AfSpecUnspec, InetDevConf, LinkAttribute, LinkMessage};
use netlink_packet_route::{AddressFamily as Family, RouteNetlinkMessage as Message};
use nix::net::if_::if_nametoindex;
use parking_lot::Mutex;
use rustix::io::{Errno, read, retry_on_intr, write};
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};

use super::PoolAddress;

/// The kernel sends no longer datagram.
const DATAGRAM_BYTES_MAX: usize = 32 << 10;
/// The longest lifetime that the pool gives an address. An address with a longer one belongs to the machine, even if it is deprecated.
const LIFETIME_SECONDS_MAX: u32 = 10;

/// An address that is on an interface.
#[derive(Debug, Clone, Copy)]
pub(super) struct Present {
    pub(super) ip: IpAddr,
    pub(super) prefix: u8,
    pub(super) interface: u32,
    /// The interface had another IPv4 address with this network and prefix first: the primary one. For IPv6 the same flag marks a temporary address.
    pub(super) secondary: bool,
    /// It has a short lifetime and is deprecated, as [`add`] makes it.
    pub(super) of_pool: bool,
}

impl Present {
    pub(super) fn network(&self) -> Option<IpNet> {
        IpNet::new(self.ip, self.prefix).ok()
    }

    /// True if other machines can reach it, and it is likely to stay. keepalived and its like add secondary addresses, or ones without a network.
    pub(super) fn is_steady(&self) -> bool {
        let is_local = match self.ip {
            IpAddr::V4(ip) => ip.is_loopback() || ip.is_link_local() || self.prefix == 32,
            IpAddr::V6(ip) => ip.is_loopback() || ip.is_unicast_link_local(),
        };
        !is_local && !self.secondary && !self.of_pool
    }
}

/// The addresses of an interface in the network of a pool address.
fn neighbours(all: &[Present], address: &PoolAddress, interface: u32) -> Vec<Present> {
    all.iter().filter(|found| found.interface == interface && address.is_near(found.ip)).copied().collect()
}

/// Adds an address or renews it. The kernel removes it after `seconds`. It fails if the machine has the address from elsewhere.
pub(super) fn add(address: &PoolAddress, interface: u32, seconds: u32) -> io::Result<()> {
    let all = list()?;
    if all.iter().any(|found| found.ip == address.ip && !found.of_pool) {
        // A renewal would give the machine's own address a lifetime.
        return Err(io::Error::other("the machine has the address from elsewhere"));
    }
    let near = neighbours(&all, address, interface);
    let mut message = named(address.ip, address.prefix, interface);
    // With no preferred lifetime, the machine does not choose an IPv6 address for its own connections.
    let mut lifetimes = CacheInfo::default();
    lifetimes.ifa_valid = seconds.min(LIFETIME_SECONDS_MAX);
    message.attributes.push(AddressAttribute::CacheInfo(lifetimes));
    if address.ip.is_ipv6() {
        // The table rules out duplicates, and their detection takes a second. The machine's own route must not expire with the address.
        let route = if near.iter().any(|found| !found.of_pool) { AddressFlags::Noprefixroute } else { AddressFlags::empty() };
        message.attributes.push(AddressAttribute::Flags(AddressFlags::Nodad | route));
    } else {
        let subnet = || near.iter().filter(|found| found.prefix == address.prefix);
        if !subnet().any(|found| !found.of_pool && !found.secondary) {
            // The address can expire while no process of the node runs.
            promote_secondaries(&address.interface, interface)?;
        }
        if subnet().any(|found| found.ip == address.ip && !found.secondary) && subnet().any(|found| !found.of_pool) {
            // The machine's own address becomes the primary one again, so that its connections do not start from an address that moves.
            remove(address)?;
        }
    }
    ask(Message::NewAddress(message), NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE).map(drop)
}

/// Removes an address that the pool has added to this machine. It succeeds if the address or its interface is gone already.
/// An address that the machine has from elsewhere stays.
pub fn remove(address: &PoolAddress) -> io::Result<()> {
    unless_gone(if_nametoindex(address.interface.as_str()).map_err(io::Error::from).and_then(|interface| {
        let near = neighbours(&list()?, address, interface);
        for own in near.iter().filter(|found| found.ip == address.ip && found.of_pool) {
            if own.ip.is_ipv4() && !own.secondary {
                promote_secondaries(&address.interface, interface)?;
            }
            ask(Message::DelAddress(named(own.ip, own.prefix, interface)), NLM_F_ACK)?;
        }
        Ok(())
    }))
}

/// Turns on `promote_secondaries` for an interface. Without it, the kernel removes all IPv4 addresses of a network together with the primary one.
fn promote_secondaries(name: &str, interface: u32) -> io::Result<()> {
    // Each request wakes the programs that watch the interface.
    if std::fs::read(format!("/proc/sys/net/ipv4/conf/{name}/promote_secondaries")).is_ok_and(|value| value == b"1\n") {
        return Ok(());
    }
    // Netlink works where /proc/sys is read-only, as in containers and under systemd's ProtectKernelTunables.
    let (mut message, mut settings) = (LinkMessage::default(), InetDevConf::default());
    settings.promote_secondaries = 1;
    message.header.index = interface;
    message.attributes.push(LinkAttribute::AfSpecUnspec(vec![AfSpecUnspec::Inet(vec![AfSpecInet::DevConfRequest(settings)])]));
    ask(Message::SetLink(message), NLM_F_ACK).map(drop)
}

/// Fails if this process may not change addresses. The kernel checks that before it finds that no interface has the index 0.
pub(super) fn check_permission() -> io::Result<()> {
    unless_gone(ask(Message::DelAddress(named(Ipv4Addr::UNSPECIFIED.into(), 32, 0)), NLM_F_ACK))
}

fn unless_gone<T>(removed: io::Result<T>) -> io::Result<()> {
    match removed {
        Err(error) if !matches!(Errno::from_io_error(&error), Some(Errno::NODEV | Errno::ADDRNOTAVAIL | Errno::NXIO)) => Err(error),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// All addresses of this machine.
pub(super) fn list() -> io::Result<Vec<Present>> {
    let present = |message| {
        let Message::NewAddress(AddressMessage { header, attributes, .. }) = message else { return None };
        let (mut ip, mut seconds) = (None, u32::MAX);
        for attribute in attributes {
            // On a point-to-point link, `Address` is the other end.
            if let AddressAttribute::Local(local) = attribute {
                ip = Some(local);
            } else if let AddressAttribute::Address(address) = attribute {
                ip = ip.or(Some(address));
            } else if let AddressAttribute::CacheInfo(lifetimes) = attribute {
                seconds = lifetimes.ifa_valid;
            }
        }
        let of_pool = header.flags.contains(AddressHeaderFlags::Deprecated) && seconds <= LIFETIME_SECONDS_MAX;
        let secondary = header.flags.contains(AddressHeaderFlags::Secondary);
        Some(Present { ip: ip?, prefix: header.prefix_len, interface: header.index, secondary, of_pool })
    };
    Ok(ask(Message::GetAddress(AddressMessage::default()), NLM_F_DUMP)?.into_iter().filter_map(present).collect())
}

fn named(ip: IpAddr, prefix: u8, interface: u32) -> AddressMessage {
    let mut message = AddressMessage::default();
    message.header.family = if ip.is_ipv4() { Family::Inet } else { Family::Inet6 };
    message.header.scope = if ip.is_loopback() { AddressScope::Host } else { AddressScope::Universe };
    (message.header.prefix_len, message.header.index) = (prefix, interface);
    message.attributes = vec![AddressAttribute::Local(ip), AddressAttribute::Address(ip)];
    message
}

fn ask(message: Message, flags: u16) -> io::Result<Vec<Message>> {
    /// It stays open, so that a node that has run out of descriptors can renew its addresses. It is put back only when its answer is read to the end.
    static SOCKET: Mutex<Option<OwnedFd>> = Mutex::new(None);
    let mut kept = SOCKET.lock();
    let socket =
        kept.take().map_or_else(|| socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, None), Ok)?;
    let mut request = NetlinkMessage::from(message);
    request.header.flags = NLM_F_REQUEST | flags;
    request.finalize();
    let mut buffer = vec![0; request.buffer_len()];
    request.serialize(&mut buffer);
    write(&socket, &buffer)?;
    buffer.resize(DATAGRAM_BYTES_MAX, 0);
    let mut answers = Vec::new();
    loop {
        let length = retry_on_intr(|| read(&socket, &mut buffer[..]))?;
        let mut rest = &buffer[..length];
        while !rest.is_empty() {
            let answer = NetlinkMessage::<Message>::deserialize(rest).map_err(io::Error::other)?;
            rest = rest.get(answer.header.length.next_multiple_of(4) as usize..).unwrap_or_default();
            if let NetlinkPayload::Error(error) = &answer.payload
                && error.code.is_some()
            {
                *kept = Some(socket);
                return Err(error.to_io());
            }
            let NetlinkPayload::InnerMessage(answer) = answer.payload else {
                *kept = Some(socket);
                return Ok(answers);
            };
            answers.push(answer);
        }
    }
}

#[cfg(test)]
mod tests;
