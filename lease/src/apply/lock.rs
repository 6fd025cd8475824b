//! LOCK (MS-SMB2 3.3.5.14; MS-FSA 2.1.5.8, 2.1.5.9).

use super::Step;
use super::demand::{Demands, Taken, Taker};
use super::free::Wanted;
use crate::id::{FileKey, OpenId, RequestId};
use crate::levels::LOCKING_PROCESSES_SINCE;
use crate::limits::{LockLimits, RANGES_PER_REQUEST_MAX};
use crate::outcome::{Limit, Outcome, Rejection};
use crate::range::{Lock, LockOwner, LockSequence, RangeLock, Unlock};
use crate::state::{Answer, File, LockRecord, Locks, Own, Session, Waiting};

/// Whether a request has so many ranges as one can have.
fn check_count(ranges: usize) -> Result<(), Rejection> {
    match ranges {
        0 => Err(Rejection::InvalidParameter),
        1..=RANGES_PER_REQUEST_MAX => Ok(()),
        _ => Err(Rejection::LimitReached(Limit::RangesPerRequest)),
    }
}

/// Whether a request to lock makes sense on its file.
fn check(file: &File, asked: &Lock) -> Result<(), Rejection> {
    check_count(asked.locks.len())?;
    // One that waits for some of its ranges while it has the others would make two of them wait for each other (MS-SMB2 3.3.5.14.2).
    if file.directory() || asked.wait && asked.locks.len() > 1 {
        return Err(Rejection::InvalidParameter);
    }
    Ok(())
}

impl Step<'_> {
    /// Answers, or parks the request and says so.
    pub(super) fn lock(&mut self, id: RequestId, asked: &Lock) -> Option<Answer> {
        let file = match self.file_of(id, asked.session, asked.open) {
            Ok(file) => file,
            Err(rejection) => return Some(Err(rejection)),
        };
        let checked = self.state.file(&file).map_or(Err(Rejection::NoSuchOpen), |record| check(record, asked));
        if let Err(rejection) = checked {
            return Some(Err(rejection));
        }
        self.use_open(&file, asked.open);
        if self.is_replay(&file, asked.open, asked.sequence) {
            return Some(Ok(Outcome::Locked));
        }
        // Older nodes ignore the process in the log. All have to, or their tables would differ.
        let linux_process = asked.linux_process.filter(|_| self.state.rule_level() >= LOCKING_PROCESSES_SINCE);
        let mut asked = Lock { linux_process, ..asked.clone() };
        if linux_process.is_some() {
            self.keep_for_locks(&file, &asked);
            self.state.leave_out_locks_of_replaced_opens(&file, &mut asked);
        }
        if asked.locks.is_empty() {
            return Some(Ok(Outcome::Locked));
        }
        let asked = &asked;
        self.drop_unknown_locks(&file, asked);
        let answer = self.attempt_lock(&file, asked, false);
        if matches!(answer, None | Some(Err(Rejection::LockNotGranted))) {
            self.ask_about_locks(&file);
        }
        if answer.is_none() {
            if asked.wait
                && let Err(rejection) = self.state.room_for_blocking_lock(&file)
            {
                return Some(Err(rejection));
            }
            let client = self.state.session(asked.session).expect("the session was just looked at").client;
            self.park(id, &file, Some(client), Waiting::Lock(asked.clone()));
        }
        answer
    }

    /// Tries to lock, from the beginning each time. No answer means that it has to wait: for breaks, which now run, or for locks. An open
    /// that waits for nothing but breaks is told of locks in its way when they are over (MS-FSA 2.1.5.8: the break comes first).
    pub(super) fn attempt_lock(&mut self, file: &FileKey, asked: &Lock, parked: bool) -> Option<Answer> {
        let by = Taker::through(self.state.file(file).and_then(|record| record.open(asked.open)), parked);
        let sensible = asked.locks.first().is_some_and(|lock| lock.range.is_valid());
        self.free_yielding_locks(file);
        let taken = self.take(file, by, |state| {
            let record = state.file(file).ok_or(Rejection::NoSuchOpen)?;
            let through = record.open(asked.open).ok_or(Rejection::NoSuchOpen)?;
            let mut demands = Demands::default();
            if sensible {
                demands.ask_for_lock(record, record.own_of(through), |_| true);
            }
            Ok(demands)
        });
        let waits = match taken {
            Err(rejection) => return Some(Err(rejection)),
            Ok(taken) => taken != Taken::All,
        };
        let asking = self.state.session(asked.session).map(Session::server);
        if sensible && self.end_free_use(file, Own::default(), asking, Wanted::Lock) {
            let room = if parked { Ok(()) } else { self.state.room_in_line(file, by.client) };
            return room.err().map(Err);
        }
        if waits {
            return None;
        }
        match self.add_locks(file, asked) {
            Err(Rejection::LockNotGranted) if asked.wait => {
                let room = if parked { Ok(()) } else { self.state.room_in_line(file, by.client) };
                room.err().map(Err)
            }
            Err(rejection) => Some(Err(rejection)),
            Ok(()) => {
                let known = self.state.file(file).and_then(File::locks).map_or(0, Locks::allocation);
                let mut edit = self.state.edit_file(file);
                edit.set_allocation(known.max(asked.allocation));
                if let Some(sequence) = asked.sequence {
                    edit.set_replay(asked.open, sequence, true);
                }
                Some(Ok(Outcome::Locked))
            }
        }
    }

    /// Locks all of it, or nothing: what one range meets, those before it included, takes these back (MS-SMB2 3.3.5.14.2).
    fn add_locks(&mut self, file: &FileKey, asked: &Lock) -> Result<(), Rejection> {
        let most = LockLimits::at(self.state.rule_level()).compared;
        if self.state.file(file).and_then(File::locks).is_some_and(|locks| locks.exceeds_comparisons(&asked.locks, most)) {
            return Err(Rejection::LimitReached(Limit::RangesPerRequest));
        }
        let mut added = Vec::with_capacity(asked.locks.len());
        for lock in &asked.locks {
            if let Err(rejection) = self.add_lock(file, asked, *lock, &mut added) {
                for number in added {
                    self.state.edit_file(file).remove_lock(number);
                }
                return Err(rejection);
            }
        }
        Ok(())
    }

    fn add_lock(&mut self, file: &FileKey, asked: &Lock, lock: RangeLock, added: &mut Vec<u64>) -> Result<(), Rejection> {
        let owner = LockOwner::Open(asked.open);
        if !lock.range.is_valid() {
            return Err(Rejection::InvalidLockRange);
        }
        let (locks, most) = (self.state.file(file).and_then(File::locks), LockLimits::at(self.state.rule_level()));
        if locks.is_some_and(|locks| locks.refuse(owner, lock)) {
            return Err(Rejection::LockNotGranted);
        }
        if locks.is_some_and(|locks| locks.len() >= most.of_file) {
            return Err(Rejection::LimitReached(Limit::LocksPerFile));
        }
        if locks.is_some_and(|locks| locks.len_of(owner) >= most.of_open) {
            return Err(Rejection::LimitReached(Limit::LocksPerOpen));
        }
        if let Some(client) = self.state.file(file).and_then(|record| record.client_of(owner)) {
            self.state.room_for_lock(client)?;
        }
        let number = self.state.meta().tickets + 1;
        self.state.meta_mut().tickets = number;
        self.state.edit_file(file).add_lock(LockRecord { number, owner, lock, linux_process: asked.linux_process });
        added.push(number);
        Ok(())
    }

    /// Unlocks in order. What was unlocked before a range that is not locked stays so (MS-SMB2 3.3.5.14.1). Nobody's caching is in the
    /// way (LS-062).
    pub(super) fn unlock(&mut self, id: RequestId, asked: &Unlock) -> Answer {
        let file = self.file_of(id, asked.session, asked.open)?;
        check_count(asked.ranges.len())?;
        self.use_open(&file, asked.open);
        if self.is_replay(&file, asked.open, asked.sequence) {
            return Ok(Outcome::Unlocked);
        }
        for range in &asked.ranges {
            if !range.is_valid() {
                return Err(Rejection::InvalidLockRange);
            }
            let number = match self.state.file(&file).and_then(|record| record.lock_to_unlock(asked.open, *range)) {
                Some(number) => number,
                None if self.state.file(&file).is_some_and(|record| record.may_repeat_unlock(asked.open)) => continue,
                None => return Err(Rejection::RangeNotLocked),
            };
            self.state.edit_file(&file).remove_lock(number);
            self.wake.insert(file.clone());
        }
        if let Some(sequence) = asked.sequence {
            self.state.edit_file(&file).set_replay(asked.open, sequence, true);
        }
        Ok(Outcome::Unlocked)
    }

    /// Whether a request was carried out before; if not, its bucket is of no use until it is (MS-SMB2 3.3.5.14).
    fn is_replay(&mut self, file: &FileKey, open: OpenId, sequence: Option<LockSequence>) -> bool {
        let Some(sequence) = sequence else { return false };
        let Some(locks) = self.state.file(file).and_then(File::locks) else { return false };
        if locks.is_replay(open, sequence) {
            return true;
        }
        if locks.replays_of(open).is_some() {
            self.state.edit_file(file).set_replay(open, sequence, false);
        }
        false
    }
}
