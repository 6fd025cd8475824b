//! Checks a history of files against the rules, and counts how often it has put each rule to the test.
//!
//! A request without an answer may or may not have been carried out. It must not undo a later one of the same client that was answered.

mod names;
mod versions;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use tenure::history::Moment;

use super::event::{Event, What};

/// The statuses that leave the outcome open, and ask a client to try again. Any request can get them while a node has no contact with the cluster.
pub(super) const TRY_AGAIN: [&str; 6] =
    ["FILE_NOT_AVAILABLE", "USER_SESSION_DELETED", "NETWORK_NAME_DELETED", "CANCELLED", "DELAY", "BADSESSION"];
/// The statuses of a write through a node whose disk is full.
const NO_ROOM: [&str; 3] = ["DISK_FULL", "NOSPC", "FBIG"];
/// The longest time for which a node keeps a handle that it has granted early and the log does not have.
const UNRECORDED_MAX: Duration = Duration::from_millis(1400);
/// The findings of one rule that are kept with their events. The others are only counted.
const FINDINGS_PER_RULE_MAX: usize = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Rule {
    StaleRead,
    LostWrite,
    LostHandle,
    LostLock,
    TwoHolders,
    WrongName,
    Race,
    MissingDocument,
    OpenFileReplaced,
    FileLease,
    FolderLease,
    UnexpectedError,
    Recovery,
}

/// Each rule, what it demands, and what counts as a test of it.
const RULES: [(Rule, &str, &str); 13] = [
    (Rule::StaleRead, "no stale read", "reads of a version that was written through another node"),
    (Rule::LostWrite, "no lost write", "answered writes and appends that were read back at the end"),
    (Rule::LostHandle, "no lost handle", "reconnects of durable or persistent handles, and of NFS opens"),
    (Rule::LostLock, "no lost lock", "locks that were tested after a reconnect"),
    (Rule::TwoHolders, "no two holders", "locks and unshared opens that followed those of another client"),
    (Rule::WrongName, "no lost or leftover name", "looks at a name after an answered change"),
    (Rule::Race, "one winner for a name", "races of two clients that overlapped"),
    (Rule::MissingDocument, "no gap in a save by rename", "opens during a save"),
    (Rule::OpenFileReplaced, "no open file replaced", "SMB opens during a save"),
    (Rule::FileLease, "a file's lease breaks", "changes of a file under a lease"),
    (Rule::FolderLease, "a folder's lease breaks", "changes of a folder under a lease"),
    (Rule::UnexpectedError, "no unexpected error", "answers"),
    (Rule::Recovery, "everything recovers", "checks after the last fault"),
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

/// What the rules depend on besides the clients' events.
#[derive(Debug, Default)]
pub(super) struct Circumstances {
    pub(super) early_answers: bool,
    /// When a node was down, paused or cut off.
    pub(super) outages: Vec<(Moment, Moment)>,
    /// When a node's disk was full.
    pub(super) full_disks: Vec<(Moment, Moment)>,
}

#[derive(Debug)]
pub(super) struct Verdict {
    pub(super) scores: Vec<Score>,
    pub(super) findings: Vec<Finding>,
    /// Handles that were lost as a share with early answers allows.
    pub(super) allowed_losses: u64,
}

impl Verdict {
    fn score(&mut self, rule: Rule) -> &mut Score {
        self.scores.iter_mut().find(|score| score.rule == rule).expect("each rule has a score")
    }

    fn tested(&mut self, rule: Rule, counts: bool) {
        self.score(rule).tested += u64::from(counts);
    }

    /// Notes that `event` breaks a rule, given the `earlier` events.
    fn broken(&mut self, rule: Rule, earlier: &[&Event], event: &Event, why: &str) {
        let score = self.score(rule);
        score.violations += 1;
        score.tested = score.tested.max(score.violations);
        if score.violations <= FINDINGS_PER_RULE_MAX as u64 {
            let events = earlier.iter().copied().chain([event]).cloned().collect();
            self.findings.push(Finding { check: rule, at: event.ended, what: format!("{event}{why}"), events });
        }
    }

    /// Counts an event that tests a rule by itself.
    fn judge(&mut self, rule: Rule, event: &Event, holds: bool) {
        self.tested(rule, true);
        if !holds {
            self.broken(rule, &[], event, "");
        }
    }
}

/// Checks events that are in the order of their beginnings.
pub(super) fn check(events: &[Event], circumstances: &Circumstances) -> Verdict {
    let scores = RULES.map(|(rule, title, tested_by)| Score { rule, title, tested: 0, tested_by, violations: 0 });
    let mut verdict = Verdict { scores: scores.to_vec(), findings: Vec::new(), allowed_losses: 0 };
    let mut by_path: BTreeMap<&str, Vec<&Event>> = BTreeMap::new();
    for event in events {
        check_alone(event, circumstances, &mut verdict);
        if !matches!(event.what, What::Request { .. }) {
            by_path.entry(&event.path).or_default().push(event);
        }
    }
    for events in by_path.values() {
        for check in [versions::check, names::check_looks, names::check_race, check_holds, check_appends] {
            check(events, &mut verdict);
        }
    }
    verdict.findings.sort_by_key(|finding| finding.at);
    verdict
}

fn meets(times: &[(Moment, Moment)], from: Moment, until: Moment) -> bool {
    times.iter().any(|(begun, ended)| *begun <= until && from <= *ended)
}

fn check_alone(event: &Event, circumstances: &Circumstances, verdict: &mut Verdict) {
    if let What::Request { status: Some(status), expected, .. } = &event.what {
        let has_no_room = NO_ROOM.contains(&status.as_str()) && meets(&circumstances.full_disks, event.begun, event.ended);
        verdict.judge(Rule::UnexpectedError, event, *expected || TRY_AGAIN.contains(&status.as_str()) || has_no_room);
    } else if let What::Reconnected { lost, opened, locked } = &event.what {
        // A lock goes through the log, so the handle of a granted lock is no longer an early one.
        let may_be_lost = circumstances.early_answers
            && !locked
            && !event.client.starts_with("nfs")
            && meets(&circumstances.outages, *opened, *opened + UNRECORDED_MAX);
        verdict.allowed_losses += u64::from(lost.is_some() && may_be_lost);
        if lost.is_none() || !may_be_lost {
            verdict.judge(Rule::LostHandle, event, lost.is_none());
        }
    } else if let What::LockTested { kept } = event.what {
        verdict.judge(Rule::LostLock, event, kept);
    } else if let What::Cached { folder, broken } = event.what {
        verdict.judge(if folder { Rule::FolderLease } else { Rule::FileLease }, event, broken);
    } else if let What::Recovered { problem, .. } = &event.what {
        verdict.judge(Rule::Recovery, event, problem.is_none());
    }
}

fn check_holds(events: &[&Event], verdict: &mut Verdict) {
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

fn check_appends(events: &[&Event], verdict: &mut Verdict) {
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
