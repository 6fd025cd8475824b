//! Byte-range locks (MS-FSA 2.1.5.8, 2.1.5.9). The lease table holds them.

use std::sync::atomic::Ordering;

use lease::limits::RANGES_PER_REQUEST_MAX;
use lease::{ByteRange, LOCK_BYTES, Lock, LockSequence, RangeLock, Rejection, Unlock};
use tenure_boxed::boxed;

use super::Open;
use crate::base::budget::Growth;
use crate::base::{AccessMask, Error, Kind, Result};
use crate::operations::Caller;
use crate::operations::caller::{Backoff, is_line_full};

impl Open {
    /// Locks all of the ranges or none. With `wait` it waits for other clients' locks. The table recognises a replay by its `sequence`.
    #[boxed]
    pub async fn lock(
        &self,
        caller: &mut Caller<'_>,
        locks: Vec<RangeLock>,
        wait: bool,
        sequence: Option<LockSequence>,
        process: Option<u32>,
    ) -> Result<()> {
        self.check_locking()?;
        // A lock on a previous version has no writer to keep out.
        if self.is_version() {
            return Ok(());
        }
        if self.handle.is_used_in_other_share() {
            return Err(Error::Rejected(Rejection::LockNotGranted));
        }
        let (file, id) = (self.key.clone(), self.id);
        let is_new = move |state: &lease::State| !sequence.is_some_and(|sequence| state.is_lock_replay(&file, id, sequence));
        // The table refuses a request with too many ranges, so the excess needs no room.
        let count = locks.len().min(RANGES_PER_REQUEST_MAX) as u64;
        let _room = caller.reserve_in_table(count * LOCK_BYTES, is_new.clone()).await?;
        self.has_locked.store(true, Ordering::Relaxed);
        let stat = self.stat(caller).await?;
        // A host that has not given the data its place yet, or needs none for it, says less than there is.
        let allocation = stat.allocated.max(stat.size);
        let lock = Lock { session: caller.session, open: self.id, locks, wait, sequence, allocation, linux_process: process };
        let mut backoff = Backoff::new();
        loop {
            let underway = caller.reserve_in_file(Growth::locks(self.key.clone(), count), is_new.clone()).await?;
            match caller.answer_releasing_permit(caller.service.table.begin_lock(&lock), underway).await {
                Err(error) if is_line_full(&error) => backoff.wait(caller).await?,
                answer => return answer,
            }
        }
    }

    /// Unlocks ranges in order, up to the first that is not locked.
    #[boxed]
    pub async fn unlock(&self, caller: &mut Caller<'_>, ranges: Vec<ByteRange>, sequence: Option<LockSequence>) -> Result<()> {
        self.check_locking()?;
        if self.is_version() {
            return Ok(());
        }
        Ok(caller.service.table.unlock(Unlock { session: caller.session, open: self.id, ranges, sequence }).await?)
    }

    fn check_locking(&self) -> Result<()> {
        self.require_kind(Kind::File)?;
        self.require_any(AccessMask::READ_DATA | AccessMask::WRITE_DATA)
    }
}
