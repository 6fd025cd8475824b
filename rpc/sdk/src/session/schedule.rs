//! Decides when a session ticks and renews. An idle session ticks less often, and renews together
//! with other servers.

use std::time::{Duration, Instant};

use crate::aligned;

/// How often a busy session looks after things that are not urgent.
const TICK: Duration = Duration::from_millis(50);
/// How often an idle session ticks. A server may read and write without asking the table only
/// shortly after an answer, so the session has to notice such I/O and renew in time.
const IDLE_TICK: Duration = Duration::from_millis(200);
/// A session is idle once it has sent only its regular renewals for this time.
const IDLE_AFTER: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Schedule {
    renew_every: Duration,
    renew_at: Instant,
    tick_at: Instant,
    idle_at: Instant,
}

impl Schedule {
    pub(super) fn new(renew_every: Duration, now: Instant) -> Schedule {
        Schedule { renew_every, renew_at: now + renew_every, tick_at: now + TICK, idle_at: now + IDLE_AFTER }
    }

    pub(super) fn tick_at(&self) -> Instant {
        self.tick_at
    }

    pub(super) fn note_busy(&mut self, now: Instant) {
        self.idle_at = now + IDLE_AFTER;
        self.tick_at = self.tick_at.min(now + TICK.min(self.renew_every / 4));
    }

    /// Plans the next tick. Returns true if the session has to renew now.
    pub(super) fn tick(&mut self, now: Instant, can_renew: bool) -> bool {
        // A session that cannot renew counts as busy, or its overdue renewal would spin the timer.
        let (is_idle, renews) = (can_renew && self.idle_at <= now, can_renew && self.renew_at <= now);
        if renews {
            self.renew_at = now + if is_idle { aligned::until_next(self.renew_every) } else { self.renew_every };
        }
        self.tick_at =
            if is_idle { self.renew_at.min(now + aligned::until_next(IDLE_TICK)) } else { now + TICK.min(self.renew_every / 4) };
        renews
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_session_renews_in_time_and_ticks_soon_after_a_request() {
        let (period, mut renewed) = (Duration::from_secs(1), Instant::now());
        let mut schedule = Schedule::new(period, renewed);
        for _ in 0..200 {
            let now = schedule.tick_at();
            assert!(now - renewed <= period + TICK);
            if schedule.tick(now, true) {
                renewed = now;
            }
        }
        let now = schedule.tick_at();
        assert!(schedule.idle_at < now);
        schedule.tick(now, true);
        schedule.note_busy(now);
        assert!(schedule.tick_at() <= now + TICK);
    }
}
