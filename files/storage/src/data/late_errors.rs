//! Errors that a file system reports after it has accepted a write.
//!
//! Linux reports a failed writeback once for each open file, to the next fsync(2), and may then discard the data. Several requests of a client share one
//! descriptor, so the sync of one can receive the error of another. The handle therefore remembers each such error.

use parking_lot::Mutex;

use crate::error::{Error, Result};
use crate::mutation::Mutation;
use crate::threads::inline::SyscallMutex;

/// The failed syncs of one descriptor.
#[derive(Debug, Default)]
pub(crate) struct LateErrors {
    /// Held during a sync, so that no later sync ends before the error of this one is recorded.
    syncing: SyscallMutex<()>,
    /// The number of failures, and the last error.
    failures: Mutex<(SyncMark, Option<Error>)>,
}

/// A point in the history of a descriptor's syncs. The default is the time of the open.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SyncMark(u64);

impl LateErrors {
    /// Runs a sync, and records its error.
    pub(crate) fn sync(&self, sync: impl FnOnce() -> std::io::Result<()>) -> Result<()> {
        let _syncing = self.syncing.lock();
        sync().map_err(Error::from).inspect_err(|error| {
            let mut failures = self.failures.lock();
            *failures = (SyncMark(failures.0.0 + 1), Some(*error));
        })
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
    use rustix::io::Errno;

    use super::{Error, LateErrors, SyncMark};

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
