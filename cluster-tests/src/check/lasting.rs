//! An NFS client loses no open and no lock within its lease time, nobody gets a lock in the way of one of its own, and both end
//! after that time.
//!
//! The checker follows the opens in the log, and the locks as their clients know them. It compares both with the table after each
//! entry.

use std::collections::BTreeMap;
use std::time::Duration;

use lease::{
    Action, ActionEntry, ByteRange, ClientGuid, Command, DurableRequest, Effect, FileKey, LockOwner, LogTime, NfsOwner, OpenId,
    Outcome, RangeLock, RequestId, SessionId, State,
};

use super::Verdict;

/// A lasting open that the table has granted.
#[derive(Debug, Clone)]
struct Kept {
    client: ClientGuid,
    file: FileKey,
    session: SessionId,
    lease_time: Duration,
    /// The time at which its session has ended.
    adrift_since: Option<LogTime>,
}

/// The opens and locks of NFS clients.
#[derive(Debug, Default)]
pub struct Lasting {
    /// The requests about opens that have entered the log. Each is none once it has its first answer, because a repeat changes
    /// nothing.
    asked: BTreeMap<RequestId, Option<Command>>,
    opens: BTreeMap<OpenId, Kept>,
    /// The bytes that clients rely on, with true for an exclusive lock.
    locked: BTreeMap<(FileKey, NfsOwner, u64), bool>,
    /// The bytes whose locks have ended with an open that expired.
    expired_bytes: u64,
}

impl Lasting {
    /// The table has carried out an entry, and is as it was right after it.
    ///
    /// # Errors
    ///
    /// When the table lacks an open or a lock that has to last, or has one that must not be there.
    pub fn entered(&mut self, entry: &ActionEntry, effects: &[Effect], state: &State) -> Verdict {
        // Of any other action, only the effects count here.
        let command = if let Action::Command(command) = &entry.action { command } else { &Command::Tick };
        let asks_to_last = matches!(command, Command::Open(open) if open.delegation.is_some());
        // A simulation without NFS clients spends no time here.
        if self.asked.is_empty() && !asks_to_last {
            return Ok(());
        }
        self.expire(state.now());
        let is_about_open =
            asks_to_last || matches!(command, Command::Reconnect(_) | Command::Close { .. } | Command::CloseWritten { .. });
        if let Some(request) = entry.request.filter(|_| is_about_open) {
            self.asked.entry(request.id).or_insert_with(|| Some(command.clone()));
        }
        for effect in effects {
            if let Effect::Reply { to, outcome } = effect
                && let Some(command) = self.asked.get_mut(to).and_then(Option::take)
                && let Ok(outcome) = outcome
            {
                self.answered(&command, outcome, state)?;
            }
        }
        self.check_opens(state)?;
        self.check_locks(state)
    }

    fn answered(&mut self, command: &Command, outcome: &Outcome, state: &State) -> Verdict {
        if let (Command::Open(asked), Outcome::Opened { open, .. }) = (command, outcome)
            && let Some(DurableRequest::V2 { timeout, .. }) = asked.durable
        {
            let info = state.opens().find(|known| known.id == *open).ok_or_else(|| format!("lasting: {open} has ended at once"))?;
            let kept =
                Kept { client: info.client, file: info.file, session: asked.session, lease_time: timeout, adrift_since: None };
            self.opens.insert(*open, kept);
        } else if let (Command::Reconnect(asked), Outcome::Reconnected { open, .. }) = (command, outcome)
            && let Some(kept) = self.opens.get_mut(open)
        {
            (kept.session, kept.adrift_since) = (asked.session, None);
        } else if let Command::Close { open, .. } | Command::CloseWritten { open, .. } = command {
            self.opens.remove(open);
            self.end_locks();
        }
        Ok(())
    }

    fn expire(&mut self, now: LogTime) {
        self.opens.retain(|_, kept| kept.adrift_since.is_none_or(|since| now < since.after(kept.lease_time)));
        self.expired_bytes += self.end_locks();
    }

    /// A client's locks on a file end with its last open of that file. Returns the number of bytes.
    fn end_locks(&mut self) -> u64 {
        let mut locked = std::mem::take(&mut self.locked);
        let before = locked.len();
        locked.retain(|(file, owner, _), _| self.has_open(file, *owner));
        self.locked = locked;
        (before - self.locked.len()) as u64
    }

    fn has_open(&self, file: &FileKey, owner: NfsOwner) -> bool {
        self.opens.values().any(|kept| kept.file == *file && kept.client == owner.client.guid())
    }

    fn check_opens(&mut self, state: &State) -> Verdict {
        let in_table: Vec<OpenId> =
            state.opens().filter(|open| open.user.as_deref().is_some_and(is_nfs)).map(|open| open.id).collect();
        for (open, kept) in &mut self.opens {
            if !state.has_session(kept.session) {
                kept.adrift_since.get_or_insert(state.now());
            }
            if !in_table.contains(open) {
                return Err(format!("lasting: {open} has ended at {}, within its lease time: {kept:?}", state.now()));
            }
        }
        match in_table.iter().find(|open| !self.opens.contains_key(open)) {
            Some(open) => Err(format!("lasting: {open} is still there after its close or its lease time")),
            None => Ok(()),
        }
    }

    fn check_locks(&self, state: &State) -> Verdict {
        let mut in_table = state.view().locks_from((0, 0), usize::MAX);
        in_table.retain(|held| !held.waiting);
        for ((file, owner, byte), exclusive) in &self.locked {
            let on_byte = in_table.iter().filter(|held| held.file == *file && held.lock.range.overlaps(ByteRange::new(*byte, 1)));
            let (own, others): (Vec<_>, Vec<_>) = on_byte.partition(|held| held.owner == LockOwner::Nfs(*owner));
            if let Some(other) = others.iter().find(|other| *exclusive || other.lock.exclusive) {
                return Err(format!("lasting: {:?} has locked byte {byte} of {file}, on whose lock {owner:?} relies", other.owner));
            }
            if !own.iter().any(|held| held.lock.exclusive || !exclusive) {
                return Err(format!("lasting: {owner:?} has lost its lock on byte {byte} of {file}"));
            }
        }
        match in_table.iter().find(|held| matches!(held.owner, LockOwner::Nfs(owner) if !self.has_open(&held.file, owner))) {
            Some(held) => {
                Err(format!("lasting: {:?} has a lock on {} and no open, so the lock never expires", held.owner, held.file))
            }
            None => Ok(()),
        }
    }

    /// A client learns that it has a lock. That counts for nothing if its opens have expired meanwhile.
    pub fn locked(&mut self, file: &FileKey, owner: NfsOwner, lock: RangeLock) {
        if self.has_open(file, owner) {
            self.locked.extend(bytes(lock.range).map(|byte| ((file.clone(), owner, byte), lock.exclusive)));
        }
    }

    /// A client sends a request that unlocks these bytes, or that may make their lock a shared one.
    pub fn gave_up(&mut self, file: &FileKey, owner: NfsOwner, range: ByteRange) {
        for byte in bytes(range) {
            self.locked.remove(&(file.clone(), owner, byte));
        }
    }

    /// True if a client relies on any lock on this file.
    pub fn has_locks(&self, file: &FileKey, client: ClientGuid) -> bool {
        self.locked.keys().any(|(of, owner, _)| of == file && owner.client.guid() == client)
    }

    /// The number of bytes whose locks have expired since the last call.
    pub fn take_expired_bytes(&mut self) -> u64 {
        std::mem::take(&mut self.expired_bytes)
    }
}

/// The built-in server names its clients so.
fn is_nfs(user: &str) -> bool {
    user.starts_with("nfs:")
}

fn bytes(range: ByteRange) -> std::ops::Range<u64> {
    range.offset..range.offset + range.length
}
