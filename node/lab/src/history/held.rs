//! What clients have, and whether they still have it when they speak of it.

use std::collections::BTreeMap;
use std::time::Duration;

use super::belief::Belief;
use super::beliefs::changes;
use super::breaks::{Break, due};
use super::event::{Ask, Event, What};
use super::{Check, Violation, by_file};

/// What every client believes to have at the end, by client and file; without those that believe in nothing.
pub fn held(events: &[Event], break_timeout: Duration) -> BTreeMap<(u64, u64), Belief> {
    let mut held: BTreeMap<(u64, u64), Belief> = BTreeMap::new();
    for (file, events) in by_file(events) {
        for (_, change, client) in changes(&events, break_timeout) {
            held.entry((client, file)).or_default().change(change);
        }
    }
    held.retain(|_, belief| !belief.opens.is_empty());
    held
}

/// Checks one file: whatever a client closes or acknowledges must be there, unless it gave it up itself or let its time pass.
pub(super) fn check(events: &[&Event], breaks: &BTreeMap<(u64, u64), Break>, break_timeout: Duration) -> Vec<Violation> {
    let mut found = Vec::new();
    for event in events {
        let Event { client, file, what: What::Refused { ask, why, answered, .. } } = event else { continue };
        let what = match ask {
            Ask::Open => format!("client {client} was refused file {file} although nothing conflicts: {why}"),
            Ask::Close { open } => format!("client {client} lost its open {open} of file {file}: {why}"),
            Ask::Acknowledge { generation, .. } => {
                let over = breaks.get(&(*client, *generation)).is_some_and(|one| one.is_over(*client, *answered, events));
                if over || due(events, *client, *answered, break_timeout).is_some_and(|due| *answered >= due) {
                    continue;
                }
                format!("client {client} lost its lease on file {file} before it could acknowledge break {generation}: {why}")
            }
        };
        found.push(Violation { check: Check::Lost, at: *answered, what });
    }
    found
}
