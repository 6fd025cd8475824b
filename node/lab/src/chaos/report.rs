//! The report: one file that shows everything by itself, and the history beside it.

mod picture;

use std::cmp::Reverse;
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use maud::{DOCTYPE, Markup, PreEscaped, html};
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::html::STYLE;

use super::figures::{Figures, SHOWN_MAX, outages};
use super::record::{Happened, Happening, History};
use super::reigns::{Reign, interregna};
use crate::history::{Moment, What};
use crate::testbed::cannot;
use crate::timeline::spoken;

const PICTURE_STYLE: &str = include_str!("report.css");

/// What a report shows, of the table or of files.
pub(super) struct Page<'a> {
    /// The class of the title: `good`, `warning` or `bad`.
    pub(super) mood: &'static str,
    pub(super) title: &'static str,
    pub(super) verdict: String,
    pub(super) nodes: usize,
    pub(super) seed: u64,
    pub(super) took: Duration,
    /// The results of the checks.
    pub(super) checks: Markup,
    pub(super) figures: Vec<(&'static str, String)>,
    pub(super) happenings: &'a [Happening],
    pub(super) reigns: &'a [Reign],
    pub(super) marks: Marks,
}

/// What the picture shows of the clients.
#[derive(Debug, Default)]
pub(super) struct Marks {
    /// A client's name, and the time for which it was kept waiting.
    pub(super) waits: Vec<(String, Moment, Moment)>,
    pub(super) breaks: Vec<Moment>,
}

/// Writes both files of a run on the table.
pub(super) fn write(figures: &Figures, history: &History, reigns: &[Reign]) -> Result<(), Failure> {
    let History { events, happenings } = history;
    write_history(&figures.history, happenings, reigns, events)?;
    let (mood, title) = if figures.held { ("good", "Everything held") } else { ("bad", "It did not hold") };
    let marks = Marks {
        waits: outages(events).map(|wait| (format!("client {}", wait.client), wait.from, wait.until)).collect(),
        breaks: events.iter().filter_map(|event| if let What::Told { at, .. } = event.what { Some(at) } else { None }).collect(),
    };
    let checks = violations(figures);
    let (verdict, nodes, seed, took) = (figures.verdict(), figures.nodes, figures.seed, Duration::from_millis(figures.duration_ms));
    let page = Page { mood, title, verdict, nodes, seed, took, checks, figures: figures.named(), happenings, reigns, marks };
    page.write(&figures.report, &figures.history)
}

/// One JSON object a line: first what happened to the cluster, then what clients saw.
pub(super) fn write_history(
    path: &Path,
    happenings: &[Happening],
    reigns: &[Reign],
    events: &[impl Serialize],
) -> Result<(), Failure> {
    let write = || {
        let mut file = BufWriter::new(std::fs::File::create(path)?);
        for happening in happenings {
            line(&mut file, happening)?;
        }
        for Reign { node, term, from, until } in reigns.iter().copied() {
            line(&mut file, &Happening { at: from, what: Happened::Leads { node, term, until } })?;
        }
        for event in events {
            line(&mut file, event)?;
        }
        file.flush()
    };
    write().map_err(|error| cannot("write the history", &error))
}

fn line(file: &mut impl std::io::Write, value: &impl Serialize) -> std::io::Result<()> {
    serde_json::to_writer(&mut *file, value)?;
    writeln!(file)
}

impl Page<'_> {
    /// Writes the page. It needs neither a script nor another file, and links to the history.
    pub(super) fn write(&self, path: &Path, history: &Path) -> Result<(), Failure> {
        let history = history.file_name().unwrap_or_default().to_string_lossy();
        // The picture of a long run goes on and on.
        let is_long = self.took > LONG;
        let figures = html! {
            h2 { "Figures" }
            dl { @for (name, value) in &self.figures { div { dt { (name) } dd { (value) } } } }
        };
        let page = html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width";
                    title { "tenure chaos: " (self.title) }
                    style { (PreEscaped(STYLE)) (PreEscaped(PICTURE_STYLE)) }
                }
                body {
                    h1 class=(self.mood) { (self.title) }
                    p { (self.nodes) " nodes, " (spoken(self.took)) ", seed " (self.seed) ". " (self.verdict) }
                    (self.checks)
                    @if is_long { (figures) }
                    h2 { "What happened" }
                    p.legend { @for (class, meaning) in LEGEND { span { span class={ "key " (class) } {} (meaning) } " " } }
                    (picture::draw(self.happenings, &self.marks, self.reigns, Moment::after(self.took)))
                    @if !is_long { (figures) }
                    (leaderless(self.happenings, self.reigns))
                    p.small {
                        "Every request and every answer is in " a href=(history) { (history) }
                        ", one JSON object a line; times are microseconds."
                    }
                }
            }
        };
        std::fs::write(path, page.into_string()).map_err(|error| cannot("write the report", &error))
    }
}

/// A run of which the figures come before the picture.
const LONG: Duration = Duration::from_secs(180);

/// Classes of the picture, and what they mean.
const LEGEND: [(&str, &str); 7] = [
    ("leads", "leads"),
    ("up", "follows"),
    ("paused", "stands still"),
    ("down", "is down"),
    ("nobody", "nobody leads"),
    ("outage", "clients wait"),
    ("breaks", "leases broken"),
];

fn violations(figures: &Figures) -> Markup {
    let all = &figures.violations;
    html! {
        @if !all.is_empty() {
            h2 { "What did not hold" }
            ol.bad { @for violation in all.iter().take(SHOWN_MAX) { li { (violation) } } }
            @if all.len() > SHOWN_MAX { p { "And " (all.len() - SHOWN_MAX) " more." } }
            (links_to_logs(&figures.logs))
        }
    }
}

/// A paragraph with links to the nodes' logs, if there are any.
pub(super) fn links_to_logs(logs: &[PathBuf]) -> Markup {
    let names: Vec<_> = logs.iter().filter_map(|log| Some(log.file_name()?.to_string_lossy())).collect();
    html! {
        @if !names.is_empty() {
            p {
                "What the nodes logged: "
                @for (place, name) in names.iter().enumerate() { @if place > 0 { ", " } a href=(name) { (name) } }
                "."
            }
        }
    }
}

/// When nobody led, for how long and why, the longest first.
fn leaderless(happenings: &[Happening], reigns: &[Reign]) -> Markup {
    let mut times: Vec<(Moment, Moment)> = interregna(reigns).collect();
    times.sort_by_key(|(from, until)| Reverse(until.since(*from)));
    html! {
        @if !times.is_empty() {
            h2 { "When nobody led" }
            table {
                tr { th { "at" } th { "for" } th { "because" } }
                @for &(from, until) in times.iter().take(SHOWN_MAX) {
                    @let why = cause(happenings, from, until).unwrap_or("of nothing that was done from here");
                    tr { td { (from) } td { (spoken(until.since(from))) } td { (why) } }
                }
            }
            @if times.len() > SHOWN_MAX { p { "The longest " (SHOWN_MAX) " of " (times.len()) "." } }
        }
    }
}

/// The last fault that had begun before somebody led again.
fn cause(happenings: &[Happening], from: Moment, until: Moment) -> Option<&str> {
    let mut begun = happenings.iter().rev().filter(|happening| happening.at <= until && happening.at + NOTICED >= from);
    begun.find_map(|happening| if let Happened::Fault { what, .. } = &happening.what { Some(what.as_str()) } else { None })
}

/// How long after a fault a leader may give up: a partition is noticed late.
const NOTICED: Duration = Duration::from_secs(4);

#[cfg(test)]
#[path = "report_tests.rs"]
mod tests;
