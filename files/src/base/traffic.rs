//! Counters of a share's requests on this node.

mod session;

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

pub use self::session::SessionTraffic;

/// The upper bounds of the latency's buckets, in microseconds. There are few, since a node may have a thousand shares.
pub const LATENCY_BOUNDS_MICROS: [u64; 6] = [250, 1_000, 10_000, 100_000, 1_000_000, 10_000_000];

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
