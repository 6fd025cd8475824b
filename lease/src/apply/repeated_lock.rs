//! Mends the locks of Linux whose answers or unlocks were lost in a failover (rule level 27).
//!
//! Linux gives its lock requests no sequence numbers. But it checks each new request against the
//! locks that it knows on the file, and sends none that conflicts with them. So such a request
//! proves that Linux does not know the lock in its way.

use std::collections::BTreeSet;

use super::Step;
use crate::id::{FileKey, OpenId, SessionId};
use crate::range::{ByteRange, Lock, LockOwner, RangeLock};
use crate::state::{File, Handle, Keyed, LockRecord, OpenRecord, State, Waiting};

impl File {
    /// True if a request through this open proves that its client does not know the `held` lock.
    /// The request is for the range `asked`, and comes from `process`.
    fn is_unknown_lock(&self, through: &OpenRecord, process: Option<u32>, asked: RangeLock, held: &LockRecord) -> bool {
        let LockOwner::Open(holder) = held.owner else { return false };
        let in_doubt = |open| self.handle(open).and_then(|handle| handle.locks_in_doubt);
        if in_doubt(holder).is_none_or(|last| held.number > last) {
            return false;
        }
        if holder == through.id {
            let is_same_process = held.linux_process.is_none() || held.linux_process == process;
            // Processes that open one file share an open, and each can have the same shared lock.
            return asked == held.lock && (asked.exclusive || is_same_process);
        }
        // A request through an open from before the failover may be a repeat, so it proves nothing.
        let is_new = self.handle(through.id).is_some_and(|handle| handle.is_of_linux() && handle.locks_in_doubt.is_none());
        // Linux has one list of locks for each lease.
        let has_same_lease = through.key().is_some() && self.open(holder).is_some_and(|open| open.hold() == through.hold());
        is_new && has_same_lease && (asked.exclusive || held.lock.exclusive)
    }

    /// True if Linux may take the locks of a stranded open for those of a `newer` one. If a
    /// failover interrupts a reconnect, Linux repeats it as a new open, and does not send its locks
    /// again. Without a lease it always makes a new open.
    pub(super) fn may_stand_for(&self, newer: OpenId, stranded: OpenId) -> bool {
        let Some((new, old)) = self.open(newer).zip(self.open(stranded)) else { return false };
        let is_of_linux = self.stranded(stranded).is_some() && self.handle(stranded).is_some_and(Handle::is_of_linux);
        if !is_of_linux || newer <= stranded {
            return false;
        }
        if new.key().is_some() {
            return new.hold() == old.hold();
        }
        new.client == old.client && self.handle(stranded).is_some_and(|handle| handle.is_kept_for_locks)
    }

    /// This open, and the stranded ones whose locks Linux may take for its own.
    fn with_replaced(&self, open: OpenId) -> impl Iterator<Item = OpenId> {
        let replaced = self.stranded_opens().filter(move |stranded| self.may_stand_for(open, *stranded));
        std::iter::once(open).chain(replaced)
    }

    /// The number of the lock that an unlock through this open means.
    pub(super) fn lock_to_unlock(&self, open: OpenId, range: ByteRange) -> Option<u64> {
        let locks = self.locks()?;
        self.with_replaced(open).find_map(|holder| locks.exactly(LockOwner::Open(holder), range))
    }

    /// True if an unlock through this open may repeat one whose answer was lost.
    pub(super) fn may_repeat_unlock(&self, open: OpenId) -> bool {
        self.with_replaced(open).filter_map(|holder| self.handle(holder)).any(|handle| handle.locks_in_doubt.is_some())
    }
}

impl State {
    /// Removes the ranges that the same process has locked through an open that this one replaces.
    /// Without a lease, Linux opens a file anew after a failover, and sends all its locks again.
    /// That request never waits.
    pub(super) fn leave_out_locks_of_replaced_opens(&self, file: &FileKey, asked: &mut Lock) {
        let Some(record) = self.file(file) else { return };
        let Some(locks) = record.locks().filter(|_| !asked.wait) else { return };
        let is_replaced = |holder: OpenId| {
            record.handle(holder).is_some_and(|handle| handle.is_kept_for_locks) && record.may_stand_for(asked.open, holder)
        };
        let is_own = |held: &LockRecord| {
            held.linux_process == asked.linux_process && matches!(held.owner, LockOwner::Open(holder) if is_replaced(holder))
        };
        let is_held = |lock: &RangeLock| {
            lock.range.is_valid() && locks.overlapping(lock.range).any(|held| held.lock == *lock && is_own(held))
        };
        asked.locks = asked.locks.iter().copied().filter(|lock| !is_held(lock)).collect();
    }

    /// The opens through which a session has a lock request parked.
    fn opens_with_parked_locks(&self, session: SessionId) -> BTreeSet<OpenId> {
        let open_of = |request| {
            let file = self.file(self.index().parked.get(&request)?)?;
            let parked = file.parked().iter().find(|parked| parked.request == request)?;
            if let Waiting::Lock(lock) = &parked.waiting { Some(lock.open) } else { None }
        };
        self.index().parked_of(session).filter_map(open_of).collect()
    }
}

impl Step<'_> {
    /// Notes which answers a Linux client may miss, because its session is about to end.
    pub(super) fn doubt_locks(&mut self, session: SessionId) {
        let waiting = self.state.opens_with_parked_locks(session);
        for (open, hash) in self.state.index().opens_of(session) {
            let Some(file) = self.state.file_of_open(open, hash).map(|record| record.key().clone()) else { continue };
            // A second process may wait through the same open for a lock that Linux knows well.
            let last = if waiting.contains(&open) { 0 } else { self.state.meta().tickets };
            self.doubt_locks_of(&file, open, last);
        }
    }

    /// Notes that Linux may not know an open's locks with a number up to `last`. With 0 it knows
    /// all.
    pub(super) fn doubt_locks_of(&mut self, file: &FileKey, open: OpenId, last: u64) {
        if self.state.file(file).and_then(|record| record.handle(open)).is_some_and(Handle::is_of_linux) {
            self.state.edit_file(file).edit_handle(open, |handle| handle.locks_in_doubt = Some(last));
        }
    }

    /// Removes the locks in the way of a request that its own client does not know.
    pub(super) fn drop_unknown_locks(&mut self, file: &FileKey, asked: &Lock) {
        let Some(record) = self.state.file(file) else { return };
        let Some((through, locks)) = record.open(asked.open).zip(record.locks()) else { return };
        if !record.handle(asked.open).is_some_and(Handle::is_of_linux) {
            return;
        }
        let mut unknown = BTreeSet::new();
        for lock in asked.locks.iter().filter(|lock| lock.range.is_valid()) {
            let held =
                locks.overlapping(lock.range).filter(|held| record.is_unknown_lock(through, asked.linux_process, *lock, held));
            // An open can hold the same shared lock several times. A repeat replaces only one.
            let (repeated, others): (Vec<&LockRecord>, Vec<&LockRecord>) =
                held.partition(|held| held.owner == LockOwner::Open(asked.open));
            unknown.extend(repeated.last().into_iter().chain(&others).map(|held| held.number));
        }
        for number in unknown {
            self.state.edit_file(file).remove_lock(number);
            self.wake.insert(file.clone());
        }
    }
}
