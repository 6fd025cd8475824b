//! Errors that a file system reports after it has accepted a write.
//!
//! Linux reports a failed writeback once for each open file, to the next fsync(2), and may then discard the data. Several requests of a client share one
//! descriptor, so the sync of one can receive the error of another. The handle therefore remembers each such error.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::base::error::{Error, Result};
use crate::base::mutation::Mutation;
use crate::base::threads::waiting::SyscallMutex;

/// The failed syncs of one descriptor.
#[derive(Debug, Default)]
pub(crate) struct LateErrors {
    /// Held during a sync, so that no later sync ends before the error of this one is recorded. The
    /// value is the number of the last successful sync of data.
    syncing: SyscallMutex<u64>,
    /// The number of the last sync of data that has begun.
    begun: AtomicU64,
    /// The number of failures, and the last error.
    failures: Mutex<(SyncMark, Option<Error>)>,
    /// Set once `Handle::clear_error_of_eviction` has run.
    pub(crate) is_error_of_eviction_cleared: OnceLock<()>,
}

/// A point in the history of a descriptor's syncs. The default is the time of the open.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SyncMark(u64);

impl LateErrors {
    /// Runs a sync, and records its error.
    pub(crate) fn sync(&self, sync: impl FnOnce() -> Result<()>) -> Result<()> {
        let _syncing = self.syncing.lock();
        self.record(sync)
    }

    /// Syncs the descriptor's data, unless a sync that began after this call has succeeded. So all
    /// writes that arrive during one sync share the next sync.
    pub(crate) fn sync_data(&self, sync: impl FnOnce() -> Result<()>) -> Result<()> {
        let (too_early, mark) = (self.begun.load(Ordering::SeqCst), self.mark());
        let mut succeeded = self.syncing.lock();
        if *succeeded > too_early {
            return self.none_since(mark);
        }
        let number = self.begun.fetch_add(1, Ordering::SeqCst) + 1;
        self.record(sync).map(|()| *succeeded = number)
    }

    fn record(&self, sync: impl FnOnce() -> Result<()>) -> Result<()> {
        sync().inspect_err(|error| self.note(*error))
    }

    /// Records an error that may concern any earlier write.
    pub(crate) fn note(&self, error: Error) {
        let mut failures = self.failures.lock();
        *failures = (SyncMark(failures.0.0 + 1), Some(error));
    }

    pub(crate) fn mark(&self) -> SyncMark {
        self.failures.lock().0
    }

    /// Fails if a sync has failed since the mark.
    pub(crate) fn none_since(&self, mark: SyncMark) -> Result<()> {
        let (now, last) = *self.failures.lock();
        last.filter(|_| now != mark && !Mutation::ForgetsFailedSync.is_on()).map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::time::{Duration, Instant};

    use rustix::io::Errno;

    use super::{Error, LateErrors, SyncMark};

    #[test]
    fn writes_that_wait_for_one_sync_share_the_next() {
        let (errors, syncs) = (LateErrors::default(), AtomicU32::new(0));
        let deadline = Instant::now() + Duration::from_mins(1);
        let count = || {
            syncs.fetch_add(1, Ordering::SeqCst);
            Ok(())
        };
        // A thread that is slow to start needs a sync of its own, so the round is repeated.
        while syncs.swap(0, Ordering::SeqCst) != 1 {
            assert!(Instant::now() < deadline, "each write has a sync of its own");
            std::thread::scope(|scope| {
                let first = || {
                    for _ in 0..4 {
                        scope.spawn(|| errors.sync_data(count).expect("synced"));
                    }
                    std::thread::sleep(Duration::from_millis(20));
                    Ok(())
                };
                errors.sync_data(first).expect("synced");
            });
            assert_ne!(syncs.load(Ordering::SeqCst), 0, "a sync that began before a write does not cover it");
        }
    }

    #[test]
    fn a_failed_sync_counts_for_all_writes_before_it_and_for_none_after_it() {
        let errors = LateErrors::default();
        let before = errors.mark();
        assert_eq!(errors.sync(|| Err(Errno::NOSPC.into())), Err(Error::DiskFull));
        let after = errors.mark();
        assert_eq!(errors.sync(|| Ok(())), Ok(()));
        assert_eq!(errors.none_since(before), Err(Error::DiskFull));
        assert_eq!(errors.none_since(SyncMark::default()), Err(Error::DiskFull));
        assert_eq!(errors.none_since(after), Ok(()));
    }
}
