//! Pages of long lists.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::LockInfo;
use crate::id::{ClientGuid, FileKey, LeaseKey, OpenId};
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

    /// Up to `most` files on which a request waits.
    #[doc(hidden)]
    pub fn files_with_parked(&self, most: usize) -> Vec<FileKey> {
        self.files.iter().filter(|file| !file.parked().is_empty()).take(most).map(|file| file.key().clone()).collect()
    }

    /// The number of byte-range locks of each open that holds any.
    #[doc(hidden)]
    pub fn lock_counts(&self) -> BTreeMap<OpenId, u32> {
        let mut counts = BTreeMap::new();
        for held in self.files.iter().flat_map(|file| file.locks().into_iter().flat_map(Locks::iter)) {
            if let LockOwner::Open(open) = held.owner {
                *counts.entry(open).or_default() += 1;
            }
        }
        counts
    }

    /// The opens that wait for their client to come back.
    #[doc(hidden)]
    pub fn kept_opens(&self) -> Vec<KeptOpen> {
        let of_file = |file: &File| -> Vec<KeptOpen> {
            let kept = file.opens().iter().filter(|open| open.session.is_none()).map(|open| KeptOpen {
                id: open.id,
                user: file.handle(open.id).and_then(|handle| handle.owner.clone()),
                file: file.key().clone(),
                name: Arc::clone(file.name()),
                access: open.access.0,
                share: open.share_id,
            });
            kept.collect()
        };
        self.files.iter().flat_map(of_file).collect()
    }
}

/// An open that waits for its client to come back.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeptOpen {
    pub id: OpenId,
    /// Its user, as the SMB server has named it.
    pub user: Option<Arc<str>>,
    pub file: FileKey,
    /// The file's path.
    pub name: Arc<str>,
    /// The access mask that was granted.
    pub access: u32,
    /// The share that it goes through.
    pub share: crate::id::ShareId,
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

impl crate::State {
    /// The byte-range locks on one file, held and waited for.
    #[doc(hidden)]
    pub fn locks_on(&self, file: &FileKey) -> Vec<LockInfo> {
        self.file(file).into_iter().flat_map(|file| locks_of(file, (0, 0))).collect()
    }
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
