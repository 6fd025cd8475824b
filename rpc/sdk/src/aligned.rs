//! Timers that fire when the wall clock reaches a multiple of their period.
//!
//! Such timers wake an idle process once for all of them. They also make idle servers on different
//! machines renew together, so that one log entry carries all renewals. If clocks differ or jump,
//! only that saving is lost.

use std::time::{Duration, UNIX_EPOCH};

/// The time until the wall clock next shows a multiple of `period`. It is at most 1.05 periods.
pub fn until_next(period: Duration) -> Duration {
    until_next_after(UNIX_EPOCH.elapsed().unwrap_or_default(), period)
}

/// Sleeps for [`until_next`], which may be much less than `period`.
pub async fn sleep_until_next(period: Duration) {
    tokio::time::sleep(until_next(period)).await;
}

fn until_next_after(now: Duration, period: Duration) -> Duration {
    let passed = now.as_nanos().checked_rem(period.as_nanos()).and_then(|nanos| u64::try_from(nanos).ok());
    let left = period.saturating_sub(Duration::from_nanos(passed.unwrap_or(0)));
    // A timer that has fired a moment early would otherwise fire twice for one multiple.
    if left < period / 20 { left + period } else { left }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_fires_once_at_each_multiple() {
        let wait = |now, period| until_next_after(Duration::from_millis(now), Duration::from_millis(period)).as_millis();
        assert_eq!([wait(7000, 1000), wait(7001, 1000), wait(7900, 1000), wait(7999, 1000)], [1000, 999, 100, 1001]);
        assert_eq!(wait(7001, 0), 0);
    }
}
