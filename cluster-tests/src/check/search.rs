//! The plain way to say whether answers are linearizable: a search for an order in which the requests can have been carried out. It knows nothing of
//! places in a log, and is slow; so it looks at small windows of a history, beside the [witness](super::witness), whose word it checks.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use lease::{ActionEntry, Effect, RequestId, State};

use super::Verdict;
use super::witness::{Answer, is_late};

/// Entries of a window, at most: there are 720 orders of as many.
const WINDOW: usize = 6;
/// From how many entries to how many there is a window. The answers to one are there when the next begins, or never.
const INTERVAL: u64 = 64;

/// An entry of the lease table, and its request as the asker sees it.
#[derive(Debug, Clone)]
struct Asked {
    entry: ActionEntry,
    /// When it was sent first. What nobody has asked for was there from the beginning.
    sent: Duration,
    /// When it was answered, and how.
    told: Option<(Duration, Answer)>,
}

impl Asked {
    fn id(&self) -> Option<RequestId> {
        self.entry.request.map(|request| request.id)
    }
}

fn replies(effects: Vec<Effect>) -> impl Iterator<Item = (RequestId, Answer)> {
    effects.into_iter().filter_map(|effect| if let Effect::Reply { to, outcome } = effect { Some((to, outcome)) } else { None })
}

/// Whether the requests can go on from this table in some order: each after those whose answers were there before it was sent, and with what its asker was
/// told. Those that are behind the table already, and those that are answered, are bits by their place in the history.
fn has_order(state: &State, history: &[Asked], entered: u32, answered: u32) -> bool {
    let is_in = |set: u32, place: usize| set & (1 << place) != 0;
    if history.iter().enumerate().all(|(place, asked)| asked.told.is_none() || is_in(answered, place)) {
        return true;
    }
    history.iter().enumerate().any(|(place, next)| {
        let was_before = |other: &Asked| other.told.as_ref().is_some_and(|(told, _)| *told < next.sent);
        let in_turn = history.iter().enumerate().all(|(other, asked)| !was_before(asked) || is_in(answered, other));
        if is_in(entered, place) || !in_turn {
            return false;
        }
        let (mut state, mut answered) = (state.clone(), answered);
        for (to, answer) in replies(state.apply_action(&next.entry)) {
            for (other, asked) in history.iter().enumerate().filter(|(_, asked)| asked.id() == Some(to)) {
                if asked.told.as_ref().is_some_and(|(_, told)| *told != answer && !is_late(&answer)) {
                    return false;
                }
                answered |= 1 << other;
            }
        }
        has_order(&state, history, entered | 1 << place, answered)
    })
}

/// A part of a history that is small enough to be searched.
#[derive(Debug)]
struct Window {
    begins_with: State,
    history: Vec<Asked>,
}

impl Window {
    fn has_order(mut self) -> bool {
        // What was answered later hangs on what came later.
        let mut table = self.begins_with.clone();
        let within: BTreeSet<RequestId> =
            self.history.iter().flat_map(|asked| replies(table.apply_action(&asked.entry))).map(|(to, _)| to).collect();
        for asked in self.history.iter_mut().filter(|asked| asked.id().is_none_or(|id| !within.contains(&id))) {
            asked.told = None;
        }
        // Not as the log has them.
        self.history.sort_by_key(|asked| (asked.sent, asked.id()));
        has_order(&self.begins_with, &self.history, 0, 0)
    }
}

/// Looks for an order in windows of a history, one after the other.
#[derive(Debug, Default)]
pub struct Windows {
    last: Option<Window>,
}

impl Windows {
    /// These entries are carried out next, on this table. Somebody knows when a request was sent first.
    ///
    /// # Errors
    ///
    /// When the window before has no order.
    pub fn enter(
        &mut self,
        index: u64,
        table: &State,
        entries: &[ActionEntry],
        sent: impl Fn(RequestId) -> Option<Duration>,
    ) -> Verdict {
        if index.is_multiple_of(INTERVAL) {
            let new = Window { begins_with: table.clone(), history: Vec::new() };
            if self.last.replace(new).is_some_and(|last| !last.has_order()) {
                return Err(format!("search: the requests from entry {} on have no order", index - INTERVAL));
            }
        }
        let Some(window) = &mut self.last else { return Ok(()) };
        for entry in entries.iter().take(WINDOW - window.history.len()) {
            let sent = entry.request.and_then(|request| sent(request.id)).unwrap_or_default();
            window.history.push(Asked { entry: entry.clone(), sent, told: None });
        }
        Ok(())
    }

    /// An asker is told an answer.
    pub fn told(&mut self, now: Duration, to: RequestId, answer: &Answer) {
        let history = self.last.iter_mut().flat_map(|window| &mut window.history);
        for asked in history.filter(|asked| asked.id() == Some(to) && !is_late(answer)) {
            asked.told.get_or_insert_with(|| (now, answer.clone()));
        }
    }
}
