//! Which connections there are, by where they come from.

use std::net::IpAddr;
use std::sync::Arc;

use files::budget::Parts;
use parking_lot::Mutex;

use crate::limits::{Limits, Refusal};

/// The number of connections of each host.
#[derive(Debug, Default)]
pub(crate) struct ConnectionCounts {
    taken: Mutex<Parts>,
}

/// A connection that counts, for as long as this lives.
#[derive(Debug)]
pub(crate) struct Admitted {
    counts: Arc<ConnectionCounts>,
    address: IpAddr,
}

impl ConnectionCounts {
    /// Counts a connection from this address, or names the limit that is in the way.
    pub(crate) fn take(self: &Arc<Self>, address: IpAddr, limits: &Limits) -> Result<Admitted, Refusal> {
        let mut taken = self.taken.lock();
        if taken.sum() >= limits.connections_max as u64 {
            return Err(Refusal::Connections);
        }
        if !taken.has_room(address, limits.connections_max, limits.connections_per_address_max) {
            return Err(Refusal::ConnectionsPerAddress);
        }
        taken.add(address, 1);
        Ok(Admitted { counts: Arc::clone(self), address })
    }

    /// How many are taken.
    pub(crate) fn count(&self) -> usize {
        usize::try_from(self.taken.lock().sum()).unwrap_or(usize::MAX)
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.counts.taken.lock().subtract(self.address, 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(all: usize, each: usize) -> Limits {
        Limits { connections_max: all, connections_per_address_max: each, ..Limits::default() }
    }

    #[test]
    fn a_place_is_free_again_when_its_connection_is_gone() {
        let (counts, limits) = (Arc::new(ConnectionCounts::default()), limits(2, 2));
        let address = IpAddr::from([10, 0, 0, 1]);
        let (one, two) = (counts.take(address, &limits), counts.take(address, &limits));
        assert!(one.is_ok() && two.is_ok());
        assert_eq!(counts.take(address, &limits).err(), Some(Refusal::Connections));
        drop(one);
        assert!(counts.take(address, &limits).is_ok());
        drop(two);
        assert_eq!(counts.count(), 0);
    }

    #[test]
    fn one_host_does_not_take_what_is_anothers() {
        let (counts, limits) = (Arc::new(ConnectionCounts::default()), limits(10, 1));
        let mapped: IpAddr = "::ffff:10.0.0.1".parse().unwrap();
        let _one = counts.take(IpAddr::from([10, 0, 0, 1]), &limits).unwrap();
        assert_eq!(counts.take(mapped, &limits).err(), Some(Refusal::ConnectionsPerAddress), "the same in another form");
        let _two = counts.take("2001:db8::1".parse().unwrap(), &limits).unwrap();
        assert_eq!(counts.take("2001:db8::1".parse().unwrap(), &limits).err(), Some(Refusal::ConnectionsPerAddress));
        assert!(counts.take("2001:db8::2".parse().unwrap(), &limits).is_ok());
    }
}
