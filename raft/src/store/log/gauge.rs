//! How the disk is doing.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use crate::times::Times;

/// How the disk is doing, for metrics and for the watchdog that takes leadership away from a node whose disk hangs. Lock-free.
#[derive(Debug)]
pub struct SyncGauge {
    base: Instant,
    /// When the write under way began, in nanoseconds since `base`; 0 while there is none.
    began: AtomicU64,
    times: Times,
    entries: AtomicU64,
    bytes: AtomicU64,
    short_of_space: AtomicBool,
}

impl Default for SyncGauge {
    fn default() -> SyncGauge {
        SyncGauge {
            base: Instant::now(),
            began: AtomicU64::new(0),
            times: Times::default(),
            entries: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            short_of_space: AtomicBool::new(false),
        }
    }
}

impl SyncGauge {
    /// How long the write and sync under way has been running, `None` if none is.
    pub fn outstanding(&self) -> Option<Duration> {
        match self.began.load(Ordering::Acquire) {
            0 => None,
            began => Some(Duration::from_nanos(self.now().saturating_sub(began))),
        }
    }

    /// How long each write and sync took that has completed since the log was opened.
    pub fn times(&self) -> &Times {
        &self.times
    }

    /// How many entries they made durable.
    pub fn entries(&self) -> u64 {
        self.entries.load(Ordering::Relaxed)
    }

    /// How many bytes they made durable.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Whether the segment that will be needed next could not be made, which most often means that the disk is full. The log can
    /// still be written until the segment in use is full.
    pub fn short_of_space(&self) -> bool {
        self.short_of_space.load(Ordering::Relaxed)
    }

    pub(super) fn set_short_of_space(&self, short: bool) {
        self.short_of_space.store(short, Ordering::Relaxed);
    }

    fn now(&self) -> u64 {
        u64::try_from(self.base.elapsed().as_nanos()).unwrap_or(u64::MAX).max(1)
    }

    pub(crate) fn begin(&self) {
        self.began.store(self.now(), Ordering::Release);
    }

    pub(super) fn cancel(&self) {
        self.began.store(0, Ordering::Release);
    }

    pub(super) fn end(&self, entries: u64, bytes: u64) {
        let took = self.now().saturating_sub(self.began.swap(0, Ordering::AcqRel));
        self.entries.fetch_add(entries, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.times.record(Duration::from_nanos(took));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_under_way_is_seen_until_it_ends() {
        let gauge = SyncGauge::default();
        gauge.begin();
        assert!(gauge.outstanding().is_some());
        gauge.end(3, 100);
        assert_eq!(gauge.outstanding(), None);
        assert_eq!((gauge.times().count(), gauge.entries(), gauge.bytes()), (1, 3, 100));
    }
}
