//! Checks the names of one race.

use super::super::event::{Event, Outcome, What};
use super::{Rule, Verdict};

/// At most one client wins. The folder then shows the winner's change, or else none or one whose outcome is unknown.
pub(super) fn check_race(events: &[&Event], verdict: &mut Verdict<'_>) {
    let attempts: Vec<&Event> = events.iter().copied().filter(|event| matches!(event.what, What::Raced { .. })).collect();
    let [one, other, ..] = attempts[..] else { return };
    let with = |wanted: Outcome| {
        attempts.iter().filter_map(move |attempt| {
            let What::Raced { leaves, outcome, .. } = &attempt.what else { return None };
            (*outcome == wanted).then_some((*attempt, leaves))
        })
    };
    let results = |wanted: Outcome| -> Vec<&Option<String>> { with(wanted).map(|(_, leaves)| leaves).collect() };
    verdict.tested(Rule::Race, other.begun <= one.ended);
    if let [(first, _), (second, _), ..] = with(Outcome::Done).collect::<Vec<_>>()[..] {
        return verdict.broken(Rule::Race, &[first], second, &format!(", although {} has won", first.client));
    }
    let won = results(Outcome::Done);
    for event in events {
        let What::Left { before, names } = &event.what else { continue };
        let possible = if won.is_empty() { [vec![before], results(Outcome::Unknown)].concat() } else { won.clone() };
        if !possible.iter().any(|name| name.as_slice() == names) {
            verdict.broken(Rule::Race, &attempts, event, ", which does not fit the answers");
        }
    }
}
