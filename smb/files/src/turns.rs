//! Lets the threads of this node change the names of a folder, or do other work on one file, one after the other.
//!
//! A lock of the file system keeps other nodes from changing them at the same time. A thread that finds it taken tries again every 200 µs. With many
//! threads in one folder that took most of the processor time, so only the thread whose turn it is tries. The others sleep.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use lease::FileId;
use parking_lot::{Condvar, Mutex};

use super::inline::wait_for_other;

/// The folders whose names are being changed.
#[derive(Debug, Default)]
pub(super) struct Turns {
    folders: Mutex<HashMap<FileId, Arc<Queue>>>,
}

/// The threads that want to change the names of one folder.
#[derive(Debug, Default)]
struct Queue {
    taken: Mutex<bool>,
    ended: Condvar,
}

/// One thread's turn. It ends when this is dropped.
pub(super) struct Turn {
    turns: Arc<Turns>,
    folder: FileId,
    queue: Arc<Queue>,
    mine: bool,
}

impl Turns {
    /// Waits for this thread's turn to change the names of a folder. After `patience` it goes on without one.
    pub(super) fn wait(self: &Arc<Turns>, folder: FileId, patience: Duration) -> Turn {
        let queue = Arc::clone(self.folders.lock().entry(folder).or_default());
        let mut taken = queue.taken.lock();
        if *taken {
            wait_for_other(|| queue.ended.wait_while_for(&mut taken, |taken| *taken, patience));
        }
        let mine = !*taken;
        *taken = true;
        drop(taken);
        Turn { turns: Arc::clone(self), folder, queue, mine }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        if self.mine {
            *self.queue.taken.lock() = false;
            self.queue.ended.notify_one();
        }
        let mut folders = self.turns.folders.lock();
        // One belongs to the map and one to this turn, so no other thread waits. A new one would need the map, which is locked.
        if Arc::strong_count(&self.queue) == 2 {
            folders.remove(&self.folder);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::thread;
    use std::time::Duration;

    use lease::FileId;

    use super::Turns;

    const PATIENCE: Duration = Duration::from_secs(60);

    #[test]
    fn one_thread_at_a_time_changes_a_folder_and_nothing_is_left_of_the_queue() {
        let turns = Arc::new(Turns::default());
        let (inside, done) = (AtomicUsize::new(0), AtomicUsize::new(0));
        thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    for _ in 0..100 {
                        let _turn = turns.wait(FileId::from_u128(1), PATIENCE);
                        assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0);
                        thread::yield_now();
                        inside.fetch_sub(1, Ordering::SeqCst);
                        done.fetch_add(1, Ordering::SeqCst);
                    }
                });
            }
        });
        assert_eq!(done.into_inner(), 800);
        assert!(turns.folders.lock().is_empty());
    }

    #[test]
    fn another_folder_is_free_and_a_thread_that_has_waited_for_long_goes_on() {
        let turns = Arc::new(Turns::default());
        let first = turns.wait(FileId::from_u128(1), PATIENCE);
        assert!(turns.wait(FileId::from_u128(2), Duration::ZERO).mine);
        let second = turns.wait(FileId::from_u128(1), Duration::from_millis(1));
        assert!(!second.mine);
        drop(second);
        assert!(!turns.wait(FileId::from_u128(1), Duration::ZERO).mine, "the first thread still has its turn");
        drop(first);
        assert!(turns.wait(FileId::from_u128(1), Duration::ZERO).mine);
    }
}
