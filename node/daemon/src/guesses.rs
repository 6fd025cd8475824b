//! Limits the wrong passwords that one machine can try in the pages, and in changes of a password.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tonic::Status;

/// A machine gets so many wrong passwords on each node, and then has to wait.
const GUESSES_MAX: u32 = 10;
/// The same for an IPv6 network, in which one machine can take any number of addresses.
const GUESSES_PER_NETWORK_MAX: u32 = 50;
const GUESSES_COUNT_FOR: Duration = Duration::from_secs(60);
const GUESSERS_MAX: usize = 10_000;

/// Each machine's recent attempts that have not succeeded, with the time of the first.
#[derive(Debug, Default)]
pub(crate) struct Guesses(Mutex<BTreeMap<IpAddr, (Instant, u32)>>);

/// One attempt. It counts as wrong unless it proves to be right.
pub(crate) struct Guess<'a> {
    all: &'a Guesses,
    host: IpAddr,
}

impl Guess<'_> {
    pub(crate) fn was_right(self) {
        self.all.note_success(self.host);
    }
}

impl Guesses {
    /// Fails if the machine has to wait.
    pub(crate) fn begin(&self, peer: SocketAddr) -> Result<Guess<'_>, Status> {
        let host = files::budget::host(peer.ip());
        if !self.admit(host, Instant::now()) {
            return Err(Status::resource_exhausted("Too many logons have failed. Try again in a minute."));
        }
        Ok(Guess { all: self, host })
    }

    /// Counts an attempt before its check, so that attempts side by side gain nothing. False if the
    /// machine has to wait.
    fn admit(&self, host: IpAddr, now: Instant) -> bool {
        let mut all = self.0.lock();
        all.retain(|_, (first, count)| *count > 0 && now.duration_since(*first) < GUESSES_COUNT_FOR);
        if all.get(&host).map_or(all.len() >= GUESSERS_MAX, |(_, count)| *count >= GUESSES_MAX) {
            return false;
        }
        let network = files::budget::network(host);
        let neighbours = all.range(network..).take_while(|(other, _)| files::budget::network(**other) == network);
        if neighbours.map(|(_, (_, count))| count).sum::<u32>() >= GUESSES_PER_NETWORK_MAX {
            return false;
        }
        all.entry(host).or_insert((now, 0)).1 += 1;
        true
    }

    fn note_success(&self, host: IpAddr) {
        self.0.lock().entry(host).and_modify(|(_, count)| *count = count.saturating_sub(1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ipv6_machine_spares_its_neighbours_and_gains_few_guesses_by_new_addresses() {
        let guesses = Guesses::default();
        let now = Instant::now();
        let admit = |network: u16, machine: u16| guesses.admit([0xfd00, 0, 0, network, 0, 0, 0, machine].into(), now);
        assert_eq!((0..100).filter(|_| admit(1, 1)).count(), 10);
        assert_eq!((2..100).filter(|machine| admit(1, *machine)).count(), 40);
        assert!(admit(2, 1));
    }

    #[test]
    fn a_machine_that_guesses_waits_and_keeps_no_other_out() {
        let (guesses, now, [eager, other]) =
            (Guesses::default(), Instant::now(), [1, 2].map(|last| IpAddr::from([10, 0, 0, last])));
        assert_eq!((0..50).filter(|_| guesses.admit(eager, now)).count(), GUESSES_MAX as usize);
        for _ in 0..50 {
            assert!(guesses.admit(other, now));
            guesses.note_success(other);
        }
        assert!(guesses.admit(eager, now + GUESSES_COUNT_FOR));
    }
}
