//! Pages of long lists.

use std::sync::Arc;

use super::LockInfo;
use crate::id::{ClientGuid, LeaseKey};
use crate::range::LockOwner;
use crate::snapshot::View;
use crate::state::{File, HoldId, Keyed, Locks, Waiting};

/// What looks at every file is asked of a view, so that nobody waits for it.
impl View {
    /// Which leases there are from this one on, itself included if it exists, by client and key: the first of them, at most so many.
    pub fn leases_from(&self, first: Option<(ClientGuid, LeaseKey)>, most: usize) -> Vec<(ClientGuid, LeaseKey)> {
        let first = first.unwrap_or_default();
        let holds = self.files.iter().flat_map(|file| file.holds().iter().map(|hold| hold.id));
        let leases = holds.filter_map(|id| if let HoldId::Lease(lease) = id { Some((lease.client, lease.key)) } else { None });
        first_of(leases.filter(|lease| *lease >= first).collect(), most, |lease| *lease)
    }

    /// The byte-range locks from this one on, held and waited for, in the order in which they came: the first of them, at most so many.
    pub fn locks_from(&self, first: (u64, usize), most: usize) -> Vec<LockInfo> {
        first_of(self.files.iter().flat_map(|file| locks_of(file, first)).collect(), most, |lock| (lock.number, lock.part))
    }
}

/// The first by this key, at most so many, in order.
fn first_of<T, K: Ord>(mut all: Vec<T>, most: usize, key: impl Fn(&T) -> K) -> Vec<T> {
    if most < all.len() {
        all.select_nth_unstable_by_key(most, &key);
        all.truncate(most);
    }
    all.sort_unstable_by_key(key);
    all
}

/// The locks of a file that are held, and those that are waited for.
fn locks_of(file: &File, first: (u64, usize)) -> impl Iterator<Item = LockInfo> {
    let info = |number, part, owner, lock, waiting| {
        let (session, client) = match owner {
            LockOwner::Open(open) => file.open(open).map(|open| (open.session, open.client))?,
            LockOwner::Nfs(owner) => (None, owner.client.guid()),
        };
        let (key, name) = (file.key().clone(), Arc::clone(file.name()));
        Some(LockInfo { number, part, file: key, name, owner, session, client, lock, waiting })
    };
    let held = file.locks().into_iter().flat_map(Locks::iter).filter(move |held| (held.number, 0) >= first);
    let held = held.filter_map(move |held| info(held.number, 0, held.owner, held.lock, false));
    let waiting = file.parked().iter().filter_map(|parked| match &parked.waiting {
        Waiting::Lock(asked) => Some((parked.ticket, LockOwner::Open(asked.open), &asked.locks[..])),
        Waiting::NfsLock(asked) => Some((parked.ticket, LockOwner::Nfs(asked.owner), std::slice::from_ref(&asked.lock))),
        Waiting::Open(_) | Waiting::Operation { .. } | Waiting::Access(_) | Waiting::Intent(_) => None,
    });
    let waiting = waiting.flat_map(move |(ticket, owner, locks)| {
        let asked_for = locks.iter().enumerate().filter(move |(part, _)| (ticket, *part) >= first);
        asked_for.filter_map(move |(part, lock)| info(ticket, part, owner, *lock, true))
    });
    held.chain(waiting)
}
