//! Finds the locks of a file by the bytes that they cover.

use std::collections::BTreeSet;

use super::LockRecord;
use crate::range::ByteRange;

/// The number of bits of a lock's length, its offset, and its number. A lock with so many bits that
/// overlaps a range begins near that range, so a search looks at few others.
type Place = (u32, u64, u64);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Places(pub(super) BTreeSet<Place>);

pub(super) fn place_of(record: &LockRecord) -> Place {
    let ByteRange { offset, length } = record.lock.range;
    (u64::BITS - length.leading_zeros(), offset, record.number)
}

impl Places {
    /// The numbers of bits that there are locks of.
    fn sizes(&self) -> impl Iterator<Item = u32> {
        let from = |size: u32| self.0.range((size, 0, 0)..).next().map(|(size, ..)| *size);
        std::iter::successors(from(0), move |size| from(size + 1))
    }

    pub(super) fn any_begins_before(&self, end: u64) -> bool {
        self.sizes().any(|size| self.0.range((size, 0, 0)..).next().is_some_and(|(_, offset, _)| *offset < end))
    }

    /// The numbers of the locks that may overlap a range.
    pub(super) fn near(&self, range: ByteRange) -> impl Iterator<Item = u64> {
        // The last offset at which a lock could begin that overlaps the range.
        let last = match range.length {
            0 => range.offset.checked_sub(1),
            length => Some(range.offset.saturating_add(length - 1)),
        };
        let sizes = last.map(|last| self.sizes().map(move |size| (size, last))).into_iter().flatten();
        let near = sizes.flat_map(move |(size, last)| {
            let longest = if size == u64::BITS { u64::MAX } else { (1 << size) - 1 };
            let first = range.offset.saturating_sub(longest);
            // Two places between bytes are never in each other's way: there is nowhere to look.
            let somewhere = (first <= last).then(|| self.0.range((size, first, 0)..=(size, last, u64::MAX)));
            somewhere.into_iter().flatten()
        });
        near.map(|(_, _, number)| *number)
    }
}
