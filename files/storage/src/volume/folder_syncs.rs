//! Lets one sync of a folder serve all requests that wait for it.
//!
//! A sync that is running may miss a later change. So the requests that come meanwhile share the
//! next one.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};

use lease::FileId;
use parking_lot::Mutex;

use crate::base::error::Result;

/// The queues of the folders of one volume that requests are changing.
#[derive(Debug, Default)]
pub(crate) struct FolderSyncs(Mutex<BTreeMap<FileId, Weak<SyncQueue>>>);

#[derive(Debug, Default)]
pub(crate) struct SyncQueue {
    running: Mutex<()>,
    /// The result of the sync that has not begun yet.
    next: Mutex<Arc<OnceLock<Result<()>>>>,
}

impl FolderSyncs {
    pub(crate) fn queue_of(&self, folder: FileId) -> Arc<SyncQueue> {
        let mut queues = self.0.lock();
        queues.get(&folder).and_then(Weak::upgrade).unwrap_or_else(|| {
            let queue = Arc::default();
            queues.retain(|_, other| other.strong_count() > 0);
            queues.insert(folder, Arc::downgrade(&queue));
            queue
        })
    }
}

impl SyncQueue {
    /// Returns the result of a sync that begins after this call. That may be another caller's.
    pub(crate) fn share(&self, sync: impl FnOnce() -> Result<()>) -> Result<()> {
        let next = Arc::clone(&self.next.lock());
        *next.get_or_init(|| {
            let _running = self.running.lock();
            *self.next.lock() = Arc::default();
            sync()
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::{Duration, Instant};

    use super::*;
    use crate::base::error::Error;

    #[test]
    fn requests_that_come_during_a_sync_share_the_next_one_and_its_error() {
        let queue = SyncQueue::default();
        let syncs = AtomicUsize::new(0);
        let fail = || {
            syncs.fetch_add(1, Ordering::SeqCst);
            Err(Error::DiskFull)
        };
        std::thread::scope(|scope| {
            let mut later = Vec::new();
            let first = queue.share(|| {
                later.extend((0..5).map(|_| scope.spawn(|| queue.share(fail))));
                let deadline = Instant::now() + Duration::from_mins(1);
                while Arc::strong_count(&queue.next.lock()) <= later.len() {
                    assert!(Instant::now() < deadline, "the later requests have not come");
                    std::thread::yield_now();
                }
                Ok(())
            });
            assert_eq!(first, Ok(()));
            for request in later {
                assert_eq!(request.join().unwrap(), Err(Error::DiskFull));
            }
        });
        assert_eq!(syncs.load(Ordering::SeqCst), 1);
        assert_eq!(queue.share(|| Ok(())), Ok(()));
    }
}
