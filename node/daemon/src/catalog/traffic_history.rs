//! The traffic of each share on this node in the last hour, for the graphs of the pages.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use files::TrafficTotals;
use rpc::proto::v1 as pb;

/// All nodes begin their periods at the same seconds, so that a graph can add them up.
pub(crate) const PERIOD_SECONDS: u64 = 30;
pub(crate) const HISTORY_SECONDS: u64 = 3600;

#[derive(Debug, Default)]
pub(super) struct TrafficHistory {
    /// The oldest is first.
    periods: VecDeque<Period>,
}

#[derive(Debug, Default)]
struct Period {
    unix_seconds: u64,
    measured: Duration,
    /// By the share's id. An idle share has no entry, so a thousand of those cost nothing.
    shares: BTreeMap<u64, pb::TrafficSums>,
}

pub(crate) fn add(sums: &mut pb::TrafficSums, more: &pb::TrafficSums) {
    sums.requests += more.requests;
    sums.read_bytes += more.read_bytes;
    sums.written_bytes += more.written_bytes;
    sums.timed_requests += more.timed_requests;
    sums.waited_micros += more.waited_micros;
}

/// The traffic between two readings of a share's counters.
pub(super) fn between(before: &TrafficTotals, now: &TrafficTotals) -> pb::TrafficSums {
    let timed = |totals: &TrafficTotals| totals.latency.iter().sum::<u64>();
    pb::TrafficSums {
        requests: now.requests.saturating_sub(before.requests),
        read_bytes: now.read_bytes.saturating_sub(before.read_bytes),
        written_bytes: now.written_bytes.saturating_sub(before.written_bytes),
        timed_requests: timed(now).saturating_sub(timed(before)),
        waited_micros: now.latency_micros.saturating_sub(before.latency_micros),
    }
}

impl TrafficHistory {
    /// Adds the shares' traffic of the time that has ended at `unix_seconds`.
    pub(super) fn record(
        &mut self,
        unix_seconds: u64,
        measured: Duration,
        shares: impl IntoIterator<Item = (u64, pb::TrafficSums)>,
    ) {
        let start = unix_seconds - unix_seconds % PERIOD_SECONDS;
        // A period lies in the future if the clock was set back.
        self.periods.retain(|period| period.unix_seconds <= start && period.unix_seconds + HISTORY_SECONDS > start);
        let mut period = match self.periods.back() {
            Some(last) if last.unix_seconds == start => self.periods.pop_back().unwrap_or_default(),
            Some(_) | None => Period { unix_seconds: start, ..Period::default() },
        };
        period.measured += measured;
        for (share, sums) in shares.into_iter().filter(|(_, sums)| *sums != pb::TrafficSums::default()) {
            add(period.shares.entry(share).or_default(), &sums);
        }
        self.periods.push_back(period);
    }

    /// The periods of the share with this id, or else of all shares together.
    pub(super) fn periods(&self, share: Option<u64>) -> Vec<pb::TrafficPeriod> {
        let summed = |period: &Period| {
            let mut sums = pb::TrafficSums::default();
            for (_, own) in period.shares.iter().filter(|(id, _)| share.is_none_or(|share| share == **id)) {
                add(&mut sums, own);
            }
            let micros = u64::try_from(period.measured.as_micros()).unwrap_or(u64::MAX);
            pb::TrafficPeriod { unix_seconds: period.unix_seconds, micros, sums: Some(sums) }
        };
        self.periods.iter().map(summed).collect()
    }

    /// The sums of the whole hour, by the share's id.
    pub(super) fn by_share(&self) -> BTreeMap<u64, pb::TrafficSums> {
        let mut all = BTreeMap::new();
        for (share, sums) in self.periods.iter().flat_map(|period| &period.shares) {
            add(all.entry(*share).or_default(), sums);
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(history: &mut TrafficHistory, unix_seconds: u64) {
        let sums = |requests| pb::TrafficSums { requests, ..Default::default() };
        history.record(unix_seconds, Duration::from_secs(2), [(1, sums(1)), (2, sums(10)), (3, sums(0))]);
    }

    #[test]
    fn the_history_keeps_one_hour_of_the_shares_that_had_requests() {
        let mut history = TrafficHistory::default();
        (0..7200).step_by(2).for_each(|second| record(&mut history, second));
        let first = |share| {
            history.periods(share).first().map(|period| (period.unix_seconds, period.micros, period.sums.map(|sums| sums.requests)))
        };
        assert_eq!(history.periods(None).len(), 120);
        assert_eq!([first(None), first(Some(1))], [Some((3600, 30_000_000, Some(165))), Some((3600, 30_000_000, Some(15)))]);
        assert_eq!(
            history.by_share().into_iter().map(|(id, sums)| (id, sums.requests)).collect::<Vec<_>>(),
            [(1, 1800), (2, 18_000)]
        );
    }

    #[test]
    fn the_periods_stay_in_order_when_the_clock_is_set_back() {
        let mut history = TrafficHistory::default();
        for second in [30, 60, 90, 62] {
            record(&mut history, second);
        }
        assert_eq!(history.periods(None).iter().map(|period| period.unix_seconds).collect::<Vec<_>>(), [30, 60]);
    }
}
