//! Counters of the requests to a share on this node, and of those of a session and of a client.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use lease::SessionId;
use parking_lot::Mutex;
use rpc::proto::v1 as pb;
use tenure_sdk::waits::Waits;

/// The upper bounds of the latency's buckets, in microseconds. There are few, since a node may have a thousand shares.
pub const LATENCY_BOUNDS_MICROS: [u64; 6] = [250, 1_000, 10_000, 100_000, 1_000_000, 10_000_000];
/// A report covers the running period and the one before.
const PERIOD: Duration = Duration::from_secs(30);
/// A share lists so many clients. Further ones count only in its totals and in their sessions.
const CLIENTS_MAX: usize = 16_384;

/// A share's clients, by user and machine. An entry outlasts its sessions, because many programs
/// connect anew for each file.
type Clients = Mutex<BTreeMap<(String, IpAddr), Arc<Recent>>>;

/// The share that a request is for, and the client that has sent it.
#[derive(Debug, Clone, Copy)]
pub struct ClientOfShare<'a> {
    /// The share's counters.
    pub share: &'a Traffic,
    /// The user's name. Empty for an NFS client.
    pub user: &'a str,
    /// The client's address.
    pub address: IpAddr,
}

/// Why a request has failed, as far as operators care.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The user lacks a right.
    Denied,
    /// The file system is full or has failed, or the cluster has not answered.
    Storage,
    /// Anything else, such as a file that does not exist.
    Other,
}

impl Fault {
    /// All of them with their labels, in the order of [`TrafficTotals::errors`].
    pub const LABELS: [&str; 3] = ["denied", "storage", "other"];
}

/// The counters of one share.
#[derive(Debug, Default)]
pub struct Traffic {
    requests: AtomicU64,
    read_bytes: AtomicU64,
    written_bytes: AtomicU64,
    errors: [AtomicU64; Fault::LABELS.len()],
    latency: [AtomicU64; LATENCY_BOUNDS_MICROS.len() + 1],
    latency_micros: AtomicU64,
    clients: Arc<Clients>,
}

/// Their values since the node began to list the share.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TrafficTotals {
    /// Requests that were answered.
    pub requests: u64,
    /// Data that clients have read.
    pub read_bytes: u64,
    /// Data that clients have written.
    pub written_bytes: u64,
    /// Failed requests, by [`Fault`].
    pub errors: [u64; Fault::LABELS.len()],
    /// Timed requests in each bucket of [`LATENCY_BOUNDS_MICROS`], and those that took longer.
    pub latency: [u64; LATENCY_BOUNDS_MICROS.len() + 1],
    /// The sum of their times.
    pub latency_micros: u64,
}

impl Traffic {
    /// Counts an answered request. It has no time if it waits by design, as a watch of a folder does.
    pub fn count(&self, took: Option<Duration>, fault: Option<Fault>) {
        self.requests.fetch_add(1, Relaxed);
        if let Some(fault) = fault {
            self.errors[fault as usize].fetch_add(1, Relaxed);
        }
        if let Some(micros) = took.map(|took| u64::try_from(took.as_micros()).unwrap_or(u64::MAX)) {
            self.latency[LATENCY_BOUNDS_MICROS.partition_point(|bound| *bound < micros)].fetch_add(1, Relaxed);
            self.latency_micros.fetch_add(micros, Relaxed);
        }
    }

    pub(crate) fn count_read(&self, bytes: usize) {
        self.read_bytes.fetch_add(bytes as u64, Relaxed);
    }

    pub(crate) fn count_written(&self, bytes: u64) {
        self.written_bytes.fetch_add(bytes, Relaxed);
    }

    /// The counters of a client. None if the share lists too many.
    fn of_client(&self, user: &str, address: IpAddr) -> Option<Arc<Recent>> {
        let mut clients = self.clients.lock();
        let key = (user.to_owned(), address);
        if clients.len() >= CLIENTS_MAX && !clients.contains_key(&key) {
            return None;
        }
        Some(Arc::clone(clients.entry(key).or_default()))
    }

    /// The clients with requests in the last 30 to 60 seconds. `share` is this share's name.
    pub fn clients(&self, share: &str) -> Vec<pb::ClientTraffic> {
        let mut active = Vec::new();
        for ((user, address), recent) in self.clients.lock().iter() {
            let sums = recent.report(0);
            if sums.requests > 0 {
                let user = user.clone();
                let address = address.to_string();
                let share = share.to_owned();
                active.push(pb::ClientTraffic { user, address, share, sums: Some(sums) });
            }
        }
        active
    }

    /// Forgets the clients that have neither a session nor a recent request.
    pub fn forget_former_clients(&self) {
        self.clients.lock().retain(|_, recent| Arc::strong_count(recent) > 1 || recent.report(0).requests > 0);
    }

    /// The counters now.
    pub fn totals(&self) -> TrafficTotals {
        let get = |counter: &AtomicU64| counter.load(Relaxed);
        TrafficTotals {
            requests: get(&self.requests),
            read_bytes: get(&self.read_bytes),
            written_bytes: get(&self.written_bytes),
            errors: self.errors.each_ref().map(get),
            latency: self.latency.each_ref().map(get),
            latency_micros: get(&self.latency_micros),
        }
    }
}

/// The recent traffic of one session, from which an operator learns why a client is slow.
#[derive(Debug, Default)]
pub struct SessionTraffic {
    own: Recent,
    /// The client's counters in each share that the session has used. They are kept here, so that a
    /// request takes no lock that all clients of a share need.
    in_shares: Mutex<Vec<(Weak<Clients>, Arc<Recent>)>>,
}

/// The sums of the last 30 to 60 seconds.
#[derive(Debug)]
struct Recent {
    begun: Instant,
    periods: Mutex<Periods>,
}

#[derive(Debug, Default)]
struct Periods {
    /// The number of the running period, from the first one on.
    number: u64,
    running: pb::SessionTraffic,
    previous: pb::SessionTraffic,
}

impl Default for Recent {
    fn default() -> Recent {
        Recent { begun: Instant::now(), periods: Mutex::default() }
    }
}

impl Recent {
    fn add(&self, change: impl Fn(&mut pb::SessionTraffic)) {
        change(self.periods.lock().at(self.begun.elapsed()));
    }

    fn report(&self, id: u64) -> pb::SessionTraffic {
        self.periods.lock().report(id, self.begun.elapsed())
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

impl Periods {
    /// Moves on to the period that runs when the session has this age.
    fn at(&mut self, age: Duration) -> &mut pb::SessionTraffic {
        let number = age.as_secs() / PERIOD.as_secs();
        if number > self.number {
            let ended = std::mem::take(&mut self.running);
            self.previous = if number == self.number + 1 { ended } else { pb::SessionTraffic::default() };
            self.number = number;
        }
        &mut self.running
    }

    fn report(&mut self, id: u64, age: Duration) -> pb::SessionTraffic {
        self.at(age);
        let sum = |field: fn(&pb::SessionTraffic) -> u64| field(&self.running) + field(&self.previous);
        pb::SessionTraffic {
            id,
            period_micros: micros(age).saturating_sub(self.number.saturating_sub(1) * micros(PERIOD)),
            requests: sum(|sums| sums.requests),
            read_bytes: sum(|sums| sums.read_bytes),
            written_bytes: sum(|sums| sums.written_bytes),
            total_micros: sum(|sums| sums.total_micros),
            storage_micros: sum(|sums| sums.storage_micros),
            log_micros: sum(|sums| sums.log_micros),
            lease_micros: sum(|sums| sums.lease_micros),
        }
    }
}

impl SessionTraffic {
    /// Changes the sums of the session, and those of its client in the share.
    fn add(&self, client: ClientOfShare<'_>, change: impl Fn(&mut pb::SessionTraffic)) {
        self.own.add(&change);
        let mut in_shares = self.in_shares.lock();
        let known = in_shares.iter().find(|(share, _)| share.as_ptr() == Arc::as_ptr(&client.share.clients));
        if let Some((_, recent)) = known {
            recent.add(change);
        } else if let Some(recent) = client.share.of_client(client.user, client.address) {
            recent.add(change);
            in_shares.retain(|(share, _)| share.strong_count() > 0);
            in_shares.push((Arc::downgrade(&client.share.clients), recent));
        }
    }

    /// Counts an answered request.
    pub fn count(&self, client: ClientOfShare<'_>, took: Duration, waits: Waits) {
        // A request can wait for two things at once. Each moment counts for one of them.
        let lease = waits.lease.min(took);
        let storage = waits.storage.min(took.saturating_sub(lease));
        let log = waits.log.min(took.saturating_sub(lease + storage));
        self.add(client, |sums| {
            sums.requests += 1;
            sums.total_micros += micros(took);
            sums.storage_micros += micros(storage);
            sums.log_micros += micros(log);
            sums.lease_micros += micros(lease);
        });
    }

    pub(crate) fn count_data(&self, client: ClientOfShare<'_>, read_bytes: u64, written_bytes: u64) {
        self.add(client, |sums| {
            sums.read_bytes += read_bytes;
            sums.written_bytes += written_bytes;
        });
    }

    /// The sums of the last 30 to 60 seconds.
    pub fn report(&self, session: SessionId) -> pb::SessionTraffic {
        self.own.report(session.get())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_has_its_own_sums_in_each_share_and_outlasts_its_sessions() {
        let shares = [Traffic::default(), Traffic::default()];
        for share in [0, 0, 1] {
            let client = ClientOfShare { share: &shares[share], user: "ann", address: [10, 0, 0, 7].into() };
            SessionTraffic::default().count(client, Duration::from_millis(1), Waits::default());
            shares[share].forget_former_clients();
        }
        let requests =
            |share: &Traffic| share.clients("s").iter().filter_map(|client| Some(client.sums?.requests)).collect::<Vec<_>>();
        assert_eq!(shares.each_ref().map(requests), [[2], [1]]);
    }

    #[test]
    fn a_report_covers_the_running_period_and_the_one_before() {
        let mut periods = Periods::default();
        periods.at(Duration::from_secs(1)).requests += 1;
        periods.at(Duration::from_secs(31)).requests += 2;
        for (age, requests, period) in [(45, 3, 45), (61, 2, 31), (130, 0, 40)] {
            let report = periods.report(1, Duration::from_secs(age));
            assert_eq!((report.requests, report.period_micros), (requests, period * 1_000_000), "after {age} s");
        }
    }
}
