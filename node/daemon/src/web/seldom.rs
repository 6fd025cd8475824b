//! What costs something to find out, and is therefore found out only once in a while, however many want to know.

use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;

/// Finds something out at most once in a while.
#[derive(Debug)]
pub(super) struct Seldom<K, T> {
    every: Duration,
    last: Mutex<Last<K, T>>,
}

#[derive(Debug)]
struct Last<K, T> {
    begun: Option<Instant>,
    /// None if whoever wanted to know has gone away meanwhile.
    found: Option<(K, T)>,
}

impl<K: PartialEq, T: Clone> Seldom<K, T> {
    pub(super) fn every(every: Duration) -> Seldom<K, T> {
        Seldom { every, last: Mutex::new(Last { begun: None, found: None }) }
    }

    /// What was found out for this key lately, or is found out now. Whoever comes meanwhile waits, for the same answer if he wants the same.
    pub(super) async fn get(&self, key: K, find: impl Future<Output = T>) -> T {
        let mut last = self.last.lock().await;
        if let Some(begun) = last.begun {
            if let Some((known, found)) = &last.found
                && *known == key
                && begun.elapsed() < self.every
            {
                return found.clone();
            }
            tokio::time::sleep_until(begun + self.every).await;
        }
        (last.begun, last.found) = (Some(Instant::now()), None);
        let found = find.await;
        last.found = Some((key, found.clone()));
        found
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[tokio::test]
    async fn the_same_is_found_out_once_and_something_else_after_a_while() {
        let (seldom, times) = (Seldom::every(Duration::from_millis(200)), AtomicU32::new(0));
        let find = async |key: &'static str| seldom.get(key, async { times.fetch_add(1, Ordering::Relaxed) }).await;
        let begun = Instant::now();
        assert_eq!((find("a").await, find("a").await), (0, 0));
        assert_eq!(find("b").await, 1);
        assert!(begun.elapsed() >= Duration::from_millis(200));
        // Who goes away while it is found out does not bring the next time forward.
        let given_up = seldom.get("c", std::future::pending());
        assert!(tokio::time::timeout(Duration::from_millis(300), given_up).await.is_err());
        let begun = Instant::now();
        assert_eq!(find("c").await, 2);
        assert!(begun.elapsed() >= Duration::from_millis(50));
    }
}
