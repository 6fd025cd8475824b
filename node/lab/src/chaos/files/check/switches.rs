//! Checks something that a single owner turns on and off: a name that is there or not, or an ACL that lets strangers in or not.
//!
//! The owner's changes follow each other, so each look has to show one of them. That change is no older than the last that was
//! answered, or shown to another look, before this look began. And it has begun before this look ended.

use super::super::event::{Event, Outcome, What};
use super::{Rule, Verdict};
use crate::history::Moment;

struct Change<'a> {
    event: &'a Event,
    on: bool,
    /// Others may see the change come and go until it has its answer.
    tentative: bool,
    /// When it was answered or first shown.
    in_place: Moment,
}

#[expect(clippy::wildcard_enum_match_arm, reason = "other rules check the other events")]
fn change(event: &Event) -> Option<Change<'_>> {
    let (on, outcome, tentative) = match event.what {
        What::Named { there, outcome, tentative } => (there, outcome, tentative),
        What::Permitted { open, outcome } => (open, outcome, false),
        _ => return None,
    };
    let in_place = if outcome == Outcome::Done { event.ended } else { Moment::END };
    (outcome != Outcome::Refused).then_some(Change { event, on, tentative, in_place })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "other rules check the other events")]
fn look(event: &Event) -> Option<(&Event, Rule, bool)> {
    match event.what {
        What::Looked { there } => Some((event, Rule::WrongName, there)),
        What::Admitted { open } => Some((event, Rule::StaleMetadata, open)),
        _ => None,
    }
}

pub(super) fn check(events: &[&Event], verdict: &mut Verdict<'_>) {
    let mut changes: Vec<Change<'_>> = events.iter().copied().filter_map(change).collect();
    let mut looks: Vec<_> = events.iter().copied().filter_map(look).collect();
    looks.sort_by_key(|(look, ..)| look.ended);
    for (look, rule, seen) in looks {
        let begun = changes.partition_point(|change| change.event.begun <= look.ended);
        let oldest = changes[..begun].iter().rposition(|change| change.in_place < look.begun);
        verdict.tested(rule, oldest.is_some());
        // Before the first change it is off.
        if oldest.is_none() && !seen {
            continue;
        }
        match changes[oldest.unwrap_or_default()..begun].iter_mut().find(|change| change.on == seen) {
            Some(shown) if !shown.tentative => shown.in_place = shown.in_place.min(look.ended),
            Some(_) => {}
            None => match oldest.map(|oldest| &changes[oldest]) {
                Some(Change { event, in_place, .. }) => {
                    let millis = look.begun.since(*in_place).as_millis();
                    let why = format!(", {millis} ms after a change by {} was answered or seen", event.client);
                    verdict.broken(rule, &[event], look, &why);
                }
                None => verdict.broken(rule, &[], look, ", although nobody has asked for that"),
            },
        }
    }
}
