//! Counters of the requests to a share on this node, and of those of a session.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use lease::SessionId;
use parking_lot::Mutex;
use rpc::proto::v1 as pb;
use tenure_sdk::waits::Waits;

/// The upper bounds of the latency's buckets, in microseconds. There are few, since a node may have a thousand shares.
pub const LATENCY_BOUNDS_MICROS: [u64; 6] = [250, 1_000, 10_000, 100_000, 1_000_000, 10_000_000];
/// A report covers the running period and the one before.
const PERIOD: Duration = Duration::from_secs(30);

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
#[derive(Debug)]
pub struct SessionTraffic {
    begun: Instant,
    periods: Mutex<Periods>,
}

#[derive(Debug, Default)]
struct Periods {
    /// The number of the running period, from the start of the session.
    number: u64,
    running: pb::SessionTraffic,
    previous: pb::SessionTraffic,
}

impl Default for SessionTraffic {
    fn default() -> SessionTraffic {
        SessionTraffic { begun: Instant::now(), periods: Mutex::default() }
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
    /// Counts an answered request.
    pub fn count(&self, took: Duration, waits: Waits) {
        // A request can wait for two things at once. Each moment counts for one of them.
        let lease = waits.lease.min(took);
        let storage = waits.storage.min(took.saturating_sub(lease));
        let log = waits.log.min(took.saturating_sub(lease + storage));
        let mut periods = self.periods.lock();
        let sums = periods.at(self.begun.elapsed());
        sums.requests += 1;
        sums.total_micros += micros(took);
        sums.storage_micros += micros(storage);
        sums.log_micros += micros(log);
        sums.lease_micros += micros(lease);
    }

    pub(crate) fn count_data(&self, read_bytes: u64, written_bytes: u64) {
        let mut periods = self.periods.lock();
        let sums = periods.at(self.begun.elapsed());
        sums.read_bytes += read_bytes;
        sums.written_bytes += written_bytes;
    }

    /// The sums of the last 30 to 60 seconds.
    pub fn report(&self, session: SessionId) -> pb::SessionTraffic {
        self.periods.lock().report(session.get(), self.begun.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
