//! Locks of NFSv4 and NLM (RFC 8881 18.10, 18.12; X/Open NLM): in one table with those of SMB, each in the way of the other.

use std::collections::BTreeMap;

use super::Step;
use super::demand::{Demands, Taken, Taker};
use super::free::Wanted;
use crate::command::{NfsLock, NfsUnlock};
use crate::id::{FileKey, NfsClient, RequestId};
use crate::levels::NLM_RECORDS_SINCE;
use crate::limits::{LockLimits, PARKED_PER_CLIENT_MAX};
use crate::nfs3::is_lock_host;
use crate::nlm::NlmKey;
use crate::outcome::{Limit, Outcome, Rejection};
use crate::range::{ByteRange, LockOwner};
use crate::state::{Answer, File, Hold, Keyed, LockRecord, Locks, Own, Replaced, State, Waiting};

/// Whether a range is one that NFS can lock: "to the end of the file" is spelt out by then, and nothing at all is not locked.
fn check_range(range: ByteRange) -> Result<(), Rejection> {
    match range {
        ByteRange { length: 0, .. } => Err(Rejection::InvalidParameter),
        range if !range.is_valid() => Err(Rejection::InvalidLockRange),
        _ => Ok(()),
    }
}

impl Step<'_> {
    /// Answers, or parks the request and says so.
    pub(super) fn nfs_lock(&mut self, id: RequestId, asked: &NfsLock) -> Option<Answer> {
        if let Err(rejection) =
            self.check_nfs_lock(asked).and_then(|()| self.state.check_nfs_server(id.server, &asked.file, asked.owner))
        {
            return Some(Err(rejection));
        }
        let answer = self.attempt_nfs_lock(id, asked, false);
        if answer.is_none() {
            if asked.wait
                && let Err(rejection) = self.state.room_for_blocking_lock(&asked.file)
            {
                return Some(Err(rejection));
            }
            self.park(id, &asked.file, Some(asked.owner.client.guid()), Waiting::NfsLock(asked.clone()));
        }
        answer
    }

    fn check_nfs_lock(&self, asked: &NfsLock) -> Result<(), Rejection> {
        let NfsLock { file, name, owner, lock, .. } = asked;
        self.state.check_names(name, file)?;
        check_range(lock.range)?;
        let record = self.state.file(file);
        if record.is_some_and(File::directory) {
            return Err(Rejection::InvalidParameter);
        }
        if record.is_some_and(|record| record.deletion_owed().is_some()) {
            return Err(Rejection::BeingDeleted);
        }
        // The client's CANCEL may have overtaken the request.
        let needs_record = asked.wait && is_lock_host(owner.client) && self.state.rule_level() >= NLM_RECORDS_SINCE;
        if needs_record && self.state.nlm_record(NlmKey::new(file, *owner, Some(*lock))).is_none() {
            return Err(Rejection::Cancelled);
        }
        let parked = self.state.index().parked_of_nfs.get(&owner.client);
        if parked.is_some_and(|parked| parked.len() >= PARKED_PER_CLIENT_MAX) {
            return Err(Rejection::LimitReached(Limit::ParkedPerClient));
        }
        Ok(())
    }

    /// Tries to lock, from the beginning each time. No answer means that it has to wait: for breaks, which now run, or for locks. It takes from
    /// SMB clients what a lock of another one of them does (LS-058, LS-060).
    pub(super) fn attempt_nfs_lock(&mut self, id: RequestId, asked: &NfsLock, parked: bool) -> Option<Answer> {
        let NfsLock { file, name, owner, lock, wait, reclaim, allocation } = asked;
        // A server that the client has left could not release the lock again.
        if parked
            && self.state.rule_level() >= crate::levels::DELEGATIONS_SINCE
            && let Err(rejection) = self.state.check_nfs_server(id.server, file, *owner)
        {
            return Some(Err(rejection));
        }
        if self.state.check_grace(file.volume, *reclaim, parked).is_ok() && self.recall_for(id, self.state.needs_of_nfs_lock(file))
        {
            return self.make_line((file, name, false), None, parked).err().map(Err);
        }
        let allowed = self.state.check_kept_from_all(file).and_then(|()| self.state.check_grace(file.volume, *reclaim, parked));
        if let Err(rejection) = allowed {
            return Some(Err(rejection));
        }
        if let Err(rejection) = self.state.check_open_for_lock(id.server, asked) {
            return Some(Err(rejection));
        }
        self.free_yielding_locks(file);
        if !parked {
            self.ask_about_locks(file);
        }
        let taken = self.take(file, Taker::without_open(parked), |state| {
            let mut demands = Demands::default();
            if let Some(record) = state.file(file) {
                let own = record.own(Some(owner.client.guid()), None);
                // Under a read delegation a client has only shared locks. Two clients that hand theirs in would otherwise wait for each other.
                let is_spared = |hold: &Hold| !lock.exclusive && !hold.current().writes() && record.is_lasting_delegation(hold.id);
                demands.ask_for_lock(record, own, |hold| !is_spared(hold));
            }
            Ok(demands)
        });
        let waits = match taken {
            Err(rejection) => return Some(Err(rejection)),
            Ok(taken) => taken != Taken::All,
        };
        let full = |state: &State| state.room_in_line(file, None).is_err();
        if self.end_free_use(file, Own::default(), None, Wanted::Lock) {
            if !parked && full(self.state) {
                return Some(Err(Rejection::LimitReached(Limit::ParkedOpensPerFile)));
            }
            self.state.know_file(file, name, false);
            return None;
        }
        if waits {
            return None;
        }
        let owner = LockOwner::Nfs(*owner);
        if self.state.file(file).and_then(File::locks).is_some_and(|locks| locks.refuse(owner, *lock)) {
            return match *wait {
                false => Some(Err(Rejection::LockNotGranted)),
                true if !parked && full(self.state) => Some(Err(Rejection::LimitReached(Limit::ParkedOpensPerFile))),
                true => None,
            };
        }
        if self.state.file(file).is_none() {
            self.state.know_file(file, name, false);
        }
        let locked = self.replace_locks(file, asked.owner.client, owner, lock.range, Some(lock.exclusive));
        Some(locked.map(|()| {
            let known = self.state.file(file).and_then(File::locks).map_or(0, Locks::allocation);
            self.state.edit_file(file).set_allocation(known.max(*allocation));
            self.settle_nlm_waits(file, asked.owner, lock.range, wait.then_some(*lock));
            Outcome::Locked
        }))
    }

    /// Unlocks whatever the owner has locked in a range, which may be nothing. Nobody's caching is in the way (LS-062).
    pub(super) fn nfs_unlock(&mut self, id: RequestId, asked: &NfsUnlock) -> Answer {
        let NfsUnlock { file, owner, range } = asked;
        check_range(*range)?;
        self.state.check_nfs_server(id.server, file, *owner)?;
        self.replace_locks(file, owner.client, LockOwner::Nfs(*owner), *range, None)?;
        self.settle_nlm_waits(file, *owner, *range, None);
        Ok(Outcome::Unlocked)
    }

    /// Makes a range of an owner locked so, or not at all. To cut a lock in two makes one more, for which there may be no room.
    pub(super) fn replace_locks(
        &mut self,
        file: &FileKey,
        client: NfsClient,
        owner: LockOwner,
        range: ByteRange,
        exclusive: Option<bool>,
    ) -> Result<(), Rejection> {
        let Some(record) = self.state.file(file) else { return Ok(()) };
        let none = Locks::default();
        let locks = record.locks().unwrap_or(&none);
        let Replaced { gone, new } = locks.replaced(owner, range, exclusive);
        let more = new.len().saturating_sub(gone.len());
        let of_client = self.state.index().nfs_locks.get(&client).map_or(0, std::collections::BTreeSet::len);
        let most = LockLimits::at(self.state.rule_level());
        let limit = if locks.len() + more > most.of_file {
            Some(Limit::LocksPerFile)
        } else {
            (of_client + more > most.of_client).then_some(Limit::LocksPerClient)
        };
        if let Some(limit) = limit {
            self.state.remove_locks(file, &[]);
            return Err(Rejection::LimitReached(limit));
        }
        for lock in new {
            let number = self.state.meta().tickets + 1;
            self.state.meta_mut().tickets = number;
            self.state.edit_file(file).add_lock(LockRecord { number, owner, lock, linux_process: None });
        }
        if !gone.is_empty() {
            self.state.remove_locks(file, &gone);
            self.wake.insert(file.clone());
        }
        Ok(())
    }

    /// A file is no more, and what NFS has locked of it, or waits to lock, neither: its key may come to mean another file.
    pub(super) fn forget_nfs_locks(&mut self, file: &FileKey) {
        self.end_nlm_records(self.state.nlm_keys_on(file).collect());
        let Some(record) = self.state.file(file) else { return };
        let parked: Vec<RequestId> =
            record.parked().iter().filter(|parked| parked.nfs_client().is_some()).map(|parked| parked.request).collect();
        let locks: Vec<u64> = record.locks().into_iter().flat_map(Locks::iter).map(|lock| lock.number).collect();
        self.end_nfs_locks(file, parked, &locks);
    }

    /// Frees a client's NFS locks on a file before its last lasting open of that file ends. So the locks of a dead client expire with its opens.
    pub(super) fn unlock_with_last_open(&mut self, file: &FileKey, closing: &crate::state::OpenRecord) {
        let Some(record) = self.state.file(file).filter(|record| self.state.lasts(record, closing)) else { return };
        // A delegation keeps no lock: it can outlast the client's last CLOSE.
        let keeps =
            |open: &&crate::state::OpenRecord| open.client == closing.client && record.is_lasting(open) && open.hold().is_none();
        if record.opens().iter().filter(keeps).any(|open| open.id != closing.id) {
            return;
        }
        let client = NfsClient::from_bytes(closing.client.to_bytes());
        let parked: Vec<RequestId> =
            record.parked().iter().filter(|parked| parked.nfs_client() == Some(client)).map(|parked| parked.request).collect();
        let is_own = |lock: &&LockRecord| matches!(lock.owner, LockOwner::Nfs(owner) if owner.client == client);
        let locks: Vec<u64> = record.locks().into_iter().flat_map(Locks::iter).filter(is_own).map(|lock| lock.number).collect();
        self.end_nfs_locks(file, parked, &locks);
    }

    fn end_nfs_locks(&mut self, file: &FileKey, parked: Vec<RequestId>, locks: &[u64]) {
        for request in parked {
            self.end_parked(request);
        }
        if !locks.is_empty() {
            self.state.remove_locks(file, locks);
            self.wake.insert(file.clone());
        }
    }

    /// A client is gone: nothing of it waits, and what it has locked is free.
    pub(super) fn release_nfs_client(&mut self, client: NfsClient) -> Outcome {
        self.end_nlm_records(self.state.nlm_records().keys().filter(|key| key.owner().client == client).copied().collect());
        let parked: Vec<RequestId> = self.state.index().parked_of_nfs.get(&client).into_iter().flatten().copied().collect();
        for request in parked {
            self.end_parked(request);
        }
        let mut locks: BTreeMap<FileKey, Vec<u64>> = BTreeMap::new();
        for (hash, number) in self.state.index().nfs_locks.get(&client).into_iter().flatten() {
            let holds = |file: &&File| file.locks().is_some_and(|locks| locks.has(*number));
            if let Some(file) = self.state.files().with_hash(*hash).find(holds) {
                locks.entry(file.key().clone()).or_default().push(*number);
            }
        }
        for (file, numbers) in locks {
            self.state.remove_locks(&file, &numbers);
            self.wake.insert(file);
        }
        Outcome::NfsClientReleased
    }
}
