//! An index for a file with thousands of opens, such as the root of a share. Without it, a break of all its leases would read each open for each lease.

use std::collections::BTreeSet;

use crate::id::OpenId;
use crate::state::file::OpenRecord;
use crate::state::hold::HoldId;

/// A file with fewer opens needs no index.
const OPENS_MIN: usize = 32;

/// The opens of one file by their holds. It is derived from the opens, and is empty while they are few.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(clippy::box_collection, reason = "a million files have none, and pay for a pointer only")]
pub(super) struct Crowd(Option<Box<BTreeSet<(HoldId, OpenId)>>>);

impl Crowd {
    /// Follows the addition of an open. `all` has it already.
    pub(super) fn add(&mut self, open: &OpenRecord, all: &[OpenRecord]) {
        match &mut self.0 {
            Some(index) => index.extend(entry(open)),
            None if all.len() >= OPENS_MIN => self.0 = Some(Box::new(all.iter().filter_map(entry).collect())),
            None => {}
        }
    }

    /// Follows the removal of an open. `all` has the others.
    pub(super) fn remove(&mut self, open: &OpenRecord, all: &[OpenRecord]) {
        if all.len() < OPENS_MIN {
            self.0 = None;
        } else if let Some((index, entry)) = self.0.as_mut().zip(entry(open)) {
            index.remove(&entry);
        }
    }

    /// The opens under a hold, in the order of their ids.
    pub(super) fn under<'a>(&'a self, hold: HoldId, all: &'a [OpenRecord]) -> impl Iterator<Item = &'a OpenRecord> {
        let ids = self.0.iter().flat_map(move |index| index.range((hold, OpenId::new(0))..=(hold, OpenId::new(u64::MAX))));
        let indexed = ids.filter_map(|(_, id)| all.get(all.binary_search_by_key(id, |open| open.id).ok()?));
        let few = if self.0.is_none() { all } else { &[] };
        indexed.chain(few.iter().filter(move |open| open.hold() == Some(hold)))
    }
}

fn entry(open: &OpenRecord) -> Option<(HoldId, OpenId)> {
    Some((open.hold()?, open.id))
}
