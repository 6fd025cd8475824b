//! What came of a run, in figures.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;
use tenure_common::output::{Report, count};

use super::args::Fault;
use super::client::OWN;
use super::reigns::{Reign, interregna};
use crate::history::{Check, Event, Moment, Violation, What};
use crate::timeline::spoken;

/// An answer that nobody but the cluster is to blame for takes no longer; after that it counts as out of service.
const SLOW: Duration = Duration::from_millis(150);

/// What came of it.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Figures {
    /// Whether everything held.
    pub(super) held: bool,
    /// What did not.
    pub(super) violations: Vec<Violation>,
    /// The seed of what the clients did, and of the faults if they were ours.
    pub(super) seed: u64,
    /// How many nodes.
    pub(super) nodes: usize,
    /// How long it took, in milliseconds.
    pub(super) duration_ms: u64,
    /// Requests of clients that were answered.
    pub(super) operations: usize,
    /// Leases that clients were told they have.
    pub(super) leases_acknowledged: usize,
    /// Those of them that were gone when their client spoke of them, or at the end.
    pub(super) leases_lost: usize,
    /// Breaks that clients were told of, and those that they left unanswered until the time was over.
    pub(super) breaks: usize,
    /// See [`breaks`](Figures::breaks).
    pub(super) breaks_timed_out: usize,
    /// How often an SMB server could not reach the cluster for so long that it dropped its clients.
    pub(super) servers_fenced: u64,
    /// How many faults there were of each kind.
    pub(super) faults: BTreeMap<String, usize>,
    /// How often another node began to lead, or the same one again.
    pub(super) leader_changes: usize,
    /// For how long nobody led, each time; in milliseconds.
    pub(super) leaderless_ms: Spread,
    /// The longest time that a client waited for a file that nobody else wanted, in milliseconds.
    pub(super) longest_wait_ms: u64,
    /// What the nodes logged, if it did not hold and they were ours.
    pub(super) logs: Vec<PathBuf>,
    /// The page that shows what happened when.
    pub(super) report: PathBuf,
    /// Every request and every answer, as JSON lines.
    pub(super) history: PathBuf,
}

/// The middle and the end of a list of times.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(super) struct Spread {
    pub(super) median: u64,
    pub(super) longest: u64,
}

impl Spread {
    /// The times in which no node led.
    pub(super) fn leaderless(reigns: &[Reign]) -> Spread {
        let mut times: Vec<u64> = interregna(reigns).map(|(from, until)| millis(until.since(from))).collect();
        times.sort_unstable();
        Spread {
            median: times.get(times.len() / 2).copied().unwrap_or_default(),
            longest: times.last().copied().unwrap_or_default(),
        }
    }
}

/// Counts the faults of each kind.
pub(super) fn by_kind(faults: &[Fault]) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for fault in faults {
        *counts.entry(fault.name()).or_default() += 1;
    }
    counts
}

/// What a run was.
#[derive(Debug, Clone)]
pub(super) struct Run {
    pub(super) seed: u64,
    pub(super) nodes: usize,
    pub(super) ended: Moment,
    pub(super) servers_fenced: u64,
    pub(super) faults: Vec<Fault>,
    pub(super) logs: Vec<PathBuf>,
    /// Where the report goes.
    pub(super) report: PathBuf,
}

/// A time in which a client was kept waiting by the cluster alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Wait {
    pub(super) client: u64,
    pub(super) from: Moment,
    pub(super) until: Moment,
}

/// Every request for a file that nobody else wants, from when it was sent until its client had an answer, be it to another one after its connection
/// was lost. What that takes is what the cluster takes.
fn undisturbed(events: &[Event]) -> impl Iterator<Item = Wait> {
    let mut waiting: BTreeMap<u64, Moment> = BTreeMap::new();
    events.iter().filter(|event| event.file >= OWN).filter_map(move |event| {
        if let What::Unanswered { called, .. } = event.what {
            waiting.entry(event.client).and_modify(|from| *from = called.min(*from)).or_insert(called);
        }
        let call = event.what.call()?;
        let from = waiting.remove(&event.client).unwrap_or(call.called);
        Some(Wait { client: event.client, from, until: call.answered })
    })
}

/// Times in which the cluster was out of service for a client.
pub(super) fn outages(events: &[Event]) -> impl Iterator<Item = Wait> {
    undisturbed(events).filter(|wait| wait.until.since(wait.from) > SLOW)
}

impl Figures {
    /// Counts.
    pub(super) fn of(run: Run, events: &[Event], reigns: &[Reign], violations: Vec<Violation>) -> Figures {
        let number = |what: fn(&What) -> bool| events.iter().filter(|event| what(&event.what)).count();
        Figures {
            held: violations.is_empty(),
            seed: run.seed,
            nodes: run.nodes,
            duration_ms: millis(run.ended.since(Moment::default())),
            operations: events.iter().filter(|event| event.what.call().is_some()).count(),
            leases_acknowledged: number(|what| matches!(what, What::Opened { state, .. } if *state != lease::Caching::None)),
            leases_lost: violations.iter().filter(|violation| violation.check == Check::Lost).count(),
            breaks: number(|what| matches!(what, What::Told { .. })),
            breaks_timed_out: number(|what| matches!(what, What::Revoked { .. })),
            servers_fenced: run.servers_fenced,
            faults: by_kind(&run.faults),
            leader_changes: interregna(reigns).count(),
            leaderless_ms: Spread::leaderless(reigns),
            longest_wait_ms: undisturbed(events).map(|wait| millis(wait.until.since(wait.from))).max().unwrap_or_default(),
            violations,
            logs: run.logs,
            history: run.report.with_extension("jsonl"),
            report: run.report,
        }
    }

    /// Each figure with its name, as people read them.
    pub(super) fn named(&self) -> Vec<(&'static str, String)> {
        let time = |millis| spoken(Duration::from_millis(millis));
        let faults: Vec<String> = self.faults.iter().map(|(name, number)| format!("{number} {name}")).collect();
        vec![
            ("acknowledged leases lost", self.leases_lost.to_string()),
            ("violations", self.violations.len().to_string()),
            ("requests answered", self.operations.to_string()),
            ("leases acknowledged", self.leases_acknowledged.to_string()),
            ("breaks", format!("{}, {} timed out", self.breaks, self.breaks_timed_out)),
            ("faults", if faults.is_empty() { "none of ours".to_owned() } else { faults.join(", ") }),
            ("leader changes", self.leader_changes.to_string()),
            (
                "time without a leader",
                format!("median {}, longest {}", time(self.leaderless_ms.median), time(self.leaderless_ms.longest)),
            ),
            ("longest wait for a file that nobody else wanted", time(self.longest_wait_ms)),
            ("SMB servers that had to drop their clients", self.servers_fenced.to_string()),
        ]
    }

    /// What came of it, in a sentence.
    pub(super) fn verdict(&self) -> String {
        match self.violations.len() {
            0 => format!("{} answered, and no acknowledged lease was lost.", count(self.operations as u64, "request")),
            number => format!("{} found.", count(number as u64, "violation")),
        }
    }
}

pub(super) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Violations that are shown one by one.
pub(super) const SHOWN_MAX: usize = 20;

impl Report for Figures {
    fn for_people(&self) -> String {
        let held = if self.held { "Everything held: " } else { "" };
        let mut lines = vec![format!("{held}{}", self.verdict()), String::new()];
        lines.extend(self.violations.iter().take(SHOWN_MAX).map(|violation| format!("  {violation}")));
        lines.extend(self.named().into_iter().map(|(name, value)| format!("{name:<50} {value}")));
        let (report, history) = (self.report.display(), self.history.display());
        lines.push(format!("\n{report} shows what happened when; {history} has every request and every answer."));
        lines.join("\n")
    }
}
