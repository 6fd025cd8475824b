//! How many there are of each, counted while they live.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

/// How many there are of each. Clones share it.
#[derive(Debug, Clone)]
pub(super) struct Tally<K>(Arc<Mutex<BTreeMap<K, usize>>>);

impl<K> Default for Tally<K> {
    fn default() -> Tally<K> {
        Tally(Arc::default())
    }
}

impl<K: Ord + Clone> Tally<K> {
    /// Counts one more until what is returned is dropped; none if there are `most` of them.
    pub(super) fn count(&self, key: K, most: usize) -> Option<Counted<K>> {
        let mut counts = self.0.lock();
        let count = counts.get(&key).copied().unwrap_or(0);
        if count >= most {
            return None;
        }
        counts.insert(key.clone(), count + 1);
        Some(Counted { tally: self.clone(), key })
    }

    /// Those of which there is any.
    pub(super) fn keys(&self) -> Vec<K> {
        self.0.lock().keys().cloned().collect()
    }
}

/// One that is counted.
#[derive(Debug)]
pub(crate) struct Counted<K: Ord> {
    tally: Tally<K>,
    key: K,
}

impl<K: Ord> Drop for Counted<K> {
    fn drop(&mut self) {
        let mut counts = self.tally.0.lock();
        if let Some(count) = counts.get_mut(&self.key) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&self.key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_that_is_full_keeps_no_other_out() {
        let tally = Tally::default();
        let mut ones: Vec<_> = (0..3).map(|_| tally.count('a', 3).expect("there is room")).collect();
        assert!(tally.count('a', 3).is_none() && tally.count('b', 3).is_some());
        assert_eq!(tally.keys(), ['a'], "the other is gone");
        ones.pop();
        assert!(tally.count('a', 3).is_some());
        ones.clear();
        assert!(tally.keys().is_empty());
    }
}
