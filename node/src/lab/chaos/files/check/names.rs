//! Checks one name that has a single owner, or the names of one race.

use super::super::event::{Event, Outcome, What};
use super::{Rule, Verdict};

/// A look has to agree with the owner's last change, if that was answered before the look began.
pub(super) fn check_looks(events: &[&Event], verdict: &mut Verdict) {
    let is_change = |event: &&Event| matches!(event.what, What::Named { outcome: Outcome::Done | Outcome::Unknown, .. });
    let changes: Vec<&Event> = events.iter().copied().filter(is_change).collect();
    for look in events {
        let What::Looked { there: seen } = look.what else { continue };
        let Some(change) = changes[..changes.partition_point(|change| change.begun <= look.ended)].last() else {
            if seen {
                verdict.broken(Rule::WrongName, &[], look, ", which nobody has made");
            }
            continue;
        };
        if let What::Named { there, outcome: Outcome::Done } = change.what
            && change.ended < look.begun
        {
            verdict.tested(Rule::WrongName, true);
            if there != seen {
                let millis = look.begun.since(change.ended).as_millis();
                let why = format!(", {millis} ms after {} has {}", change.client, if there { "made it" } else { "taken it away" });
                verdict.broken(Rule::WrongName, &[change], look, &why);
            }
        }
    }
}

/// At most one client wins. The folder then shows the winner's change, or else none or one whose outcome is unknown.
pub(super) fn check_race(events: &[&Event], verdict: &mut Verdict) {
    let attempts: Vec<&Event> = events.iter().copied().filter(|event| matches!(event.what, What::Raced { .. })).collect();
    let [one, other] = attempts[..] else { return };
    let results = |wanted: Outcome| -> Vec<&Option<String>> {
        let mut results = Vec::new();
        for attempt in [one, other] {
            if let What::Raced { leaves, outcome } = &attempt.what
                && *outcome == wanted
            {
                results.push(leaves);
            }
        }
        results
    };
    verdict.tested(Rule::Race, other.begun <= one.ended);
    let won = results(Outcome::Done);
    if won.len() > 1 {
        return verdict.broken(Rule::Race, &[one], other, &format!(", although {} has won", one.client));
    }
    for event in events {
        let What::Left { before, names } = &event.what else { continue };
        let possible = if won.is_empty() { [vec![before], results(Outcome::Unknown)].concat() } else { won.clone() };
        if !possible.iter().any(|name| name.as_slice() == names) {
            verdict.broken(Rule::Race, &attempts, event, ", which does not fit the answers");
        }
    }
}
