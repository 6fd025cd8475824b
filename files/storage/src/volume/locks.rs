//! A moment in which nobody else changes the names in a directory.

use std::os::fd::{AsFd, BorrowedFd};
use std::thread;
use std::time::{Duration, Instant};

use lease::{FileId, FileKey};
use rustix::io::Errno;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use super::Volume;
use super::cluster::ClusterLock;
use crate::base::error::{Error, Result};
use crate::base::mutation::Mutation;
use crate::base::sys::{FlockOperation, flock};
use crate::base::threads::Threads;
use crate::base::threads::in_process_lock::InProcessGuard;
use crate::base::threads::waiting::wait_for_other;

/// How long another process is waited for. It holds the lock for microseconds, unless it was stopped while it did; then the
/// directory must not be stuck with it.
pub(crate) const WAIT_MAX: Duration = Duration::from_millis(300);
/// Between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_micros(200);

/// How long a thread waits for the other threads of its node, on a file system that may take seconds to answer them.
pub(crate) const REMOTE_WAIT_MAX: Duration = Duration::from_secs(20);

/// The part of a file or folder that a node locks. The numbers are part of the lock's key in the lease table, so all versions have the same.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Guarded {
    /// The names in a folder. Its key is that of [`Subject::names`](lease::Subject::names), so the lock recalls the promises of other nodes.
    Names = 1,
    /// The names of a file's streams.
    Streams = 2,
    /// The attributes of a file, and where it ends.
    Attributes = 3,
}

/// A lock against all threads of all nodes. It ends when this is dropped.
pub(crate) struct Exclusive<'a> {
    // Dropped in this order, so that the next thread finds the locks free.
    host: Option<Locked<'a>>,
    table: Option<Box<dyn ClusterLock>>,
    turn: InProcessGuard,
}

impl Volume {
    /// Waits for a lock on the file or folder with this id. On a cluster file system the lease table grants it: `flock` of a folder succeeds there
    /// without reaching other nodes.
    pub(crate) fn exclusive<'a>(&self, file: &'a impl AsFd, id: FileId, guarded: Guarded) -> Result<Exclusive<'a>> {
        let key = self.key_of_lock(id, guarded);
        let cluster = self.cluster().filter(|_| self.mount().locks_in_table() && !Mutation::LocksOnlyLocally.is_on());
        // A superseded job fails before it waits for the in-process lock. That lock's holder may be
        // waiting for a quarantine, which ends only after this job.
        if cluster.is_some() {
            Threads::refuse_superseded_job()?;
        }
        let turn = self.memory().in_process_locks.wait(key.file, if cluster.is_some() { REMOTE_WAIT_MAX } else { WAIT_MAX });
        let frequent = !matches!(guarded, Guarded::Streams);
        let table = cluster.map(|cluster| cluster.lock(key, frequent)).transpose()?;
        Ok(Exclusive { host: cluster.is_none().then(|| exclusive(file)), table, turn })
    }

    fn key_of_lock(&self, id: FileId, guarded: Guarded) -> FileKey {
        FileKey { volume: self.id(), file: FileId::from_u128(xxh3_128_with_seed(&id.to_bytes(), guarded as u64)), stream: None }
    }

    /// The lock in the table that a change of a file's permissions takes. None if the host locks the file.
    pub fn lock_for_permissions(&self, id: FileId) -> Option<FileKey> {
        self.mount().locks_in_table().then(|| self.key_of_lock(id, Guarded::Attributes))
    }
}

impl Exclusive<'_> {
    /// True if the caller has given up its wait for another thread or process, which still has the
    /// lock.
    pub(crate) fn is_contended(&self) -> bool {
        !self.turn.is_alone() || self.host.as_ref().is_some_and(|host| host.result == Flock::TimedOut)
    }

    /// Called right before a change: a node that was paused may have lost the lock without knowing.
    pub(crate) fn confirm(&self) -> Result<()> {
        if self.table.as_ref().is_none_or(|lock| lock.holds()) { Ok(()) } else { Err(Error::Unavailable) }
    }
}

/// A lock on an open directory or file against all others who ask for it, in whatever process. It ends when this is dropped.
///
/// It keeps two names from being made that differ in case alone, and a name from meaning another file between the look at it and
/// the deletion. Both are refused to one process alone by the file system itself; the lock is for several. Where it can not be
/// had (a file system without locks, a holder that is stopped) the operation goes on: what is at stake then is the one or the
/// other of these two, in the same microseconds.
pub(crate) struct Locked<'a> {
    file: BorrowedFd<'a>,
    result: Flock,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flock {
    Held,
    TimedOut,
    Failed,
}

/// Takes the lock. The descriptor must be the caller's own: whoever shares it shares the lock.
pub(crate) fn exclusive(file: &impl AsFd) -> Locked<'_> {
    let file = file.as_fd();
    let deadline = Instant::now() + WAIT_MAX;
    loop {
        match flock(file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => return Locked { file, result: Flock::Held },
            Err(Errno::INTR) => {}
            Err(Errno::WOULDBLOCK) if Instant::now() < deadline => wait_for_other(|| thread::sleep(RETRY_INTERVAL)),
            Err(Errno::WOULDBLOCK) => {
                tracing::warn!("timed out waiting for another process's flock on a directory; changing names without the lock");
                return Locked { file, result: Flock::TimedOut };
            }
            Err(errno) => {
                tracing::debug!(%errno, "cannot flock a directory; changing names without the lock");
                return Locked { file, result: Flock::Failed };
            }
        }
    }
}

impl Drop for Locked<'_> {
    fn drop(&mut self) {
        if self.result == Flock::Held && flock(self.file, FlockOperation::Unlock).is_err() {
            // The lock ends with the descriptor, which its owner drops next.
            tracing::debug!("cannot unlock a directory; the lock ends when its descriptor is closed");
        }
    }
}
