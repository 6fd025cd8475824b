//! Remembers which stranded opens the table has closed behind the back of a Linux client.
//!
//! If a reconnect finds nothing, Linux opens whatever file has the name now, and tells no program.
//! So the table has to refuse the reconnect of such an open with another error.

use std::collections::VecDeque;
use std::sync::Arc;

use super::{Client, State};
use crate::id::{ClientGuid, OpenId};
use crate::time::LogTime;

/// The most ranges for one client. With more, the two nearest become one.
const RANGES_MAX: usize = 256;
/// The most paths for one client. Each change of its record copies them.
const PATHS_MAX: usize = 32;

/// The ids of a client's lost opens. The ranges may cover further ids. That costs a program an
/// error only where Linux would have opened its file anew.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LostOpens {
    /// The first and the last id of each range, in ascending order.
    pub(crate) ranges: Vec<(OpenId, OpenId)>,
    /// The paths of the newest lost opens, for the operator. A lock or a flush names no path.
    pub(crate) paths: VecDeque<(OpenId, Arc<str>)>,
    /// The table forgets the opens at this time, unless the client is connected.
    pub(crate) until: LogTime,
}

impl LostOpens {
    pub(crate) fn new(until: LogTime) -> LostOpens {
        LostOpens { ranges: Vec::new(), paths: VecDeque::new(), until }
    }

    fn contains(&self, open: OpenId) -> bool {
        let place = self.ranges.partition_point(|(_, last)| *last < open);
        self.ranges.get(place).is_some_and(|(first, _)| *first <= open)
    }

    pub(crate) fn add(&mut self, open: OpenId, path: Option<Arc<str>>) {
        if let Some(path) = path {
            self.paths.truncate(PATHS_MAX - 1);
            self.paths.push_front((open, path));
        }
        if self.contains(open) {
            return;
        }
        let place = self.ranges.partition_point(|(_, last)| *last < open);
        self.ranges.insert(place, (open, open));
        let gap_before = |place: &usize| self.ranges[*place].0.get() - self.ranges[place - 1].1.get();
        let Some(nearest) = (1..self.ranges.len()).min_by_key(gap_before) else { return };
        if gap_before(&nearest) == 1 || self.ranges.len() > RANGES_MAX {
            let (_, last) = self.ranges.remove(nearest);
            self.ranges[nearest - 1].1 = last;
        }
    }
}

impl State {
    pub(crate) fn path_of_lost(&self, client: ClientGuid, open: OpenId) -> Option<Arc<str>> {
        let (_, path) = self.client(client)?.lost_opens()?.paths.iter().find(|(lost, _)| *lost == open)?;
        Some(Arc::clone(path))
    }

    pub(crate) fn has_lost(&self, client: ClientGuid, open: OpenId) -> bool {
        self.client(client).and_then(Client::lost_opens).is_some_and(|lost| lost.contains(open))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_id_is_forgotten_and_only_the_narrowest_gaps_are_covered() {
        let mut lost = LostOpens::new(LogTime::ZERO);
        let ids = || (1..=1000).map(|number: u64| OpenId::new(number * number));
        ids().rev().for_each(|id| lost.add(id, None));
        assert_eq!(lost.ranges.len(), RANGES_MAX);
        assert!(ids().all(|id| lost.contains(id)));
        assert!(!lost.contains(OpenId::new(999_999)));
        assert!(!lost.contains(OpenId::new(1_000_001)));
    }
}
