//! Weighted fair queueing for a rate limit, so that each waiting session gets an equal part.
//!
//! In arrival order, a 4 KiB read could wait behind an 8 MiB read of every other session. An NFS
//! request would time out first, and its retry would join the back of the queue.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lease::SessionId;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

/// How long a session keeps its place after its request gives up. Linux retries within 15 s.
const PLACE_KEPT_FOR: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct FairQueue(Mutex<Queue>);

#[derive(Debug, Default)]
struct Queue {
    /// Virtual time: the total cost served to a session that always has a request waiting.
    clock: u128,
    /// The waiting requests, ordered by virtual finish time and then by arrival.
    waiting: BTreeMap<(u128, u64), Arc<Notify>>,
    arrivals: u64,
    places: BTreeMap<SessionId, Place>,
}

/// The virtual time at which a session's next request begins.
#[derive(Debug, Clone, Copy)]
struct Place {
    start: u128,
    /// Until this instant, `start` stays valid even if the virtual clock has passed it.
    kept_until: Option<Instant>,
}

impl Place {
    fn counts(self, clock: u128) -> bool {
        self.start > clock || self.kept_until.is_some_and(|until| Instant::now() < until)
    }
}

/// A request in the queue. Dropping the value removes the request.
#[derive(Debug)]
pub(super) struct Turn<'a> {
    turns: &'a FairQueue,
    session: SessionId,
    key: (u128, u64),
    cost: u128,
    pub(super) has_passed: bool,
    is_next: Arc<Notify>,
}

impl FairQueue {
    /// A session may have only one request in the queue.
    pub(super) fn join(&self, session: SessionId, cost: u128) -> Turn<'_> {
        let mut queue = self.0.lock();
        let start = queue.places.get(&session).filter(|place| place.counts(queue.clock)).map_or(queue.clock, |place| place.start);
        queue.arrivals += 1;
        let (key, is_next) = ((start + cost, queue.arrivals), Arc::new(Notify::new()));
        queue.waiting.insert(key, Arc::clone(&is_next));
        Turn { turns: self, session, key, cost, has_passed: false, is_next }
    }
}

impl Turn<'_> {
    fn is_first(&self) -> bool {
        self.turns.0.lock().waiting.first_key_value().is_some_and(|(first, _)| *first == self.key)
    }

    /// Waits until this request is first in the queue. A cheaper request can still overtake it.
    pub(super) async fn until_first(&self) {
        while !self.is_first() {
            self.is_next.notified().await;
        }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let queue = &mut *self.turns.0.lock();
        let place = if self.has_passed {
            queue.clock += self.cost / queue.waiting.len() as u128;
            Place { start: self.key.0, kept_until: None }
        } else {
            Place { start: self.key.0 - self.cost, kept_until: Some(Instant::now() + PLACE_KEPT_FOR) }
        };
        queue.waiting.remove(&self.key);
        queue.places.insert(self.session, place);
        queue.places.retain(|_, place| place.counts(queue.clock));
        queue.waiting.first_key_value().inspect(|(_, next)| next.notify_one());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts the requests that pass before one of cost `own`, which gives up and rejoins after
    /// each. Eight other sessions always wait with requests of cost `others`.
    fn passed_before(own: u128, others: u128) -> usize {
        let turns = FairQueue::default();
        let mut waiting: Vec<Turn<'_>> = (1..=8).map(|session| turns.join(SessionId::new(session), others)).collect();
        (0..1000)
            .take_while(|_| {
                if turns.join(SessionId::new(9), own).is_first() {
                    return false;
                }
                let mut first = waiting.swap_remove(waiting.iter().position(Turn::is_first).expect("one is first"));
                first.has_passed = true;
                let session = first.session;
                drop(first);
                waiting.push(turns.join(session, others));
                true
            })
            .count()
    }

    #[test]
    fn a_small_request_goes_first_and_a_large_one_keeps_its_place_when_it_gives_up() {
        assert_eq!(passed_before(4, 8192), 0);
        assert_eq!(passed_before(1024, 64), 8 * 1024 / 64);
    }
}
