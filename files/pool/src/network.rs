//! This machine's interfaces at one moment, and whether they can take an address.

use std::collections::BTreeMap;
use std::io;

use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::LinkAddr;

use super::netlink::{self, Present};
use super::{PoolAddress, announce};

#[derive(Debug)]
pub(super) struct Network {
    interfaces: BTreeMap<String, (InterfaceFlags, Option<LinkAddr>)>,
    addresses: Vec<Present>,
}

/// Says why this process could not take an address now, in a sentence for operators.
pub fn check(address: &PoolAddress) -> Result<(), String> {
    Network::read()?.check(address)
}

/// The interface that has an address of its own in the network of this one.
pub fn interface_for(address: &PoolAddress) -> Option<String> {
    let ip_of = |found: &nix::sys::socket::SockaddrStorage| {
        found.as_sockaddr_in().map(|v4| v4.ip().into()).or_else(|| found.as_sockaddr_in6().map(|v6| v6.ip().into()))
    };
    let is_near = |ip: std::net::IpAddr| ip != address.ip && address.is_near(ip);
    getifaddrs().ok()?.find(|found| found.address.as_ref().and_then(ip_of).is_some_and(is_near)).map(|found| found.interface_name)
}

impl Network {
    /// The error says what this process lacks for any address.
    pub(super) fn read() -> Result<Network, String> {
        let lacks = |what: &'static str| move |error: io::Error| format!("the node needs {what} ({error}); see docs/addresses.md");
        netlink::check_permission().map_err(lacks("CAP_NET_ADMIN and netlink sockets"))?;
        announce::packet_socket().map_err(lacks("CAP_NET_RAW and packet sockets"))?;
        Network::list().map_err(|error| format!("the node cannot list its interfaces: {error}"))
    }

    fn list() -> io::Result<Network> {
        let mut interfaces = BTreeMap::new();
        for found in getifaddrs()? {
            let (_, link) = interfaces.entry(found.interface_name).or_insert((found.flags, None));
            *link = found.address.and_then(|address| address.as_link_addr().copied()).or(*link);
        }
        Ok(Network { interfaces, addresses: netlink::list()? })
    }

    pub(super) fn check(&self, PoolAddress { ip, interface, .. }: &PoolAddress) -> Result<(), String> {
        let (flags, _) = self.interfaces.get(interface).ok_or_else(|| format!("the machine has no interface {interface}"))?;
        if !flags.contains(InterfaceFlags::IFF_RUNNING) {
            return Err(format!("the interface {interface} is down"));
        }
        if self.addresses.iter().any(|present| present.ip == *ip && !present.of_pool) {
            return Err("the machine has the address from elsewhere; remove it there or from the pool".to_owned());
        }
        Ok(())
    }

    /// The link address of the interface, if it has one.
    pub(super) fn link(&self, address: &PoolAddress) -> Option<LinkAddr> {
        self.interfaces.get(&address.interface)?.1
    }
}
