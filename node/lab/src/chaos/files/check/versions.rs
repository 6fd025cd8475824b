//! Checks the versions that reads of one file, record or attribute have shown.
//!
//! Each version is written once. It is surely *in place* when its write is answered or a read has shown it. It is surely *gone* when a write that
//! began after that is in place. A read that begins later still must not show it.

use std::collections::BTreeMap;

use super::super::event::{Event, Outcome, What};
use super::{Rule, Verdict};
use crate::history::Moment;

struct Write<'a> {
    event: &'a Event,
    in_place: Moment,
}

/// The writes of a file that were not refused, in the order of their beginnings.
struct Writes<'a> {
    all: Vec<Write<'a>>,
    by_version: BTreeMap<u64, usize>,
    /// For each write, the one that is in place first among it and all later ones.
    first_from: Vec<usize>,
}

impl<'a> Writes<'a> {
    fn of(events: &[&'a Event]) -> Writes<'a> {
        let (mut writes, mut by_version) = (Vec::new(), BTreeMap::new());
        for event in events {
            if let What::Wrote { version, outcome: outcome @ (Outcome::Done | Outcome::Unknown) } = event.what {
                by_version.insert(version, writes.len());
                writes.push(Write { event, in_place: if outcome == Outcome::Done { event.ended } else { Moment::END } });
            }
        }
        for event in events {
            if let What::Read { version: Some(version), .. } = event.what
                && let Some(write) = by_version.get(&version).map(|index| &mut writes[*index])
                && write.event.begun <= event.ended
            {
                write.in_place = write.in_place.min(event.ended);
            }
        }
        let mut first_from: Vec<usize> = (0..writes.len()).collect();
        for index in (1..writes.len()).rev() {
            if writes[first_from[index]].in_place < writes[index - 1].in_place {
                first_from[index - 1] = first_from[index];
            }
        }
        Writes { all: writes, by_version, first_from }
    }

    /// The write after which the one at `index` is surely gone.
    fn successor(&self, index: usize) -> Option<&Write<'a>> {
        let own = &self.all[index];
        let later = self.all.partition_point(|write| write.event.begun <= own.in_place);
        let of_any_client = self.first_from.get(later).map(|first| &self.all[*first]);
        let of_same_client =
            self.all[index + 1..later.max(index + 1)].iter().filter(|write| write.event.client == own.event.client);
        of_same_client.chain(of_any_client).min_by_key(|write| write.in_place)
    }
}

pub(super) fn check(events: &[&Event], verdict: &mut Verdict<'_>) {
    let writes = Writes::of(events);
    // The beginning of each attempt to write, with the latest end of all attempts so far.
    let mut attempts: Vec<(Moment, Moment)> = Vec::new();
    for event in events.iter().filter(|event| matches!(event.what, What::Wrote { .. })) {
        attempts.push((event.begun, attempts.last().map_or(event.ended, |(_, ended)| event.ended.max(*ended))));
    }
    let meets_attempt = |event: &Event| {
        let begun = attempts.partition_point(|(begun, _)| *begun <= event.ended);
        attempts[..begun].last().is_some_and(|(_, ended)| *ended >= event.begun)
    };
    for event in events {
        if let What::Read { version, last } = event.what {
            check_read(&writes, event, version, if last { Rule::LostWrite } else { Rule::StaleRead }, verdict);
        } else if let What::Queried { version } = event.what {
            check_read(&writes, event, version, Rule::StaleMetadata, verdict);
        } else if let What::Sought { found } = event.what {
            verdict.tested(Rule::MissingDocument, meets_attempt(event));
            if !found {
                verdict.broken(Rule::MissingDocument, &[], event, "");
            }
        } else if let What::KeptOpen { version } = event.what {
            verdict.tested(Rule::OpenFileReplaced, meets_attempt(event));
            if let Some(save) = writes.by_version.get(&version).and_then(|index| writes.successor(*index))
                && save.in_place < event.ended
            {
                let why =
                    format!(", {} ms after {} has replaced it", event.ended.since(save.in_place).as_millis(), save.event.client);
                verdict.broken(Rule::OpenFileReplaced, &[save.event], event, &why);
            }
        }
    }
}

fn check_read(writes: &Writes<'_>, read: &Event, version: Option<u64>, rule: Rule, verdict: &mut Verdict<'_>) {
    let index = version.and_then(|version| writes.by_version.get(&version).copied());
    let Some(index) = index.filter(|index| writes.all[*index].event.begun <= read.ended) else {
        return verdict.broken(rule, &[], read, if version.is_some() { ", whose write was refused or had not begun" } else { "" });
    };
    let own = writes.all[index].event;
    // An address of the pool does not tell its node.
    let is_elsewhere = own.node != read.node && own.node.min(read.node) > 0;
    verdict.tested(rule, rule == Rule::LostWrite || (index > 0 && (is_elsewhere || rule == Rule::StaleMetadata)));
    if let Some(newer) = writes.successor(index).filter(|newer| newer.in_place < read.begun) {
        let why = format!(", {} ms after a newer one was answered or read", read.begun.since(newer.in_place).as_millis());
        verdict.broken(rule, &[own, newer.event], read, &why);
    }
}
