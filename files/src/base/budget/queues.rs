//! A queue for each key, such as a session, so that the waiting requests of one key delay no other.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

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
