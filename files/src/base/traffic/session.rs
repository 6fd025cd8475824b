//! The recent traffic of one session, from which an operator learns why a client is slow.

use std::time::{Duration, Instant};

use lease::SessionId;
use parking_lot::Mutex;
use rpc::proto::v1 as pb;
use tenure_sdk::waits::Waits;

/// A report covers the running period and the one before.
const PERIOD: Duration = Duration::from_secs(30);

/// The counters of one session.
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
