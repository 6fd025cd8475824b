//! Who led when, from what the nodes say of themselves.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;

use crate::history::Moment;

/// How long a leader to which nothing was done may say nothing until it counts as gone and come back: a busy machine asks late.
const SILENCE: Duration = Duration::from_secs(1);

/// A time in which one node led.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) struct Reign {
    pub(super) node: u64,
    pub(super) term: u64,
    pub(super) from: Moment,
    pub(super) until: Moment,
}

/// All reigns, in order.
#[derive(Debug, Default)]
pub(super) struct Reigns {
    list: Vec<Reign>,
    /// The last one is over, whoever is next.
    ended: bool,
    /// Who can not lead, whatever it says: it cannot reach a majority.
    powerless: BTreeSet<u64>,
}

impl Reigns {
    /// A node said at this moment that it leads. Returns whether that is news.
    pub(super) fn claimed(&mut self, node: u64, term: u64, at: Moment) -> bool {
        if self.powerless.contains(&node) {
            return false;
        }
        match self.list.last_mut() {
            // It has been succeeded, and does not know it yet.
            Some(last) if term < last.term => return false,
            Some(last) if term == last.term && !self.ended && at.since(last.until) < SILENCE => {
                last.until = last.until.max(at);
                return false;
            }
            Some(_) | None => {}
        }
        self.list.push(Reign { node, term, from: at, until: at });
        self.ended = false;
        true
    }

    /// From this moment on a node can not lead.
    pub(super) fn fell(&mut self, node: u64, at: Moment) {
        self.powerless.insert(node);
        if let Some(last) = self.list.last_mut().filter(|last| last.node == node) {
            last.until = last.until.max(at);
            self.ended = true;
        }
    }

    /// From now on it can again.
    pub(super) fn recovered(&mut self, node: u64) {
        self.powerless.remove(&node);
    }

    /// Who leads, if anybody does.
    pub(super) fn leader(&self) -> Option<u64> {
        self.list.last().map(|last| last.node).filter(|node| !self.powerless.contains(node))
    }

    /// What there was.
    pub(super) fn all(&self) -> &[Reign] {
        &self.list
    }
}

/// The times between reigns.
pub(super) fn interregna(reigns: &[Reign]) -> impl Iterator<Item = (Moment, Moment)> {
    reigns.windows(2).map(|pair| (pair[0].until, pair[1].from.max(pair[0].until)))
}

#[cfg(test)]
#[path = "reigns_tests.rs"]
mod tests;
