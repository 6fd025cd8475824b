//! Lets the loops of all clients take their steps, at a rate that the machine can bear.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::actor::{Answer, Failed, RETRY_AFTER};

/// The pauses between two steps, in milliseconds.
pub(super) const SHORT: Range<u64> = 50..300;
pub(super) const MEDIUM: Range<u64> = 300..1000;
/// The pause of a client that a [`Poke`] usually wakes.
pub(super) const WATCHFUL: Range<u64> = 600..2000;
/// This pause outlasts a recall at any pace, so that the nodes cache again.
pub(super) const LONG: Range<u64> = 2300..4000;

/// Further steps queue, or the nodes of a busy machine would miss their heartbeats.
const STEPS_AT_ONCE: usize = 6;
/// The clients of a driven cluster dawdle so many times as long, because they rush at each fault.
const DRIVEN_DAWDLING: u32 = 2;
/// A step gives its turn up after this time.
const TURN: Duration = Duration::from_secs(10);
/// The turn during a fault, when a node that hangs must not stop the clients of the others.
const TURN_IN_FAULT: Duration = Duration::from_millis(1500);
/// How long the loops may take until one more of them has finished a step.
const PROGRESS_WITHIN: Duration = Duration::from_secs(120);
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The round of a loop that takes no more steps.
const STOPPED: u64 = u64::MAX;

#[derive(Debug)]
struct Loop {
    name: String,
    /// The round in which the last step with a sure outcome began.
    through: AtomicU64,
}

#[derive(Debug)]
pub(super) struct Pacer {
    /// Multiplies the pauses.
    pace: f64,
    /// A driver announces each fault.
    is_driven: bool,
    turns: Arc<Semaphore>,
    loops: Mutex<Vec<Arc<Loop>>>,
    /// Each loop owes a step in each round.
    round: watch::Sender<u64>,
    rush_until: watch::Sender<Instant>,
    has_fault: AtomicBool,
    /// Cancelled when the cluster is whole after the last fault.
    pub(super) over: CancellationToken,
    /// Cancelled when no client changes anything any more.
    pub(super) settled: CancellationToken,
}

impl Pacer {
    pub(super) fn new(pace: f64, is_driven: bool) -> Pacer {
        Pacer {
            pace,
            is_driven,
            turns: Arc::new(Semaphore::new(STEPS_AT_ONCE)),
            loops: Mutex::default(),
            round: watch::Sender::new(0),
            rush_until: watch::Sender::new(Instant::now()),
            has_fault: AtomicBool::new(false),
            over: CancellationToken::new(),
            settled: CancellationToken::new(),
        }
    }

    /// Adds a loop. The report has the name if the loop gets stuck.
    pub(super) fn steps(self: &Arc<Pacer>, name: String) -> Steps {
        let own = Arc::new(Loop { name, through: 0.into() });
        self.loops.lock().push(Arc::clone(&own));
        Steps { pacer: Arc::clone(self), own, round: 0, turn: None }
    }

    pub(super) fn set_fault(&self, has_fault: bool) {
        self.has_fault.store(has_fault, Ordering::Relaxed);
    }

    /// Announces a fault. For this time some clients make no pause, and others hold on to what they have.
    pub(super) fn rush(&self, time: Duration) {
        self.rush_until.send_replace(Instant::now() + time);
    }

    pub(super) fn rushes(&self) -> bool {
        Instant::now() < *self.rush_until.borrow()
    }

    /// Pauses between two requests. With `hurries`, the pause ends when a fault is about to strike.
    pub(super) async fn dawdle(&self, millis: Range<u64>, hurries: bool) {
        let time = self.draw(millis) * if self.is_driven { DRIVEN_DAWDLING } else { 1 };
        let mut rush = self.rush_until.subscribe();
        let rushes = async { rush.wait_for(|until| hurries && Instant::now() < *until).await.is_ok() };
        self.over.run_until_cancelled(timeout(time, rushes)).await;
    }

    fn draw(&self, millis: Range<u64>) -> Duration {
        let pace = if millis == LONG { 1.0 } else { self.pace };
        Duration::from_millis(rand::random_range(millis)).mul_f64(pace)
    }

    /// Waits until each loop has made a whole step, so that no workload passes by doing nothing.
    /// Returns the loops that have not.
    pub(super) async fn each_gets_through(&self) -> BTreeSet<String> {
        self.round.send_modify(|round| *round += 1);
        let round = *self.round.borrow();
        self.await_round(round).await
    }

    /// Ends the loops, and returns those that still wait for an answer.
    pub(super) async fn stop(&self) -> BTreeSet<String> {
        self.over.cancel();
        self.await_round(STOPPED).await
    }

    /// On slow storage the queue alone takes minutes, so the time counts from the last progress.
    async fn await_round(&self, round: u64) -> BTreeSet<String> {
        let (mut left, mut until) = (0, Instant::now());
        loop {
            let mut owing = self.loops.lock().clone();
            owing.retain(|own| own.through.load(Ordering::Relaxed) < round);
            if owing.len() != left {
                (left, until) = (owing.len(), Instant::now() + PROGRESS_WITHIN);
            }
            if owing.is_empty() || Instant::now() > until {
                return owing.iter().map(|own| own.name.clone()).collect();
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Waits in the queue. The turn ends when the result is dropped, or when its time is over.
    async fn turn(self: &Arc<Pacer>) -> DropGuard {
        let permit = Arc::clone(&self.turns).acquire_owned().await.expect("nobody closes the queue");
        let (pacer, ended, begun) = (Arc::clone(self), CancellationToken::new(), Instant::now());
        let guard = ended.clone().drop_guard();
        tokio::spawn(ended.run_until_cancelled_owned(async move {
            while begun.elapsed() < if pacer.has_fault.load(Ordering::Relaxed) { TURN_IN_FAULT } else { TURN } {
                sleep(TURN_IN_FAULT / 3).await;
            }
            drop(permit);
        }));
        guard
    }
}

/// Lets a client that changes something have others look at once, past the queue.
#[derive(Debug, Clone, Default)]
pub(super) struct Poke(Arc<Notify>);

impl Poke {
    /// Wakes the two clients that have waited longest.
    pub(super) fn send(&self) {
        self.0.notify_one();
        self.0.notify_one();
    }
}

/// The steps of one loop. Each `next` ends the step before, and returns false when the run is over.
#[derive(Debug)]
pub(super) struct Steps {
    pacer: Arc<Pacer>,
    own: Arc<Loop>,
    /// The round in which the present step began.
    round: u64,
    turn: Option<DropGuard>,
}

impl Steps {
    pub(super) async fn next(&mut self, pause: Range<u64>) -> bool {
        self.next_or(pause, &Poke::default()).await
    }

    /// Begins the step early if somebody pokes.
    pub(super) async fn next_or(&mut self, pause: Range<u64>, poke: &Poke) -> bool {
        self.turn = None;
        let (pacer, through) = (&self.pacer, self.own.through.load(Ordering::Relaxed));
        let (time, mut round) = (pacer.draw(pause), pacer.round.subscribe());
        let queued = async {
            sleep(time.min(RETRY_AFTER)).await;
            let owes = async { round.wait_for(|round| *round > through).await.is_ok() };
            let _either_way = timeout(time.saturating_sub(RETRY_AFTER), owes).await;
            pacer.turn().await
        };
        self.turn = tokio::select! {
            turn = queued => Some(turn),
            () = poke.0.notified() => None,
            () = pacer.over.cancelled() => None,
        };
        self.begin()
    }

    /// Begins a step without a turn, for a loop that is to be at work whenever a fault strikes.
    pub(super) async fn next_unqueued(&mut self) -> bool {
        sleep(RETRY_AFTER).await;
        self.begin()
    }

    fn begin(&mut self) -> bool {
        self.round = *self.pacer.round.borrow();
        !self.pacer.over.is_cancelled()
    }

    /// Takes the result of the present step. The history has any error.
    pub(super) fn ended<T>(&self, answer: &Answer<T>) {
        if !matches!(answer, Err(Failed::Unanswered | Failed::Unclear)) {
            self.own.through.store(self.round, Ordering::Relaxed);
        }
    }

    /// Ends the loop, and waits until all others have ended. The client must have closed its file.
    pub(super) async fn settled(self) {
        let settled = self.pacer.settled.clone();
        drop(self);
        settled.cancelled().await;
    }
}

impl Drop for Steps {
    fn drop(&mut self) {
        self.own.through.store(STOPPED, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_step_that_begins_in_the_round_and_has_a_sure_outcome_counts() {
        let pacer = Arc::new(Pacer::new(0.0, true));
        let mut steps = pacer.steps("writer".to_owned());
        assert!(steps.next(SHORT).await);
        let mut through = std::pin::pin!(pacer.each_gets_through());
        assert!(timeout(LOOK_EVERY, &mut through).await.is_err());
        steps.ended(&Ok(()));
        assert!(steps.next(SHORT).await);
        steps.ended::<()>(&Err(Failed::Unanswered));
        assert!(timeout(LOOK_EVERY * 2, &mut through).await.is_err());
        steps.ended(&Ok(()));
        assert!(through.await.is_empty());
    }
}
