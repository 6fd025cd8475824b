//! The queues in which the long requests of one client take turns: its listings and its searches.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::pin::pin;
use std::sync::{Arc, LazyLock, Weak};
use std::time::Duration;

use lease::{FileId, SessionId, VolumeId};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// The missing files that the node remembers for one client.
const MISSED_MAX: usize = 256;
/// A listing that takes longer waits for the storage, and no longer holds up the session's others.
const TURN_MAX: Duration = Duration::from_secs(1);

/// A queue for each key, such as a session, so that the waiting requests of one key delay no other.
/// A key has a queue only while one of its requests runs or waits.
#[derive(Debug)]
pub(crate) struct Queues<K>(Mutex<BTreeMap<K, Weak<Semaphore>>>);

impl<K> Default for Queues<K> {
    fn default() -> Queues<K> {
        Queues(Mutex::default())
    }
}

impl<K: Ord> Queues<K> {
    /// Waits until fewer than `at_once` requests of this key hold a permit.
    pub(crate) async fn enter(&self, key: K, at_once: usize) -> OwnedSemaphorePermit {
        self.of(key, at_once).acquire_owned().await.expect("nobody closes a queue")
    }

    fn of(&self, key: K, at_once: usize) -> Arc<Semaphore> {
        let mut queues = self.0.lock();
        queues.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            let queue = Arc::new(Semaphore::new(at_once));
            queues.retain(|_, queue| queue.strong_count() > 0);
            queues.insert(key, Arc::downgrade(&queue));
            queue
        })
    }
}

/// The searches of one client. It gets one search of a volume at a time, because a search keeps a
/// thread busy for seconds.
#[derive(Debug, Default)]
pub(crate) struct Searches {
    pub(crate) turn: tokio::sync::Mutex<()>,
    /// The files that searches have not found, and when the last search for each ended.
    pub(crate) missed: Mutex<BTreeMap<(VolumeId, FileId), Instant>>,
}

impl Searches {
    /// True if the last search has not found this file. Requests for it then wait for the next search, and do not all ask the storage first.
    pub(crate) fn has_missed(&self, file: (VolumeId, FileId)) -> bool {
        self.missed.lock().contains_key(&file)
    }

    pub(crate) fn note(&self, file: (VolumeId, FileId), is_missing: bool) {
        let mut missed = self.missed.lock();
        missed.remove(&file);
        if is_missing {
            if missed.len() >= MISSED_MAX {
                missed.pop_first();
            }
            missed.insert(file, Instant::now());
        }
    }
}

/// A session may keep half of the cores busy.
static AT_ONCE: LazyLock<usize> = LazyLock::new(|| (std::thread::available_parallelism().map_or(1, NonZeroUsize::get) / 2).max(1));

/// The running listings of one client. Each volume counts apart, so that one that hangs delays no other.
///
/// A listing keeps a core busy, so taking turns for the share's many threads would not help others.
#[derive(Debug, Default)]
pub(crate) struct Listings(Queues<(SessionId, VolumeId)>);

/// The right to run one listing. The default is for work that needs none.
#[derive(Debug, Default)]
pub(crate) struct ListingTurn(Option<OwnedSemaphorePermit>);

impl Listings {
    pub(crate) async fn turn(&self, session: SessionId, volume: VolumeId) -> ListingTurn {
        ListingTurn(Some(self.0.enter((session, volume), *AT_ONCE).await))
    }
}

impl ListingTurn {
    /// Runs the listing, and ends the turn with it or after [`TURN_MAX`].
    pub(crate) async fn run<T>(self, listing: impl Future<Output = T>) -> T {
        let mut listing = pin!(listing);
        if let Some(_permit) = self.0
            && let Ok(listed) = tokio::time::timeout(TURN_MAX, &mut listing).await
        {
            return listed;
        }
        listing.await
    }
}

#[cfg(test)]
mod tests {
    use super::{AT_ONCE, Listings, SessionId, TURN_MAX, VolumeId};

    #[tokio::test(start_paused = true)]
    async fn listings_that_hang_delay_only_their_session_and_only_for_a_turn() {
        let (listings, begun) = (Listings::default(), tokio::time::Instant::now());
        let ([own, other], volume) = ([1, 2].map(SessionId::new), VolumeId::new(1));
        for _ in 0..*AT_ONCE {
            tokio::spawn(listings.turn(own, volume).await.run(std::future::pending::<()>()));
        }
        drop((listings.turn(other, volume).await, listings.turn(own, VolumeId::new(2)).await));
        assert!(begun.elapsed().is_zero());
        drop(listings.turn(own, volume).await);
        assert_eq!(begun.elapsed(), TURN_MAX);
    }
}
