//! The keys `max_iops` and `max_bandwidth`: they delay reads, writes and copies, and refuse none (docs/limits.md).
//!
//! The bucket is our own, because a node's part of a limit changes every second, and a read learns its size only afterwards.

mod turns;

use std::time::Duration;

use lease::{Rejection, SessionId};
use parking_lot::Mutex;
use tenure_boxed::boxed;
use tokio::time::{Instant, sleep};

use self::turns::FairQueue;
use crate::budget::{Memory, Queues};
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::open::Open;
use crate::rules::ShareSpec;
use crate::share::Share;

/// An idle share saves up for so long, and may spend that at once.
const BURST: Duration = Duration::from_millis(250);
/// How soon a delayed request notices a new limit, or a break of its lease.
const LOOK_EVERY: Duration = Duration::from_millis(100);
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
    async fn pass(&self, share: &Share, session: SessionId, bytes: u64) {
        let _first_of_session = self.sessions.enter(session, 1).await;
        let mut turn = self.turns.join(session, cost_nanos(&share.config(), bytes));
        loop {
            turn.until_first().await;
            let wait = {
                let mut bucket = self.bucket.lock();
                match bucket.fill(&share.config(), Instant::now()) {
                    Duration::ZERO => {
                        turn.note_passed();
                        return bucket.spend(bytes);
                    }
                    wait => wait,
                }
            };
            sleep(wait.min(LOOK_EVERY)).await;
        }
    }
}

/// A request's cost: the nanoseconds that it takes at the share's rate limits.
fn cost_nanos(config: &ShareSpec, bytes: u64) -> u128 {
    let of =
        |amount: u64, limit: Option<u64>| limit.map_or(0, |limit| u128::from(amount) * 1_000_000_000 / u128::from(limit.max(1)));
    of(1, config.max_iops).max(of(bytes, config.max_bandwidth))
}

fn is_limited(share: &Share) -> bool {
    let config = share.config();
    config.max_iops.or(config.max_bandwidth).is_some()
}

impl Open {
    /// Waits until the share's limits let a read or a write of so many bytes pass.
    pub(crate) async fn await_rate(&self, caller: &mut Caller<'_>, bytes: u64, is_write: bool) -> Result<()> {
        if !is_limited(&self.share) {
            return Ok(());
        }
        Box::pin(async {
            // Otherwise the reads that wait here would keep the memory from those of other shares.
            let released = caller.waiter.unused_response_memory().and_then(Memory::release);
            self.await_turn(caller, bytes, is_write).await?;
            if let (Some(released), Some(memory)) = (released, caller.waiter.unused_response_memory()) {
                *memory = released.take_again().await;
            }
            Ok(())
        })
        .await
    }

    #[boxed]
    async fn await_turn(&self, caller: &mut Caller<'_>, bytes: u64, is_write: bool) -> Result<()> {
        let (limiter, cancel, mut slow_at) =
            (self.share.limiter(), caller.waiter.cancellation(), Some(Instant::now() + Share::SLOW_AFTER));
        let mut passing = std::pin::pin!(limiter.pass(&self.share, caller.session, bytes));
        // A client writes its cache back before it answers a break. A delay would cost it the lease.
        while !(is_write && caller.waiter.is_breaking(self)) {
            tokio::select! {
                biased;
                () = &mut passing => return Ok(()),
                () = cancel.cancelled() => return Err(Error::Rejected(Rejection::Cancelled)),
                () = sleep(LOOK_EVERY) => {}
            }
            if slow_at.take_if(|time| *time <= Instant::now()).is_some() {
                caller.waiter.note_slow_storage();
            }
        }
        limiter.bucket.lock().spend(bytes);
        Ok(())
    }

    /// Gives back the bytes that a read has asked for and has not got.
    pub(crate) fn refund_rate(&self, bytes: usize) {
        if bytes > 0 && is_limited(&self.share) {
            let mut bucket = self.share.limiter().bucket.lock();
            bucket.balance[1] += i128::from(bytes as u64) * SCALE;
            bucket.passed.bytes = bucket.passed.bytes.saturating_sub(bytes as u64);
        }
    }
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
