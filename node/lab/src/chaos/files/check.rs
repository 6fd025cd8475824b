//! Checks a history of files against the rules, and counts how often it has put each rule to the test.
//!
//! A new rule is a [`Rule`] with a row in [`RULES`]. The manual's exceptions to the rules are all in `excuses`.
//! A request without an answer may or may not have been carried out. It must not undo a later one of the same client that was answered.

mod excuses;
mod names;
mod switches;
mod versions;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::event::{Event, What};
use crate::history::Moment;

pub(super) use self::excuses::{Circumstances, is_known_fault};

/// The statuses that leave the outcome open, and ask a client to try again. Any request can get them while a node has no contact with the cluster.
pub(super) const TRY_AGAIN: [&str; 6] =
    ["FILE_NOT_AVAILABLE", "USER_SESSION_DELETED", "NETWORK_NAME_DELETED", "CANCELLED", "DELAY", "BADSESSION"];
/// The findings of one rule that are kept with their events. The others are only counted.
const FINDINGS_PER_RULE_MAX: usize = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Rule {
    StaleRead,
    StaleMetadata,
    LostWrite,
    LostHandle,
    LostLock,
    TwoHolders,
    WrongName,
    Race,
    MissingDocument,
    SaveRefused,
    OpenFileReplaced,
    StreamDeleted,
    FileLease,
    FolderLease,
    OwnLease,
    Granted,
    UnexpectedError,
    LongWait,
    Recovery,
}

/// Each rule, what it demands, and what counts as a test of it.
const RULES: [(Rule, &str, &str); 19] = [
    (Rule::StaleRead, "no stale read", "reads of a version that was written through another node"),
    (Rule::StaleMetadata, "no stale metadata", "looks at a size, a time, an ACL or an extended attribute after its change"),
    (Rule::LostWrite, "no lost write", "answered writes and appends that were read back at the end"),
    (Rule::LostHandle, "no lost handle", "reconnects of durable or persistent handles, and of NFS opens"),
    (Rule::LostLock, "no lost lock", "locks that were tested after a reconnect"),
    (Rule::TwoHolders, "no two holders", "locks and unshared opens that followed those of another client"),
    (Rule::WrongName, "no lost or leftover name", "looks at a name after an answered change"),
    (Rule::Race, "one winner for a name", "races whose requests overlapped"),
    (Rule::MissingDocument, "no gap in a save by rename", "opens during a save"),
    (Rule::SaveRefused, "a save replaces its target", "renames over a document"),
    (Rule::OpenFileReplaced, "no open file replaced", "SMB opens during a save"),
    (Rule::StreamDeleted, "an open stream keeps its file", "deletions beside an open stream"),
    (Rule::FileLease, "a file's lease breaks", "changes of a file under a lease"),
    (Rule::FolderLease, "a folder's lease breaks", "changes of a folder under a lease"),
    (Rule::OwnLease, "a writer keeps its own lease", "leases of writers that have reconnected"),
    (Rule::Granted, "a share grants what it promises", "requests for persistent handles, and counts of delegations"),
    (Rule::UnexpectedError, "no unexpected error", "answers"),
    (Rule::LongWait, "no long wait", "waits of over a second for a final answer"),
    (Rule::Recovery, "everything recovers", "checks before the first fault and after the last"),
];

/// How a rule has fared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Score {
    pub(super) rule: Rule,
    pub(super) title: &'static str,
    /// How often the history could have broken the rule, and what these cases are.
    pub(super) tested: u64,
    pub(super) tested_by: &'static str,
    pub(super) violations: u64,
    /// The cases that would break the rule, had the manual promised it at that time.
    pub(super) excused: u64,
}

/// One case that breaks a rule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    pub(super) check: Rule,
    pub(super) at: Moment,
    pub(super) what: String,
    /// The events that contradict each other.
    pub(super) events: Vec<Event>,
}

#[derive(Debug)]
pub(super) struct Verdict<'a> {
    pub(super) scores: Vec<Score>,
    pub(super) findings: Vec<Finding>,
    pub(super) circumstances: &'a Circumstances,
}

impl Verdict<'_> {
    fn score(&mut self, rule: Rule) -> &mut Score {
        self.scores.iter_mut().find(|score| score.rule == rule).expect("each rule has a score")
    }

    fn tested(&mut self, rule: Rule, counts: bool) {
        self.score(rule).tested += u64::from(counts);
    }

    /// Notes that `event` breaks a rule, given the `earlier` events.
    fn broken(&mut self, rule: Rule, earlier: &[&Event], event: &Event, why: &str) {
        let is_excused = self.circumstances.excuses(rule, earlier, event);
        let score = self.score(rule);
        if is_excused {
            score.excused += 1;
            return;
        }
        score.violations += 1;
        score.tested = score.tested.max(score.violations);
        if score.violations <= FINDINGS_PER_RULE_MAX as u64 {
            let events = earlier.iter().copied().chain([event]).cloned().collect();
            self.findings.push(Finding { check: rule, at: event.ended, what: format!("{event}{why}"), events });
        }
    }

    /// Counts an event that tests a rule by itself.
    fn judge(&mut self, rule: Rule, earlier: &[&Event], event: &Event, holds: bool) {
        self.tested(rule, holds || !self.circumstances.excuses(rule, earlier, event));
        if !holds {
            self.broken(rule, earlier, event, "");
        }
    }
}

/// Checks events that are in the order of their beginnings.
pub(super) fn check<'a>(events: &[Event], circumstances: &'a Circumstances) -> Verdict<'a> {
    let scores = RULES.map(|(rule, title, tested_by)| Score { rule, title, tested: 0, tested_by, violations: 0, excused: 0 });
    let mut verdict = Verdict { scores: scores.to_vec(), findings: Vec::new(), circumstances };
    let mut by_path: BTreeMap<_, Vec<&Event>> = BTreeMap::new();
    let mut last_creates = BTreeMap::new();
    for event in events {
        check_alone(event, last_creates.get(&event.client).copied(), &mut verdict);
        if event.is_create() {
            last_creates.insert(&event.client, event);
        }
        if !matches!(event.what, What::Request { .. } | What::Waited) {
            by_path.entry((event.share, &event.path)).or_default().push(event);
        }
    }
    for events in by_path.values() {
        for check in [versions::check, switches::check, names::check_race, check_holds, check_appends] {
            check(events, &mut verdict);
        }
    }
    verdict.findings.sort_by_key(|finding| finding.at);
    verdict
}

/// `create` is the latest CREATE of the event's client.
#[expect(clippy::wildcard_enum_match_arm, reason = "other rules check the other events")]
fn check_alone(event: &Event, create: Option<&Event>, verdict: &mut Verdict<'_>) {
    let (rule, holds) = match &event.what {
        What::Request { status: Some(status), expected, .. } => {
            (Rule::UnexpectedError, *expected || TRY_AGAIN.contains(&status.as_str()))
        }
        What::Waited => (Rule::LongWait, verdict.circumstances.unexcused_wait(event) <= verdict.circumstances.wait_max),
        What::Reconnected { lost, .. } => (Rule::LostHandle, lost.is_none()),
        What::LockTested { kept } => (Rule::LostLock, *kept),
        What::Cached { folder, broken } => (if *folder { Rule::FolderLease } else { Rule::FileLease }, *broken),
        What::Remains { possible, names } => (Rule::WrongName, possible.iter().any(|name| name.as_slice() == names)),
        What::Tested { rule, problem } => (*rule, problem.is_none()),
        What::Recovered { problem, .. } => (Rule::Recovery, problem.is_none()),
        _ => return,
    };
    verdict.judge(rule, create.filter(|_| rule == Rule::UnexpectedError).as_slice(), event, holds);
}

fn check_holds(events: &[&Event], verdict: &mut Verdict<'_>) {
    let mut longest: Option<&Event> = None;
    for hold in events.iter().copied().filter(|event| event.what == What::Held) {
        if let Some(other) = longest.filter(|other| other.client != hold.client) {
            verdict.tested(Rule::TwoHolders, true);
            if hold.begun < other.ended {
                verdict.broken(Rule::TwoHolders, &[other], hold, &format!(", and so is {}", other.client));
            }
        }
        longest = longest.filter(|other| other.ended > hold.ended).or(Some(hold));
    }
}

fn check_appends(events: &[&Event], verdict: &mut Verdict<'_>) {
    let contents = |event: &&Event| if let What::Contents { versions } = &event.what { Some(versions.clone()) } else { None };
    let reads: Vec<(&Event, Vec<Option<u64>>)> = events.iter().filter_map(|event| Some((*event, contents(event)?))).collect();
    for append in events {
        let What::Appended { place, version } = append.what else { continue };
        verdict.tested(Rule::LostWrite, !reads.is_empty());
        if let Some((read, versions)) = reads.iter().find(|(_, versions)| versions.get(place) != Some(&Some(version))) {
            // The finding shows only this record of the file.
            let read =
                Event { what: What::Read { version: versions.get(place).copied().flatten(), last: true }, ..(*read).clone() };
            verdict.broken(Rule::LostWrite, &[&read], append, ", and the file lacks that record at the end");
        }
    }
}

#[cfg(test)]
#[path = "check_tests.rs"]
mod tests;
