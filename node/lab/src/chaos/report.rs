//! The report: one file that shows everything by itself, and the history beside it.

mod picture;

use std::cmp::Reverse;
use std::fmt::Write as _;
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::html::{STYLE, escaped};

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
    /// The results of the checks, as HTML.
    pub(super) checks: String,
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
    let mut checks = String::new();
    violations(&mut checks, figures);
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
        let Page { mood, title, nodes, seed, checks, .. } = self;
        let mut page = format!(
            "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n<meta name=\"viewport\" content=\"width=device-width\">\n\
             <title>tenure chaos: {title}</title>\n<style>\n{STYLE}{PICTURE_STYLE}</style>\n</head>\n<body>\n\
             <h1 class=\"{mood}\">{title}</h1>\n<p>{nodes} nodes, {took}, seed {seed}. {verdict}</p>\n{checks}",
            took = spoken(self.took),
            verdict = escaped(&self.verdict),
        );
        // The picture of a long run goes on and on.
        let long = self.took > LONG;
        if long {
            list(&mut page, &self.figures);
        }
        page.push_str("<h2>What happened</h2>\n");
        legend(&mut page);
        picture::draw(&mut page, self.happenings, &self.marks, self.reigns, Moment::after(self.took));
        if !long {
            list(&mut page, &self.figures);
        }
        leaderless(&mut page, self.happenings, self.reigns);
        writeln!(
            page,
            "<p class=\"small\">Every request and every answer is in <a href=\"{0}\">{0}</a>, one JSON object a line; times are microseconds.</p>\n\
             </body>\n</html>",
            escaped(&history.file_name().unwrap_or_default().to_string_lossy())
        )
        .expect("writing to a string");
        std::fs::write(path, page).map_err(|error| cannot("write the report", &error))
    }
}

/// A run of which the figures come before the picture.
const LONG: Duration = Duration::from_secs(180);

fn list(page: &mut String, figures: &[(&str, String)]) {
    page.push_str("<h2>Figures</h2>\n<dl>\n");
    for (name, value) in figures {
        writeln!(page, "<div><dt>{}</dt><dd>{}</dd></div>", escaped(name), escaped(value)).expect("writing to a string");
    }
    page.push_str("</dl>\n");
}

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

fn legend(page: &mut String) {
    page.push_str("<p class=\"legend\">");
    for (class, meaning) in LEGEND {
        write!(page, "<span><span class=\"key {class}\"></span>{meaning}</span> ").expect("writing to a string");
    }
    page.push_str("</p>\n");
}

fn violations(page: &mut String, figures: &Figures) {
    if figures.violations.is_empty() {
        return;
    }
    page.push_str("<h2>What did not hold</h2>\n<ol class=\"bad\">\n");
    for violation in figures.violations.iter().take(SHOWN_MAX) {
        writeln!(page, "<li>{}</li>", escaped(&violation.to_string())).expect("writing to a string");
    }
    page.push_str("</ol>\n");
    if figures.violations.len() > SHOWN_MAX {
        writeln!(page, "<p>And {} more.</p>", figures.violations.len() - SHOWN_MAX).expect("writing to a string");
    }
    page.push_str(&links_to_logs(&figures.logs));
}

/// A paragraph with links to the nodes' logs, if there are any.
pub(super) fn links_to_logs(logs: &[PathBuf]) -> String {
    let names = logs.iter().filter_map(|log| log.file_name());
    let links: Vec<String> = names.map(|name| format!("<a href=\"{0}\">{0}</a>", escaped(&name.to_string_lossy()))).collect();
    if links.is_empty() { String::new() } else { format!("<p>What the nodes logged: {}.</p>\n", links.join(", ")) }
}

/// When nobody led, for how long and why, the longest first.
fn leaderless(page: &mut String, happenings: &[Happening], reigns: &[Reign]) {
    let mut times: Vec<(Moment, Moment)> = interregna(reigns).collect();
    times.sort_by_key(|(from, until)| Reverse(until.since(*from)));
    if times.is_empty() {
        return;
    }
    page.push_str("<h2>When nobody led</h2>\n<table>\n<tr><th>at</th><th>for</th><th>because</th></tr>\n");
    for (from, until) in times.iter().take(SHOWN_MAX) {
        let (time, why) =
            (spoken(until.since(*from)), cause(happenings, *from, *until).unwrap_or("of nothing that was done from here"));
        writeln!(page, "<tr><td>{from}</td><td>{time}</td><td>{}</td></tr>", escaped(why)).expect("writing to a string");
    }
    page.push_str("</table>\n");
    if times.len() > SHOWN_MAX {
        writeln!(page, "<p>The longest {SHOWN_MAX} of {}.</p>", times.len()).expect("writing to a string");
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
