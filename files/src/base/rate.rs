//! The keys `max_iops` and `max_bandwidth`: they delay reads, writes and copies, and refuse none (docs/limits.md).
//!
//! The bucket is our own, because a node's part of a limit changes every second, and a read learns its size only afterwards.

mod turns;

use std::sync::Arc;
use std::time::Duration;

use lease::SessionId;
use parking_lot::Mutex;
use policy::ShareSpec;
use tokio::time::{Instant, sleep};

use self::turns::FairQueue;
use crate::base::budget::Queues;

/// An idle share saves up for so long, and may spend that at once.
const BURST: Duration = Duration::from_millis(250);
/// How soon a delayed request notices a new limit, or a break of its lease.
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The bucket counts in millionths, so that a limit of 1 grows in each microsecond.
const SCALE: i128 = 1_000_000;

/// Operations and bytes: a total, or an amount in a second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Rates {
    /// Reads, writes and copies.
    pub operations: u64,
    /// Their data.
    pub bytes: u64,
}

/// The rate limits of one share on this node.
#[derive(Debug, Default)]
pub(crate) struct Limiter {
    bucket: Mutex<Bucket>,
    /// The first waiting request of each session queues here.
    turns: FairQueue,
    sessions: Queues<SessionId>,
}

#[derive(Debug, Default)]
struct Bucket {
    /// Of operations and of bytes. A request passes while neither is negative, so a request of any size can.
    balance: [i128; 2],
    filled: Option<Instant>,
    passed: Rates,
    others: Vec<Rates>,
}

/// This node's part of a limit: all nodes that want more than they get have equal parts, and divide what the others leave.
fn part_of(limit: u64, others: impl Iterator<Item = u64>) -> u64 {
    let mut others: Vec<u64> = others.collect();
    others.sort_unstable();
    let (mut left, mut takers) = (limit, others.len() as u64 + 1);
    for used in others {
        // A node that comes near its part is held back by it.
        if used >= left / takers - left / takers / 8 && used > 0 {
            break;
        }
        (left, takers) = (left - used, takers - 1);
    }
    (left / takers).max(1)
}

impl Bucket {
    /// Adds what the time since the last call allows. Returns how long the next request has to wait.
    fn fill(&mut self, config: &ShareSpec, now: Instant) -> Duration {
        let elapsed = self.filled.replace(now).map_or(BURST, |filled| now - filled);
        let parts = [
            config.max_iops.map(|limit| part_of(limit, self.others.iter().map(|other| other.operations))),
            config.max_bandwidth.map(|limit| part_of(limit, self.others.iter().map(|other| other.bytes))),
        ];
        let wait = |(balance, part): (&mut i128, Option<u64>)| {
            let grown = |time: Duration| i128::from(part.unwrap_or_default()) * time.as_micros().cast_signed();
            *balance = part.map_or(0, |_| (*balance + grown(elapsed)).min(grown(BURST)));
            let micros = (-*balance).max(0).cast_unsigned().div_ceil(part.unwrap_or(1).into());
            Duration::from_micros(micros.try_into().unwrap_or(u64::MAX))
        };
        self.balance.iter_mut().zip(parts).map(wait).max().unwrap_or_default()
    }

    fn spend(&mut self, bytes: u64) {
        self.balance = [self.balance[0] - SCALE, self.balance[1] - i128::from(bytes) * SCALE];
        self.passed = Rates { operations: self.passed.operations + 1, bytes: self.passed.bytes.saturating_add(bytes) };
    }
}

impl Limiter {
    pub(crate) fn passed(&self) -> Rates {
        self.bucket.lock().passed
    }

    pub(crate) fn note_others(&self, others: Vec<Rates>) {
        self.bucket.lock().others = others;
    }

    /// Waits for the session's turn, and until the limits let a request pass.
    pub(crate) async fn pass(&self, config: impl Fn() -> Arc<ShareSpec>, session: SessionId, bytes: u64) {
        let _first_of_session = self.sessions.enter(session, 1).await;
        let mut turn = self.turns.join(session, cost_nanos(&config(), bytes));
        loop {
            turn.until_first().await;
            let wait = {
                let mut bucket = self.bucket.lock();
                match bucket.fill(&config(), Instant::now()) {
                    Duration::ZERO => {
                        turn.has_passed = true;
                        return bucket.spend(bytes);
                    }
                    wait => wait,
                }
            };
            sleep(wait.min(LOOK_EVERY)).await;
        }
    }

    /// Counts a request that has passed without its turn.
    pub(crate) fn spend(&self, bytes: u64) {
        self.bucket.lock().spend(bytes);
    }

    /// Gives back bytes that a request has been charged for.
    pub(crate) fn refund(&self, bytes: u64) {
        let mut bucket = self.bucket.lock();
        bucket.balance[1] += i128::from(bytes) * SCALE;
        bucket.passed.bytes = bucket.passed.bytes.saturating_sub(bytes);
    }
}

/// A request's cost: the nanoseconds that it takes at the share's rate limits.
fn cost_nanos(config: &ShareSpec, bytes: u64) -> u128 {
    let of =
        |amount: u64, limit: Option<u64>| limit.map_or(0, |limit| u128::from(amount) * 1_000_000_000 / u128::from(limit.max(1)));
    of(1, config.max_iops).max(of(bytes, config.max_bandwidth))
}

#[cfg(test)]
mod tests {
    use super::part_of;

    #[test]
    fn busy_nodes_divide_what_the_others_leave() {
        let others: [&[u64]; 6] = [&[], &[0, 0], &[100, 0], &[900, 0], &[400, 100], &[300, 300]];
        assert_eq!(others.map(|others| part_of(900, others.iter().copied())), [900, 900, 800, 450, 400, 300]);
        assert_eq!(part_of(1, [1, 1].into_iter()), 1);
    }
}
