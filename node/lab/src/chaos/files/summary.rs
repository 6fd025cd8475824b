//! The result of a run on files: for the terminal, for scripts, and for the page.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use maud::{Markup, html};
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, count, table};

use super::check::{self, Circumstances, Finding, Rule, Score};
use super::event::{Event, What};
use super::recorded::Recorded;
use crate::chaos::args::{Chaos, ShareKind};
use crate::chaos::figures::{SHOWN_MAX, Spread, millis};
use crate::chaos::reigns::interregna;
use crate::chaos::report::{self, Marks, Page};
use crate::history::Moment;
use crate::timeline::spoken;

/// The picture marks requests that take longer.
const SLOW: Duration = Duration::from_secs(1);
/// The requests that the page shows beside the events of a finding.
const REQUESTS_SHOWN_MAX: usize = 24;
/// How far the page looks back from a finding for other clients' requests about its file.
const LEAD_IN: Duration = Duration::from_millis(300);

#[derive(Debug, Serialize)]
pub(in super::super) struct Summary {
    /// True if no rule was broken. A rule that was not tested has `tested: 0`.
    pub(in super::super) held: bool,
    rules: Vec<Score>,
    /// The first findings of each rule.
    violations: Vec<Finding>,
    /// Handles that were lost as the manual allows.
    allowed_losses: u64,
    seed: u64,
    nodes: usize,
    /// The first of `shares`.
    share: Option<ShareKind>,
    shares: Vec<ShareKind>,
    /// The storage that the operator has named.
    folders: Vec<PathBuf>,
    duration_ms: u64,
    /// Answered requests, of both protocols and of each.
    operations: usize,
    smb_operations: usize,
    nfs_operations: usize,
    /// Requests whose connection ended first.
    unanswered: usize,
    breaks: usize,
    faults: BTreeMap<String, usize>,
    /// The answers `FILE_NOT_AVAILABLE` of nodes that no fault has hit, by the latest fault.
    not_available: BTreeMap<String, usize>,
    /// Nobody watches who leads a cluster of `--attach`, so these two are zero then.
    leader_changes: usize,
    leaderless_ms: Spread,
    longest_wait_ms: u64,
    /// The figure that `--wait-max` bounds.
    longest_unexcused_wait_ms: u64,
    /// The folder of the run and the nodes' logs, if there are findings.
    pub(in super::super) kept: Option<PathBuf>,
    pub(in super::super) logs: Vec<PathBuf>,
    report: PathBuf,
    history: PathBuf,
}

fn requests(events: &[Event]) -> impl Iterator<Item = &Event> {
    events.iter().filter(|event| matches!(event.what, What::Request { .. }))
}

fn result(score: &Score) -> String {
    match (score.violations, score.tested) {
        (0, 0) => "not tested".to_owned(),
        (0, _) => "held".to_owned(),
        (violations, _) => format!("broken {}", count(violations, "time")),
    }
}

impl Summary {
    pub(super) fn of(chaos: &Chaos, recorded: &Recorded) -> Summary {
        let Recorded { events, reigns, happenings, .. } = recorded;
        let circumstances = Circumstances::of(happenings, chaos.wait_max.0);
        let verdict = check::check(events, &circumstances);
        let shares = Vec::from_iter(events.iter().filter_map(|event| event.share).collect::<BTreeSet<_>>());
        let answered = || requests(events).filter(|event| matches!(event.what, What::Request { status: Some(_), .. }));
        let (operations, nfs_operations) = (answered().count(), answered().filter(|event| event.client.starts_with("nfs")).count());
        let waits = events.iter().filter(|event| event.what == What::Waited).map(|wait| circumstances.unexcused_wait(wait));
        Summary {
            held: verdict.findings.is_empty(),
            allowed_losses: verdict.scores.iter().filter(|score| score.rule == Rule::LostHandle).map(|score| score.excused).sum(),
            rules: verdict.scores,
            violations: verdict.findings,
            seed: recorded.seed(),
            nodes: recorded.nodes(),
            share: shares.first().copied(),
            shares,
            folders: chaos.folder.clone(),
            duration_ms: millis(recorded.ended.since(Moment::default())),
            operations,
            smb_operations: operations - nfs_operations,
            nfs_operations,
            unanswered: requests(events).count() - operations,
            breaks: events.iter().filter(|event| event.what == What::Break).count(),
            faults: recorded.faults.clone(),
            not_available: circumstances.not_available(events),
            leader_changes: interregna(reigns).count(),
            leaderless_ms: Spread::leaderless(reigns),
            longest_wait_ms: requests(events).map(|event| millis(event.ended.since(event.begun))).max().unwrap_or_default(),
            longest_unexcused_wait_ms: millis(waits.max().unwrap_or_default()),
            kept: None,
            logs: Vec::new(),
            report: chaos.report.clone(),
            history: chaos.check.clone().unwrap_or_else(|| chaos.report.with_extension("jsonl")),
        }
    }

    fn untested(&self) -> u64 {
        self.rules.iter().filter(|score| score.tested == 0).count() as u64
    }

    fn title(&self) -> &'static str {
        match (self.held, self.untested()) {
            (false, _) => "It did not hold",
            (true, 0) => "Everything held",
            (true, _) => "The tested rules held",
        }
    }

    fn verdict(&self) -> String {
        let violations = self.rules.iter().map(|score| score.violations).sum();
        let untested = match self.untested() {
            0 => String::new(),
            rules => format!(" The run did not test {}.", count(rules, "rule")),
        };
        format!("{} answered, and {} found.{untested}", count(self.operations as u64, "request"), count(violations, "violation"))
    }

    fn named(&self) -> Vec<(&'static str, String)> {
        let time = |millis| spoken(Duration::from_millis(millis));
        let listed = |items: Vec<String>, none: &str| if items.is_empty() { none.to_owned() } else { items.join(", ") };
        let counted = |counts: &BTreeMap<String, usize>| {
            listed(counts.iter().map(|(name, number)| format!("{number} {name}")).collect(), "none")
        };
        let excused =
            self.rules.iter().filter(|score| score.excused > 0).map(|score| format!("{} of \"{}\"", score.excused, score.title));
        let Spread { median, longest } = self.leaderless_ms;
        let mut named = vec![
            ("shares", listed(self.shares.iter().map(ToString::to_string).collect(), "none")),
            ("requests answered", format!("{} of SMB, {} of NFS", self.smb_operations, self.nfs_operations)),
            ("requests without an answer", self.unanswered.to_string()),
            ("lease breaks", self.breaks.to_string()),
            ("faults", counted(&self.faults)),
            ("not promised at the time", listed(excused.collect(), "nothing")),
            ("healthy nodes not available", counted(&self.not_available)),
            ("longest wait for an answer", time(self.longest_wait_ms)),
            ("longest unexcused wait", time(self.longest_unexcused_wait_ms)),
        ];
        if !self.folders.is_empty() {
            named.push(("storage", listed(self.folders.iter().map(|folder| folder.display().to_string()).collect(), "")));
        }
        if self.leader_changes > 0 {
            named.push(("leader changes", self.leader_changes.to_string()));
            named.push(("time without a leader", format!("median {}, longest {}", time(median), time(longest))));
        }
        named
    }

    /// Writes the page, and the history beside it.
    pub(super) fn write(&self, recorded: &Recorded) -> Result<(), Failure> {
        report::write_history(&self.history, &recorded.happenings, &recorded.reigns, &recorded.events)?;
        self.write_page(recorded)
    }

    pub(super) fn write_page(&self, recorded: &Recorded) -> Result<(), Failure> {
        let Recorded { happenings, reigns, events, .. } = recorded;
        let slow = requests(events).filter(|event| event.ended.since(event.begun) > SLOW);
        let marks = Marks {
            waits: slow.map(|event| (event.client.clone(), event.begun, event.ended)).collect(),
            breaks: events.iter().filter(|event| event.what == What::Break).map(|event| event.ended).collect(),
        };
        let mood = match (self.held, self.untested()) {
            (false, _) => "bad",
            (true, 0) => "good",
            (true, _) => "warning",
        };
        let page = Page {
            mood,
            title: self.title(),
            verdict: self.verdict(),
            nodes: self.nodes,
            seed: self.seed,
            took: Duration::from_millis(self.duration_ms),
            checks: self.checks(events),
            figures: self.named(),
            happenings,
            reigns,
            marks,
        };
        page.write(&self.report, &self.history)
    }

    /// The rules and the findings.
    fn checks(&self, events: &[Event]) -> Markup {
        let class = |score: &Score| match (score.violations, score.tested) {
            (0, 0) => "untested",
            (0, _) => "",
            _ => "bad",
        };
        html! {
            h2 { "Rules" }
            table {
                tr { th { "rule" } th { "result" } th { "tested" } th { "by" } }
                @for score in &self.rules {
                    tr class=(class(score)) {
                        td { (score.title) } td { (result(score)) } td { (score.tested) } td { (score.tested_by) }
                    }
                }
            }
            @if !self.held {
                h2 { "What did not hold" }
                @for score in self.rules.iter().filter(|score| score.violations > 0) {
                    @let findings = self.violations.iter().filter(|finding| finding.check == score.rule).collect::<Vec<_>>();
                    h3 { (score.title) ": " (findings.len()) " of " (score.violations) }
                    @for (place, finding) in findings.into_iter().enumerate() { (show(finding, events, place == 0)) }
                }
                @if let Some(kept) = &self.kept { p { "The files of the run are in " (kept.display()) "." } }
                (report::links_to_logs(&self.logs))
            }
        }
    }
}

/// A finding with its events, and with the requests about its file that led up to them.
fn show(finding: &Finding, events: &[Event], is_open: bool) -> Markup {
    // The names of one file differ only behind their first dot.
    let stem = |event: &Event| event.path.split('.').next().unwrap_or_default().to_owned();
    let is_near = |event: &&Event| {
        let is_recent = |own: &Event| own.client == event.client || own.begun <= event.ended + LEAD_IN;
        let meets =
            |own: &Event| event.begun <= own.ended && is_recent(own) && own.share == event.share && stem(own) == stem(event);
        matches!(event.what, What::Request { .. } | What::Break)
            && !finding.events.contains(event)
            && finding.events.iter().any(meets)
    };
    let mut shown: Vec<&Event> = events.iter().rev().filter(is_near).take(REQUESTS_SHOWN_MAX).chain(&finding.events).collect();
    shown.sort_by_key(|event| event.begun);
    html! {
        details open[is_open] {
            summary.bad { (finding.at) " " (finding.what) }
            table.small {
                tr { th { "from" } th { "until" } th { "event" } }
                @for event in shown {
                    tr.bad[finding.events.contains(event)] { td { (event.begun) } td { (event.ended) } td { (event) } }
                }
            }
        }
    }
}

impl Report for Summary {
    fn for_people(&self) -> String {
        let row = |score: &Score| vec![score.title.to_owned(), result(score), score.tested.to_string(), score.tested_by.to_owned()];
        let rules = table(&["RULE", "RESULT", "TESTED#", "BY"], self.rules.iter().map(row));
        let mut lines = vec![format!("{}: {}\n\n{rules}\n", self.title(), self.verdict())];
        // Each broken rule gets its share of the lines.
        let broken: Vec<&Score> = self.rules.iter().filter(|score| score.violations > 0).collect();
        for score in &broken {
            let findings =
                self.violations.iter().filter(|finding| finding.check == score.rule).take((SHOWN_MAX / broken.len()).max(1));
            lines.extend(findings.map(|finding| format!("  {} {}", finding.at, finding.what)));
        }
        lines.extend((!self.held).then(String::new));
        lines.extend(self.named().into_iter().map(|(name, value)| format!("{name:<28} {value}")));
        let (report, history) = (self.report.display(), self.history.display());
        lines.push(format!("\n{report} shows what happened when; {history} has every request and every answer."));
        lines.extend(
            self.kept.iter().map(|kept| format!("The files of the run stay in {}. Remove it when you are done.", kept.display())),
        );
        lines.join("\n")
    }
}
