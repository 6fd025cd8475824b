//! Each break has one end, and none before its time.

use std::collections::BTreeMap;
use std::time::Duration;

use super::event::{Ask, Event, Moment, What};
use super::{Check, Violation};

/// Log time counts whole milliseconds, and a break may have begun at the end of one.
const ROUNDING: Duration = Duration::from_millis(2);

/// When a lease may have been revoked at the earliest, of which its client heard at this moment: the break can not have begun before somebody asked
/// for the file, nor before the lease was asked for. None if the history does not say who asked.
pub(super) fn due(events: &[&Event], client: u64, heard: Moment, break_timeout: Duration) -> Option<Moment> {
    let opens = events.iter().filter_map(|event| match &event.what {
        What::Opened { call, .. } => Some((event.client, call.called, call.answered)),
        What::Unanswered { ask: Ask::Open, called, .. } => Some((event.client, *called, Moment::END)),
        What::Unanswered { .. }
        | What::Closed { .. }
        | What::Told { .. }
        | What::Acknowledged { .. }
        | What::Revoked { .. }
        | What::Refused { .. }
        | What::Lost { .. } => None,
    });
    let before = opens.filter(|(_, called, _)| *called <= heard);
    let (own, others): (Vec<_>, Vec<_>) = before.partition(|(asker, ..)| *asker == client);
    let granted = own.iter().filter(|(.., answered)| *answered <= heard).map(|(_, called, _)| *called).max()?;
    let begun = others.iter().filter(|(.., answered)| *answered >= granted).map(|(_, called, _)| *called).min()?;
    Some(Moment((begun.max(granted) + break_timeout).0.saturating_sub(Moment::after(ROUNDING).0)))
}

/// What is known of one break.
#[derive(Debug, Default)]
pub(super) struct Break {
    /// When its client was told, if it owes an answer.
    owed: Option<Moment>,
    /// A log index at which it was not over.
    index: u64,
    acknowledged: bool,
    revoked: bool,
}

/// The breaks of one file, by client and generation.
pub(super) fn breaks(events: &[&Event]) -> BTreeMap<(u64, u64), Break> {
    let mut breaks: BTreeMap<(u64, u64), Break> = BTreeMap::new();
    for event in events {
        let (What::Told { generation, .. } | What::Acknowledged { generation, .. } | What::Revoked { generation, .. }) = event.what
        else {
            continue;
        };
        let one = breaks.entry((event.client, generation)).or_default();
        one.acknowledged |= matches!(event.what, What::Acknowledged { .. });
        one.revoked |= matches!(event.what, What::Revoked { .. });
        if let What::Told { owed, at, index, .. } = event.what {
            (one.owed, one.index) = (owed.then_some(at), index);
        }
    }
    breaks
}

impl Break {
    /// Whether it has an end that its client had brought about by this moment: what it had open was closed, or lost with its connection.
    pub(super) fn is_over(&self, client: u64, by: Moment, events: &[&Event]) -> bool {
        let ends = |event: &&Event| {
            event.client == client
                && match &event.what {
                    What::Closed { call, .. } => call.index >= self.index && call.called <= by,
                    What::Unanswered { ask, called, .. } => *ask != Ask::Open && *called <= by,
                    What::Lost { at, .. } => *at <= by,
                    What::Opened { .. }
                    | What::Told { .. }
                    | What::Acknowledged { .. }
                    | What::Revoked { .. }
                    | What::Refused { .. } => false,
                }
        };
        // Most often it is not far from when the client was told.
        let told = self.owed.map_or(0, |told| events.partition_point(|event| event.what.known() < told));
        self.acknowledged || self.revoked || events[told..].iter().any(ends) || events[..told].iter().any(ends)
    }
}

/// Checks one file.
pub(super) fn check(events: &[&Event], breaks: &BTreeMap<(u64, u64), Break>, break_timeout: Duration) -> Vec<Violation> {
    let mut found = Vec::new();
    let mut say = |at: Moment, what: String| found.push(Violation { check: Check::Breaks, at, what });
    for event in events {
        let Event { client, file, what: What::Revoked { at, .. } } = event else { continue };
        if let Some(due) = due(events, *client, *at, break_timeout)
            && *at < due
        {
            say(*at, format!("client {client} lost its lease on file {file} {:?} before the break timeout", due.since(*at)));
        }
    }
    for ((client, generation), one) in breaks {
        let (file, Some(told)) = (events[0].file, one.owed) else { continue };
        if one.acknowledged && one.revoked {
            say(
                told,
                format!(
                    "client {client} acknowledged break {generation} of file {file}, but lost its lease as if the break had timed out"
                ),
            );
        }
        if !one.is_over(*client, Moment::END, events) {
            say(told, format!("break {generation} of file {file} was sent to client {client} and never ended"));
        }
    }
    found
}
