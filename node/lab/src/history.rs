//! What clients of a cluster saw, as a list of events, and whether it can be.
//!
//! [`violations`] is a function of the list and nothing else, so that whoever records a history can have it checked: `tenure chaos` and the tests
//! with real processes. Four things are looked at:
//!
//! * beliefs: no client is let in on a file that another believes to write alone, and none writes alone beside another's open;
//! * order: the answers can be put in the order of the log, and that agrees with the order in which they were had;
//! * replay: what each open was granted is what the opens before it in the log leave, so that no open is lost and none is there that nobody has;
//! * breaks: each has one end, none before its time; and what a client speaks of is there.
//!
//! A client's belief in what it may cache begins when it has the answer to its open. It ends when it *sends* its acknowledgement or the close of its
//! last open, when its connection is seen lost, or when the break was due that it does not answer: whichever is first.

mod belief;
mod beliefs;
mod breaks;
mod event;
mod held;
mod order;
mod recorder;
mod replay;

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

pub use belief::Belief;
pub use event::{Ask, Call, Event, Moment, What};
pub use held::held;
pub use recorder::Recorder;

/// Which check found something.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Check {
    /// Two clients believe what does not go together.
    Beliefs,
    /// The log and the clock disagree.
    Order,
    /// What was granted is not what the log leaves.
    Replay,
    /// A break ended too early, twice or never.
    Breaks,
    /// Something is gone that its client was told it has.
    Lost,
    /// The cluster did not do what every cluster does: not found by the history, but beside it.
    Cluster,
}

/// Something that must not be.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Violation {
    /// Which check found it.
    pub check: Check,
    /// When, as a time of the history.
    pub at: Moment,
    /// What, as a sentence.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.at, self.what)
    }
}

/// Everything in a history that must not be, in order of time. Clients have `break_timeout` to acknowledge a break.
pub fn violations(events: &[Event], break_timeout: Duration) -> Vec<Violation> {
    let seen = order::Seen::of(events);
    let mut found = order::check(events, &seen);
    for events in by_file(events).values() {
        found.extend(beliefs::check(events, break_timeout));
        found.extend(replay::check(events, &seen));
        let breaks = breaks::breaks(events);
        found.extend(breaks::check(events, &breaks, break_timeout));
        found.extend(held::check(events, &breaks, break_timeout));
    }
    found.sort_by_key(|violation| violation.at);
    found
}

/// The events of each file, in the order in which they were known.
fn by_file(events: &[Event]) -> BTreeMap<u64, Vec<&Event>> {
    let mut files: BTreeMap<u64, Vec<&Event>> = BTreeMap::new();
    for event in events {
        files.entry(event.file).or_default().push(event);
    }
    for events in files.values_mut() {
        events.sort_by_key(|event| event.what.known());
    }
    files
}

#[cfg(test)]
mod tests;
