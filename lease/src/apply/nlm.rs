//! Carries out an [`NlmStep`].

use std::sync::Arc;

use super::Step;
use crate::command::NfsOwner;
use crate::id::{FileKey, RequestId};
use crate::levels::NLM_RECORDS_SINCE;
use crate::limits::{LOCKS_BEFORE_WAIT_MAX, NLM_CALL_BYTES_MAX, NLM_RECORDS_MAX};
use crate::nlm::{NlmKey, NlmRecord, NlmStep};
use crate::outcome::{Limit, Outcome, Rejection};
use crate::range::{ByteRange, LockOwner, RangeLock};
use crate::state::{Answer, File, Waiting};

impl Step<'_> {
    pub(super) fn carry_out_nlm(&mut self, key: NlmKey, step: &NlmStep) -> Answer {
        let is_valid = key.lock().is_none_or(|lock| lock.range.offset.checked_add(lock.range.length).is_some());
        if self.state.rule_level() < NLM_RECORDS_SINCE || !is_valid {
            return Err(Rejection::InvalidParameter);
        }
        let granted = key.lock().filter(|lock| self.state.has_whole_nfs_lock(&key.file(), key.owner(), *lock));
        match (step, self.state.nlm_record(key).cloned()) {
            (NlmStep::Begin(call), known) => self.begin_nlm_record(key, call, known)?,
            (NlmStep::Offer, Some(record)) if granted.is_some() => {
                self.state.set_nlm_record(key, Some(NlmRecord { is_offered: true, ..record }));
            }
            (NlmStep::End, Some(_)) => self.end_nlm_record(key),
            (NlmStep::Undo, Some(record)) => {
                self.end_nlm_record(key);
                granted.map_or(Ok(()), |lock| self.restore_locks(key, lock.range, &record.before))?;
            }
            (NlmStep::Offer | NlmStep::End | NlmStep::Undo, _) => return Err(Rejection::LockNotGranted),
        }
        Ok(Outcome::Noted)
    }

    fn begin_nlm_record(&mut self, key: NlmKey, call: &Arc<[u8]>, known: Option<NlmRecord>) -> Result<(), Rejection> {
        let is_full = known.is_none() && self.state.nlm_records().len() >= NLM_RECORDS_MAX;
        let before = match (known, key.lock()) {
            // The table may have granted the lock since the first call.
            (Some(known), _) => known.before,
            (None, Some(lock)) => self.state.nfs_locks_within(&key.file(), key.owner(), lock.range),
            (None, None) => Vec::new(),
        };
        if is_full || call.len() > NLM_CALL_BYTES_MAX || before.len() > LOCKS_BEFORE_WAIT_MAX {
            return Err(Rejection::LimitReached(Limit::ParkedPerClient));
        }
        self.state.set_nlm_record(key, Some(NlmRecord { call: Arc::clone(call), is_offered: false, before }));
        Ok(())
    }

    fn end_nlm_record(&mut self, key: NlmKey) {
        self.state.set_nlm_record(key, None);
        let is_its = |waiting: &Waiting| matches!(waiting, Waiting::NfsLock(asked) if asked.wait && asked.owner == key.owner() && Some(asked.lock) == key.lock());
        let parked = self.state.file(&key.file()).into_iter().flat_map(File::parked);
        let requests: Vec<RequestId> = parked.filter(|parked| is_its(&parked.waiting)).map(|parked| parked.request).collect();
        for request in requests {
            self.end_parked(request);
        }
    }

    pub(super) fn end_nlm_records(&mut self, keys: Vec<NlmKey>) {
        for key in keys {
            self.end_nlm_record(key);
        }
    }

    /// Ends an owner's waits for bytes whose locks it has just changed. An undo of such a wait would
    /// take a lock away that the process knows of. `granted` is the wait that has made the change.
    pub(super) fn settle_nlm_waits(&mut self, file: &FileKey, owner: NfsOwner, range: ByteRange, granted: Option<RangeLock>) {
        let is_settled = |lock: RangeLock| lock.range.overlaps(range) && Some(lock) != granted;
        let settled = self.state.nlm_keys_of(file, owner).filter(|key| key.lock().is_some_and(is_settled)).collect();
        self.end_nlm_records(settled);
    }

    /// Leaves an owner who has locked a whole range only the locks `before` in it.
    fn restore_locks(&mut self, key: NlmKey, range: ByteRange, before: &[RangeLock]) -> Result<(), Rejection> {
        let file = key.file();
        let owner = key.owner();
        let mut replace = |from: u64, to: u64, exclusive: Option<bool>| {
            let range = ByteRange::new(from, to.saturating_sub(from));
            // A shared lock that has replaced an exclusive one may have company by now.
            let is_refused = |exclusive| self.state.lock_in_the_way(&file, owner, RangeLock { range, exclusive }).is_some();
            if range.length == 0 || exclusive.is_some_and(is_refused) {
                return Ok(());
            }
            self.replace_locks(&file, owner.client, LockOwner::Nfs(owner), range, exclusive)
        };
        let mut next = range.offset;
        for held in before {
            replace(next, held.range.offset, None)?;
            next = held.range.offset.saturating_add(held.range.length);
            replace(held.range.offset, next, Some(held.exclusive))?;
        }
        replace(next, range.offset + range.length, None)
    }
}
