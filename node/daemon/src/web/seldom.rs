//! What costs something to find out, and is therefore found out only once in a while, however many want to know.

use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;

/// Finds something out at most once in a while.
#[derive(Debug)]
pub(super) struct Seldom<T> {
    every: Duration,
    last: Mutex<Last<T>>,
}

#[derive(Debug)]
struct Last<T> {
    begun: Option<Instant>,
    /// None if whoever wanted to know has gone away meanwhile.
    found: Option<T>,
}

impl<T: Clone> Seldom<T> {
    pub(super) fn every(every: Duration) -> Seldom<T> {
        Seldom { every, last: Mutex::new(Last { begun: None, found: None }) }
    }

    /// A recent answer, or else a new one. A caller that comes meanwhile waits for the same answer.
    pub(super) async fn get(&self, find: impl Future<Output = T>) -> T {
        let mut last = self.last.lock().await;
        if let Some(begun) = last.begun {
            if let Some(found) = &last.found
                && begun.elapsed() < self.every
            {
                return found.clone();
            }
            tokio::time::sleep_until(begun + self.every).await;
        }
        (last.begun, last.found) = (Some(Instant::now()), None);
        let found = find.await;
        last.found = Some(found.clone());
        found
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[tokio::test]
    async fn an_answer_is_found_once_in_a_while() {
        let every = Duration::from_millis(200);
        let (seldom, times) = (Seldom::every(every), AtomicU32::new(0));
        let find = async || seldom.get(async { times.fetch_add(1, Ordering::Relaxed) }).await;
        assert_eq!((find().await, find().await), (0, 0));
        tokio::time::sleep(every).await;
        // A caller that leaves does not bring the next search forward.
        let begun = Instant::now();
        assert!(tokio::time::timeout(every / 2, seldom.get(std::future::pending())).await.is_err());
        assert_eq!(find().await, 1);
        assert!(begun.elapsed() >= every);
    }
}
