//! No two clients believe what does not go together.

use std::collections::BTreeMap;
use std::time::Duration;

use super::belief::{Belief, Change};
use super::breaks::due;
use super::event::{Ask, Event, Moment, What};
use super::{Check, Violation};

/// When what changes in whose belief: what takes away comes before what gives at the same moment.
pub(super) type Changes = Vec<(Moment, Change, u64)>;

/// What changes in the beliefs of the clients of one file, in order.
pub(super) fn changes(events: &[&Event], break_timeout: Duration) -> Changes {
    let answered =
        |event: &&Event| if let What::Opened { open, call, .. } = &event.what { Some((*open, call.answered)) } else { None };
    let opened: BTreeMap<u64, Moment> = events.iter().filter_map(answered).collect();
    // A client closes what it has been given: later, if only by less than the clock tells.
    let close = |open: u64, called: Moment| {
        let given = opened.get(&open).map_or(called, |answered| *answered + Duration::from_micros(1));
        (called.max(given), Change::Close { open })
    };
    let mut changes: Changes = events
        .iter()
        .filter_map(|event| {
            let (at, change) = match &event.what {
                What::Opened { open, state, epoch, call, .. } => {
                    (call.answered, Change::Open { open: *open, epoch: *epoch, state: *state })
                }
                What::Closed { open, call } => close(*open, call.called),
                What::Acknowledged { state, epoch, call, .. } => (call.called, Change::Lower { epoch: *epoch, state: *state }),
                // What a client gives up by asking for it, whatever the answer.
                What::Refused { ask, called, .. } | What::Unanswered { ask, called, .. } => match ask {
                    Ask::Open => return None,
                    Ask::Close { open } => close(*open, *called),
                    Ask::Acknowledge { epoch, state, .. } => (*called, Change::Lower { epoch: *epoch, state: *state }),
                },
                What::Revoked { at, .. } => (due(events, event.client, *at, break_timeout).unwrap_or(*at), Change::Expire),
                What::Lost { at, .. } => (*at, Change::Lose),
                What::Told { .. } => return None,
            };
            Some((at, change, event.client))
        })
        .collect();
    changes.sort_unstable();
    changes
}

/// Checks one file.
pub(super) fn check(events: &[&Event], break_timeout: Duration) -> Vec<Violation> {
    let mut beliefs: BTreeMap<u64, Belief> = BTreeMap::new();
    let mut found = Vec::new();
    for (at, change, client) in changes(events, break_timeout) {
        beliefs.entry(client).or_default().change(change);
        if !matches!(change, Change::Open { .. }) {
            continue;
        }
        let file = events[0].file;
        let alone = beliefs[&client].state.writes();
        let mut say = |what: String| found.push(Violation { check: Check::Beliefs, at, what });
        for (other, belief) in beliefs.iter().filter(|(other, _)| **other != client) {
            if belief.state.writes() {
                say(format!("client {client} was allowed to open file {file} while client {other} caches writes"));
            } else if alone && !belief.opens.is_empty() {
                say(format!("client {client} may cache writes on file {file} while client {other} has it open"));
            }
        }
    }
    found
}
