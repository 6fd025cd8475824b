//! What each open was granted is what the opens before it leave: whoever is alone may write, and nobody else.
//!
//! The cluster numbers opens in the order of its log, and every answer has its log index. Of a request that was repeated that is an upper bound;
//! the lower one is what any client had seen when it was sent. An open counts only where its place is certain.

use std::collections::BTreeMap;

use lease::Epoch;

use super::event::{Ask, Event, What};
use super::order::Seen;
use super::{Check, Violation};

/// Where in the log something took effect: after one index, and at another at the latest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Place {
    after: u64,
    until: u64,
}

/// An open in the table, from one place to another.
#[derive(Debug, Clone, Copy)]
struct Stay {
    client: u64,
    /// None if it is not known whether it was ever there.
    open: Option<u64>,
    from: Place,
    to: Place,
}

/// What is certain of an open at the place of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Presence {
    There,
    Gone,
    Unclear,
}

impl Stay {
    fn at(&self, open: u64, place: Place) -> Presence {
        if self.open.is_some_and(|own| own > open) || self.to.until <= place.after || self.from.after >= place.until {
            Presence::Gone
        } else if self.open.is_some() && self.to.after >= place.until {
            Presence::There
        } else {
            Presence::Unclear
        }
    }
}

/// The opens of one file. Events are in the order in which they were known.
fn stays(events: &[&Event], seen: &Seen) -> Vec<Stay> {
    let mut stays: Vec<Stay> = Vec::new();
    let mut open: BTreeMap<u64, usize> = BTreeMap::new();
    for event in events {
        let client = event.client;
        let (after, until) = match &event.what {
            What::Opened { open: id, call, .. } => {
                open.insert(*id, stays.len());
                let from = Place { after: seen.before(call.called), until: call.index };
                stays.push(Stay { client, open: Some(*id), from, to: Place { after: u64::MAX, until: u64::MAX } });
                continue;
            }
            What::Closed { open: id, call } => {
                if let Some(at) = open.remove(id) {
                    stays[at].to = Place { after: seen.before(call.called), until: call.index };
                }
                continue;
            }
            What::Unanswered { ask: Ask::Open, called, gone } => {
                let place = Place { after: seen.before(*called), until: gone.unwrap_or(u64::MAX) };
                stays.push(Stay { client, open: None, from: place, to: place });
                continue;
            }
            What::Unanswered { ask: Ask::Close { open: id }, called, gone } => {
                if let Some(at) = open.remove(id) {
                    stays[at].to = Place { after: seen.before(*called), until: gone.unwrap_or(u64::MAX) };
                }
                continue;
            }
            What::Lost { at, gone } => (seen.before(*at), gone.unwrap_or(u64::MAX)),
            What::Unanswered { ask: Ask::Acknowledge { .. }, .. }
            | What::Told { .. }
            | What::Acknowledged { .. }
            | What::Revoked { .. }
            | What::Refused { .. } => continue,
        };
        open.retain(|_, at| {
            let stay = &mut stays[*at];
            if stay.client == client {
                stay.to = Place { after, until };
            }
            stay.client != client
        });
    }
    stays
}

/// Checks one file.
pub(super) fn check(events: &[&Event], seen: &Seen) -> Vec<Violation> {
    let mut found = Vec::new();
    let mut stays = stays(events, seen);
    stays.sort_by_key(|stay| (stay.from.after, stay.open));
    let mut grants: Vec<&&Event> = events.iter().filter(|event| matches!(event.what, What::Opened { .. })).collect();
    grants.sort_by_key(|event| event.what.call().map(|call| seen.before(call.called)));
    let mut epochs: BTreeMap<u64, (u64, u16)> = BTreeMap::new();
    let (mut near, mut next): (Vec<Stay>, usize) = (Vec::new(), 0);
    for event in grants {
        let What::Opened { open, asked, state, epoch, call } = &event.what else { continue };
        let place = Place { after: seen.before(call.called), until: call.index };
        // What is gone before this one was asked for is gone for all that follow.
        near.retain(|stay| stay.to.until > place.after);
        while next < stays.len() && stays[next].from.after < place.until {
            near.push(stays[next]);
            next += 1;
        }
        let Event { client, file, .. } = event;
        let mut say = |what: String| found.push(Violation { check: Check::Replay, at: call.answered, what });
        let others = || near.iter().filter(|stay| stay.open != Some(*open)).map(|stay| (stay, stay.at(*open, place)));
        if let Some((other, _)) = others().find(|(stay, presence)| stay.client != *client && *presence == Presence::There)
            && state.writes()
        {
            say(format!("client {client} was granted {state} on file {file}, which client {} has open in the log", other.client));
        }
        if asked.writes() && !state.writes() && others().all(|(_, presence)| presence == Presence::Gone) {
            say(format!("client {client} was granted only {state} on file {file}, which nobody else has open"));
        }
        let (last, last_epoch) = epochs.entry(*client).or_insert((*open, *epoch));
        if *last < *open && Epoch::new(*last_epoch).is_newer_than(Epoch::new(*epoch)) {
            say(format!("the epoch of client {client} on file {file} went back from {last_epoch} to {epoch}"));
        }
        (*last, *last_epoch) = (*open, *epoch);
    }
    found
}
