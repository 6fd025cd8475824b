//! Decides from rounds of tries whether a node is to blame for storage that hangs
//! (docs/outages.md).

use std::time::Instant;

/// The number of rounds in a row in which only this node's try must hang before the node is blamed.
/// One round proves nothing, because an outage begins and ends sooner for some nodes.
const ROUNDS_ALONE_MIN: u32 = 3;

/// The result of a round, in which each node makes one try.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Round {
    /// The storage has answered this node.
    Answers,
    /// The storage has answered only other nodes.
    HangsAlone,
    /// The storage has not answered this node, and nothing shows that the node is at fault.
    HangsForAll,
}

/// A summary of the rounds of one share so far.
#[derive(Debug, Clone, Copy, Default)]
pub struct Outage {
    rounds_alone: u32,
    /// The start of the oldest call that hangs. None while the storage answers this node's tries.
    pub(super) hangs_since: Option<Instant>,
    /// The end of the last round in which the storage has hung for all nodes.
    common_until: Option<Instant>,
}

impl Outage {
    /// Adds a round that has ended at `now`, for a call that began at `begun`.
    pub fn note(&mut self, round: Round, begun: Instant, now: Instant) {
        self.rounds_alone = if round == Round::HangsAlone { self.rounds_alone.saturating_add(1) } else { 0 };
        self.hangs_since = (round != Round::Answers).then(|| self.hangs_since.unwrap_or(begun));
        if round == Round::HangsForAll {
            self.common_until = Some(now);
        }
    }

    /// True if the storage hangs for this node, and works for another.
    pub fn hangs_alone(self) -> bool {
        self.rounds_alone >= ROUNDS_ALONE_MIN
    }

    /// The time from which a call's wait counts against this node. That is the call's start, or the
    /// end of the last outage of all nodes if that is later.
    pub fn blamed_since(self, begun: Instant) -> Instant {
        self.common_until.map_or(begun, |until| until.max(begun))
    }
}
