//! Which connections there are, by where they come from.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use files::budget::host;
use parking_lot::Mutex;

use crate::limits::{Limits, Refusal};

/// The number of connections of each host.
#[derive(Debug, Default)]
pub(crate) struct ConnectionCounts {
    taken: Mutex<BTreeMap<IpAddr, usize>>,
    /// Their sum. It changes under the lock.
    all: AtomicUsize,
}

/// A connection that counts, for as long as this lives.
#[derive(Debug)]
pub(crate) struct Admitted {
    counts: Arc<ConnectionCounts>,
    host: IpAddr,
}

impl ConnectionCounts {
    /// Counts a connection from this address, or names the limit that is in the way.
    pub(crate) fn take(self: &Arc<Self>, address: IpAddr, limits: &Limits) -> Result<Admitted, Refusal> {
        let host = host(address);
        let mut taken = self.taken.lock();
        if self.count() >= limits.connections_max {
            return Err(Refusal::Connections);
        }
        let own = taken.get(&host).copied().unwrap_or_default();
        if own >= limits.connections_per_address_max {
            return Err(Refusal::ConnectionsPerAddress);
        }
        taken.insert(host, own + 1);
        self.all.fetch_add(1, Ordering::Relaxed);
        Ok(Admitted { counts: Arc::clone(self), host })
    }

    /// How many are taken.
    pub(crate) fn count(&self) -> usize {
        self.all.load(Ordering::Relaxed)
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        let mut taken = self.counts.taken.lock();
        self.counts.all.fetch_sub(1, Ordering::Relaxed);
        if let Some(count) = taken.get_mut(&self.host) {
            *count -= 1;
            if *count == 0 {
                taken.remove(&self.host);
            }
        }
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
        assert!(counts.taken.lock().is_empty(), "nobody is remembered who is gone");
    }

    #[test]
    fn one_host_does_not_take_what_is_anothers() {
        let (counts, limits) = (Arc::new(ConnectionCounts::default()), limits(10, 1));
        let mapped: IpAddr = "::ffff:10.0.0.1".parse().unwrap();
        let _one = counts.take(IpAddr::from([10, 0, 0, 1]), &limits).unwrap();
        assert_eq!(counts.take(mapped, &limits).err(), Some(Refusal::ConnectionsPerAddress), "the same in another form");
        let _two = counts.take("2001:db8::1".parse().unwrap(), &limits).unwrap();
        assert_eq!(counts.take("2001:db8::2".parse().unwrap(), &limits).err(), Some(Refusal::ConnectionsPerAddress));
        assert!(counts.take("2001:db8:0:1::2".parse().unwrap(), &limits).is_ok());
    }
}
