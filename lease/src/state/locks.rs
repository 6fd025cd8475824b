//! The byte-range locks of a file (MS-FSA 2.1.1.10, 2.1.4.10).

mod places;
mod posix;

use std::collections::{BTreeMap, BTreeSet};

use crate::id::OpenId;
use crate::limits::LOCK_SEQUENCE_BUCKETS;
use crate::range::{ByteRange, LockOwner, LockSequence, RangeLock};

use places::{Places, place_of};
pub(crate) use posix::Replaced;

/// A lock that is held.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LockRecord {
    /// Its place in the order in which all requests of the table came that were put in line or locked something.
    pub(crate) number: u64,
    pub(crate) owner: LockOwner,
    pub(crate) lock: RangeLock,
    /// See [`Lock::linux_process`](crate::Lock::linux_process).
    pub(crate) linux_process: Option<u32>,
}

/// The last sequence of each bucket that locked or unlocked something (MS-SMB2 3.3.1.10, Open.LockSequenceArray).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Replays([u8; LOCK_SEQUENCE_BUCKETS]);

/// In a bucket: no sequence is valid.
const NONE: u8 = 0xFF;

impl Replays {
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Replays> {
        let replays = Replays(bytes.try_into().ok()?);
        // One without any sequence is not kept.
        let sensible = replays.0.iter().all(|number| *number <= 0xF || *number == NONE) && !replays.is_empty();
        sensible.then_some(replays)
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }

    fn is_empty(&self) -> bool {
        self.0.iter().all(|number| *number == NONE)
    }

    fn has(&self, sequence: LockSequence) -> bool {
        self.0[usize::from(sequence.bucket() - 1)] == sequence.number()
    }

    fn set(&mut self, sequence: LockSequence, valid: bool) {
        self.0[usize::from(sequence.bucket() - 1)] = if valid { sequence.number() } else { NONE };
    }
}

/// The locks of a file, found by what they overlap, by owner and by number.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Locks {
    /// By number.
    records: BTreeMap<u64, LockRecord>,
    places: Places,
    /// Only these can be in the way of a shared lock, however many others share its bytes.
    exclusive_places: Places,
    owners: BTreeMap<LockOwner, BTreeSet<(ByteRange, u64)>>,
    replays: BTreeMap<OpenId, Replays>,
    /// What is known of the file's allocation size, in bytes: at least this much of the file is there. Kept while there are locks.
    allocation: u64,
}

impl Locks {
    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Whether there is nothing to be kept.
    pub(super) fn is_needless(&self) -> bool {
        self.is_empty() && self.replays.is_empty() && self.allocation == 0
    }

    pub(crate) fn allocation(&self) -> u64 {
        self.allocation
    }

    pub(super) fn set_allocation(&mut self, allocation: u64) {
        self.allocation = allocation;
    }

    /// All locks, in the order in which they came.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &LockRecord> {
        self.records.values()
    }

    pub(crate) fn replays(&self) -> impl Iterator<Item = (OpenId, &Replays)> {
        self.replays.iter().map(|(open, replays)| (*open, replays))
    }

    /// Whether the lock with this number is one of these.
    pub(crate) fn has(&self, number: u64) -> bool {
        self.records.contains_key(&number)
    }

    /// How many one owner has.
    pub(crate) fn len_of(&self, owner: LockOwner) -> usize {
        self.owners.get(&owner).map_or(0, BTreeSet::len)
    }

    pub(super) fn counts_by_owner(&self) -> impl Iterator<Item = (LockOwner, usize)> {
        self.owners.iter().map(|(owner, locks)| (*owner, locks.len()))
    }

    /// Adds a lock; false if its number is taken.
    pub(crate) fn add(&mut self, lock: LockRecord) -> bool {
        let LockRecord { number, owner, lock: RangeLock { range, exclusive }, linux_process: _ } = lock;
        if self.records.contains_key(&number) {
            return false;
        }
        self.records.insert(number, lock);
        self.places.0.insert(place_of(&lock));
        self.exclusive_places.0.extend(exclusive.then(|| place_of(&lock)));
        self.owners.entry(owner).or_default().insert((range, number));
        true
    }

    /// Takes a lock out.
    pub(crate) fn remove(&mut self, number: u64) -> Option<LockRecord> {
        let lock = self.records.remove(&number)?;
        let range = lock.lock.range;
        self.places.0.remove(&place_of(&lock));
        self.exclusive_places.0.remove(&place_of(&lock));
        if let Some(own) = self.owners.get_mut(&lock.owner) {
            own.remove(&(range, number));
            if own.is_empty() {
                self.owners.remove(&lock.owner);
            }
        }
        Some(lock)
    }

    /// The oldest lock that an owner has on exactly this range: an exclusive one before the shared ones stacked on it.
    pub(crate) fn exactly(&self, owner: LockOwner, range: ByteRange) -> Option<u64> {
        let own = self.owners.get(&owner)?;
        own.range((range, 0)..=(range, u64::MAX)).next().map(|(_, number)| *number)
    }

    /// The locks of an owner.
    pub(crate) fn of(&self, owner: LockOwner) -> impl Iterator<Item = u64> {
        self.owners.get(&owner).into_iter().flatten().map(|(_, number)| *number)
    }

    /// The locks that overlap a range.
    pub(crate) fn overlapping(&self, range: ByteRange) -> impl Iterator<Item = &LockRecord> {
        self.rivals_of(RangeLock { range, exclusive: true })
    }

    /// The locks that would be in the way of this one, if their owners were others.
    pub(crate) fn rivals_of(&self, asked: RangeLock) -> impl Iterator<Item = &LockRecord> {
        let places = if asked.exclusive { &self.places } else { &self.exclusive_places };
        let near = places.near(asked.range).filter_map(|number| self.records.get(&number));
        near.filter(move |lock| lock.lock.range.overlaps(asked.range))
    }

    /// The first owner from this one on that has a lock.
    pub(crate) fn owner_from(&self, first: LockOwner) -> Option<LockOwner> {
        self.owners.range(first..).next().map(|(owner, _)| *owner)
    }

    /// True if checking the `asked` ranges for conflicts would take more than `most` comparisons.
    pub(crate) fn exceeds_comparisons(&self, asked: &[RangeLock], most: usize) -> bool {
        self.len() * asked.len() > most && asked.iter().flat_map(|lock| self.places.near(lock.range)).nth(most).is_some()
    }

    /// Whether a lock can not be granted. An exclusive lock tolerates no other, not even its owner's; a shared one may also lie on
    /// exclusive ones of its owner (MS-FSA 2.1.4.10). To an owner of NFS its own are never in the way.
    pub(crate) fn refuse(&self, owner: LockOwner, asked: RangeLock) -> bool {
        self.rivals_of(asked).any(|other| other.owner != owner || asked.exclusive && matches!(owner, LockOwner::Open(_)))
    }

    /// Whether data can not be read or written. Nobody writes where a shared lock is, not even its owner; nothing at all is always
    /// read and written (MS-FSA 2.1.4.10, 2.1.5.3, 2.1.5.4).
    ///
    /// A lock does not count if `is_advisory` accepts its owner.
    pub(crate) fn forbid(
        &self,
        owner: Option<LockOwner>,
        is_advisory: impl Fn(LockOwner) -> bool,
        range: ByteRange,
        write: bool,
    ) -> bool {
        let binding = |other: &&LockRecord| !is_advisory(other.owner);
        let mut rivals = self.rivals_of(RangeLock { range, exclusive: write }).filter(binding);
        range.length > 0 && rivals.any(|other| !other.lock.exclusive || Some(other.owner) != owner)
    }

    /// Whether a lock begins where the file has data, as far as is known.
    pub(crate) fn cover_data(&self) -> bool {
        self.places.any_begins_before(self.allocation)
    }

    /// Whether the request with this sequence was carried out already.
    pub(crate) fn is_replay(&self, open: OpenId, sequence: LockSequence) -> bool {
        self.replays.get(&open).is_some_and(|replays| replays.has(sequence))
    }

    pub(crate) fn replays_of(&self, open: OpenId) -> Option<&Replays> {
        self.replays.get(&open)
    }

    /// Makes the sequence of a bucket valid, or none of it.
    pub(super) fn set_replay(&mut self, open: OpenId, sequence: LockSequence, valid: bool) {
        let replays = self.replays.entry(open).or_insert(Replays([NONE; LOCK_SEQUENCE_BUCKETS]));
        replays.set(sequence, valid);
        if replays.is_empty() {
            self.replays.remove(&open);
        }
    }

    /// Adds replays that were read from a record; false if they are there.
    pub(super) fn restore_replays(&mut self, open: OpenId, replays: Replays) -> bool {
        self.replays.insert(open, replays).is_none()
    }

    pub(super) fn forget_replays(&mut self, open: OpenId) -> Option<Replays> {
        self.replays.remove(&open)
    }

    /// Two locks that may not be there at once.
    pub(crate) fn conflict(&self) -> Option<(u64, u64)> {
        // Shared locks do not mind each other, and there can be very many on the same bytes: only exclusive ones are compared with others.
        let exclusive = self.records.values().filter(|one| one.lock.exclusive).find_map(|one| {
            let mut others = self.overlapping(one.lock.range).filter(|other| other.number != one.number);
            let conflict = others.find(|other| other.lock.exclusive || one.owner != other.owner);
            conflict.map(|other| (one.number, other.number))
        });
        exclusive.or_else(|| self.overlap_of_nfs())
    }

    /// Two locks of one owner of NFS on the same bytes: what he locks replaces what he had.
    fn overlap_of_nfs(&self) -> Option<(u64, u64)> {
        let owners = self.owners.iter().filter(|(owner, _)| matches!(owner, LockOwner::Nfs(_)));
        // They come in the order of their offsets: if any two overlap, two neighbours do.
        let neighbours = owners.flat_map(|(_, own)| own.iter().zip(own.iter().skip(1)));
        let mut overlaps = neighbours.filter(|((one, _), (other, _))| one.overlaps(*other));
        overlaps.next().map(|((_, one), (_, other))| (*one, *other))
    }
}
