//! The order of the log is one in which the answers can have been had.

use std::collections::BTreeSet;

use super::event::{Event, Moment, What};
use super::{Check, Violation};

/// The highest log index that any client had seen in an answer, at each moment at which that changed.
#[derive(Debug, Default)]
pub(super) struct Seen(Vec<(Moment, u64)>);

impl Seen {
    /// Reads it off a history.
    pub(super) fn of(events: &[Event]) -> Seen {
        let mut answers: Vec<(Moment, u64)> =
            events.iter().filter_map(|event| event.what.call()).map(|call| (call.answered, call.index)).collect();
        answers.sort_unstable();
        let mut highest = 0;
        for (_, index) in &mut answers {
            highest = highest.max(*index);
            *index = highest;
        }
        Seen(answers)
    }

    /// The index after which whatever is asked at this moment takes effect.
    pub(super) fn before(&self, at: Moment) -> u64 {
        match self.0.partition_point(|(answered, _)| *answered < at) {
            0 => 0,
            after => self.0[after - 1].1,
        }
    }
}

/// Checks all files together: they share the log.
pub(super) fn check(events: &[Event], seen: &Seen) -> Vec<Violation> {
    let mut found = Vec::new();
    let mut say = |at: Moment, what: String| found.push(Violation { check: Check::Order, at, what });
    let mut opens = BTreeSet::new();
    // Opens by when they were answered: whatever is asked later gets a higher number.
    let mut answered: Vec<(Moment, u64)> = Vec::new();
    for event in events {
        if let Some(call) = event.what.call()
            && call.index <= seen.before(call.called)
        {
            let Event { client, file, .. } = event;
            say(
                call.answered,
                format!(
                    "client {client} was answered at index {} on file {file}, but the log had reached that index before the request",
                    call.index
                ),
            );
        }
        if let What::Opened { open, call, .. } = &event.what {
            if !opens.insert(*open) {
                say(call.answered, format!("open id {open} was assigned twice"));
            }
            answered.push((call.answered, *open));
        }
    }
    answered.sort_unstable();
    let mut highest = 0;
    for (_, open) in &mut answered {
        highest = highest.max(*open);
        *open = highest;
    }
    for event in events {
        let What::Opened { open, call, .. } = &event.what else { continue };
        let before = answered.partition_point(|(answered, _)| *answered < call.called);
        if before > 0 && answered[before - 1].1 > *open {
            say(
                call.answered,
                format!(
                    "open {open} was asked for after open {} was answered, and comes before it in the log",
                    answered[before - 1].1
                ),
            );
        }
    }
    found
}
