//! Lets the threads of this node change the names of a folder, or do other work on one file, one after the other.
//!
//! A lock of the file system keeps other nodes from changing them at the same time. A thread that finds it taken tries again every 200 µs. With many
//! threads in one folder that took most of the processor time, so only the thread whose turn it is tries. The others sleep.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use lease::FileId;
use parking_lot::{Condvar, Mutex};

use super::waiting::wait_for_other;

/// The folders whose names are being changed.
#[derive(Debug, Default)]
pub(crate) struct InProcessLocks {
    folders: Mutex<HashMap<FileId, Arc<Queue>>>,
}

/// The threads that want to change the names of one folder.
#[derive(Debug, Default)]
struct Queue {
    taken: Mutex<Taken>,
    ended: Condvar,
    /// Wakes those that share.
    free: Condvar,
}

#[derive(Debug, Default)]
struct Taken {
    alone: bool,
    sharing: usize,
    /// Threads that wait for a turn of their own. Those that share wait behind them.
    waiting: usize,
}

/// One thread's turn. It ends when this is dropped.
pub(crate) struct InProcessGuard {
    locks: Arc<InProcessLocks>,
    folder: FileId,
    queue: Arc<Queue>,
    mine: bool,
    shared: bool,
}

impl InProcessLocks {
    /// Waits for this thread's turn to change the names of a folder. After `patience` it goes on without one.
    pub(crate) fn wait(self: &Arc<InProcessLocks>, folder: FileId, patience: Duration) -> InProcessGuard {
        let queue = Arc::clone(self.folders.lock().entry(folder).or_default());
        let mut taken = queue.taken.lock();
        let is_taken = |taken: &mut Taken| taken.alone || taken.sharing > 0;
        if is_taken(&mut taken) {
            taken.waiting += 1;
            wait_for_other(|| queue.ended.wait_while_for(&mut taken, is_taken, patience));
            taken.waiting -= 1;
        }
        let mine = !is_taken(&mut taken);
        taken.alone |= mine;
        drop(taken);
        InProcessGuard { locks: Arc::clone(self), folder, queue, mine, shared: false }
    }

    /// Waits for a turn that other threads can have at the same time, as readers of a cached file do.
    pub(crate) fn share(self: &Arc<InProcessLocks>, file: FileId, patience: Duration) -> InProcessGuard {
        let queue = Arc::clone(self.folders.lock().entry(file).or_default());
        let mut taken = queue.taken.lock();
        let is_wanted = |taken: &mut Taken| taken.alone || taken.waiting > 0;
        if is_wanted(&mut taken) {
            wait_for_other(|| queue.free.wait_while_for(&mut taken, is_wanted, patience));
        }
        taken.sharing += 1;
        drop(taken);
        InProcessGuard { locks: Arc::clone(self), folder: file, queue, mine: false, shared: true }
    }
}

impl InProcessGuard {
    /// True if this thread holds the lock, and shares it with no other thread.
    pub(crate) fn is_alone(&self) -> bool {
        self.mine
    }
}

impl Drop for InProcessGuard {
    fn drop(&mut self) {
        let mut taken = self.queue.taken.lock();
        taken.alone &= !self.mine;
        taken.sharing -= usize::from(self.shared);
        if taken.waiting > 0 {
            self.queue.ended.notify_one();
        } else {
            self.queue.free.notify_all();
        }
        drop(taken);
        let mut folders = self.locks.folders.lock();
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

    use super::InProcessLocks;

    const PATIENCE: Duration = Duration::from_mins(1);

    #[test]
    fn one_thread_at_a_time_changes_a_folder_and_nothing_is_left_of_the_queue() {
        let locks = Arc::new(InProcessLocks::default());
        let (inside, done) = (AtomicUsize::new(0), AtomicUsize::new(0));
        thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    for _ in 0..100 {
                        let _turn = locks.wait(FileId::from_u128(1), PATIENCE);
                        assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0);
                        thread::yield_now();
                        inside.fetch_sub(1, Ordering::SeqCst);
                        done.fetch_add(1, Ordering::SeqCst);
                    }
                });
            }
        });
        assert_eq!(done.into_inner(), 800);
        assert!(locks.folders.lock().is_empty());
    }

    #[test]
    fn readers_share_a_turn_and_keep_a_thread_out_that_wants_its_own() {
        let (locks, file) = (Arc::new(InProcessLocks::default()), FileId::from_u128(1));
        let readers = [locks.share(file, PATIENCE), locks.share(file, PATIENCE)];
        assert!(!locks.wait(file, Duration::from_millis(1)).mine);
        drop(readers);
        assert!(locks.wait(file, Duration::ZERO).mine);
    }

    #[test]
    fn another_folder_is_free_and_a_thread_that_has_waited_for_long_goes_on() {
        let locks = Arc::new(InProcessLocks::default());
        let first = locks.wait(FileId::from_u128(1), PATIENCE);
        assert!(locks.wait(FileId::from_u128(2), Duration::ZERO).mine);
        let second = locks.wait(FileId::from_u128(1), Duration::from_millis(1));
        assert!(!second.mine);
        drop(second);
        assert!(!locks.wait(FileId::from_u128(1), Duration::ZERO).mine, "the first thread still has its turn");
        drop(first);
        assert!(locks.wait(FileId::from_u128(1), Duration::ZERO).mine);
    }
}
