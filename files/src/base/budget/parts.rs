//! Tells clients apart by their addresses, and sums what each of them has of a shared limit.
//!
//! An IPv6 /64 can be a whole office, or one machine that takes any number of addresses. So each
//! address is a client, and the clients of one /64 together have to leave room for other networks.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

/// The clients of one network may together hold this multiple of the free room. A few greedy
/// clients reach their own limits before that, so their neighbours still find room.
const NETWORK_TO_FREE_MAX: u64 = 10;

/// The address by which the node tells clients apart. A mapped IPv4 address counts as the plain one.
pub fn host(address: IpAddr) -> IpAddr {
    address.to_canonical()
}

/// The address that stands for a client's network: the prefix of its IPv6 /64, or its IPv4 address.
pub fn network(address: IpAddr) -> IpAddr {
    match host(address) {
        IpAddr::V6(address) => IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() >> 64 << 64)),
        single @ IpAddr::V4(_) => single,
    }
}

/// What one client has of a limit.
#[derive(Debug, Clone, Copy, Default)]
pub struct Part {
    /// The client's own amount.
    pub own: u64,
    /// The amount of all clients of its [`network`], including `own`.
    pub of_network: u64,
}

impl Part {
    /// The part after the client has taken `amount` more.
    #[must_use]
    pub fn plus(self, amount: u64) -> Part {
        Part { own: self.own + amount, of_network: self.of_network + amount }
    }

    /// True if other networks have enough room while all clients together have `used` of `total`.
    /// A client without neighbours is bound only by its own limit.
    pub fn spares_other_networks(self, total: u64, used: u64) -> bool {
        self.of_network <= self.own || self.of_network / NETWORK_TO_FREE_MAX <= total.saturating_sub(used)
    }

    pub(super) fn is_fair(self, total: u64, used: u64) -> bool {
        super::is_fair(total, used, self.own) && self.spares_other_networks(total, used)
    }
}

/// The parts of all clients that have something.
#[derive(Debug, Default)]
pub struct Parts {
    sum: u64,
    by_host: BTreeMap<IpAddr, u64>,
    by_network: BTreeMap<IpAddr, u64>,
}

impl Parts {
    /// Adds to the part of the client with this address.
    pub fn add(&mut self, address: IpAddr, amount: u64) {
        self.sum += amount;
        *self.by_host.entry(host(address)).or_default() += amount;
        *self.by_network.entry(network(address)).or_default() += amount;
    }

    /// Undoes [`add`](Parts::add).
    pub fn subtract(&mut self, address: IpAddr, amount: u64) {
        self.sum -= amount;
        reduce(&mut self.by_host, host(address), amount);
        reduce(&mut self.by_network, network(address), amount);
    }

    /// The amount of all clients.
    pub fn sum(&self) -> u64 {
        self.sum
    }

    /// The part of the client with this address.
    pub fn of(&self, address: IpAddr) -> Part {
        Part {
            own: self.by_host.get(&host(address)).copied().unwrap_or_default(),
            of_network: self.by_network.get(&network(address)).copied().unwrap_or_default(),
        }
    }

    /// True if this client may have one more of `total` things, of which a client gets `own_max`.
    pub fn has_room(&self, address: IpAddr, total: usize, own_max: usize) -> bool {
        let part = self.of(address).plus(1);
        self.sum < total as u64 && part.own <= own_max as u64 && part.spares_other_networks(total as u64, self.sum + 1)
    }

    pub(super) fn hosts(&self) -> impl Iterator<Item = (IpAddr, u64)> {
        self.by_host.iter().map(|(host, amount)| (*host, *amount))
    }
}

fn reduce(amounts: &mut BTreeMap<IpAddr, u64>, key: IpAddr, amount: u64) {
    let rest = amounts.entry(key).or_default();
    *rest -= amount;
    if *rest == 0 {
        amounts.remove(&key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(network: u16, machine: u16) -> IpAddr {
        [0xfd00, 0, 0, network, 0, 0, 0, machine].into()
    }

    #[test]
    fn many_addresses_of_one_network_leave_room_for_another_and_nothing_behind() {
        let mut parts = Parts::default();
        let mut machines = 0;
        while parts.has_room(address(1, machines), 1100, 1) {
            parts.add(address(1, machines), 1);
            machines += 1;
        }
        assert_eq!(machines, 1000);
        assert!(parts.has_room(address(2, 1), 1100, 1));
        for machine in 0..machines {
            parts.subtract(address(1, machine), 1);
        }
        assert!(parts.by_host.is_empty() && parts.by_network.is_empty());
    }
}
