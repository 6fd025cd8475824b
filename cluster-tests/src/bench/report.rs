//! The figures as a table for people and as JSON for scripts.

use std::fmt;

use comfy_table::{Cell, Color, Table, presets};
use serde::{Deserialize, Serialize};

use super::machine::Machine;

/// Everything that one run of the bench found.
#[derive(Debug, Serialize)]
pub struct Report {
    /// What it ran on.
    pub machine: Machine,
    /// What was compared with, if anything.
    pub etcd: Option<String>,
    /// The figures in the order of measuring.
    pub figures: Vec<Figure>,
}

/// One line of the table.
#[derive(Debug, Clone, Serialize)]
pub struct Figure {
    /// What was measured.
    pub name: String,
    /// Tenure's value.
    pub tenure: f64,
    /// The same of what runs beside it, if that has the like and was run: etcd, or another that the name says.
    pub peer: Option<f64>,
    /// What both are counted in.
    pub unit: &'static str,
    /// What is asked of it. None for a figure that only explains another.
    pub bar: Option<Bar>,
    /// More about it: quantiles, rounds, attachments.
    pub detail: String,
}

/// What is asked of a figure.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Bar {
    /// At least this value.
    AtLeast(f64),
    /// At most this value.
    AtMost(f64),
    /// At least this many times the peer's value of the same run.
    AtLeastTimesPeer(f64),
    /// At most this many times the peer's value of the same run.
    AtMostTimesPeer(f64),
}

impl fmt::Display for Bar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Bar::AtLeast(value) => write!(f, "≥ {}", number(*value)),
            Bar::AtMost(value) => write!(f, "≤ {}", number(*value)),
            Bar::AtLeastTimesPeer(times) => write!(f, "≥ {times} × peer"),
            Bar::AtMostTimesPeer(times) => write!(f, "≤ {times} × peer"),
        }
    }
}

impl Figure {
    /// Whether its bar is reached. None without a bar, or without the peer's figure that the bar refers to.
    pub fn passed(&self) -> Option<bool> {
        match self.bar? {
            Bar::AtLeast(value) => Some(self.tenure >= value),
            Bar::AtMost(value) => Some(self.tenure <= value),
            Bar::AtLeastTimesPeer(times) => Some(self.tenure >= times * self.peer?),
            Bar::AtMostTimesPeer(times) => Some(self.tenure <= times * self.peer?),
        }
    }

    /// Its name, both values, their ratio, the bar and the verdict.
    pub(super) fn cells(&self) -> [String; 6] {
        [
            self.name.clone(),
            format!("{} {}", number(self.tenure), self.unit),
            self.peer.map(|value| format!("{} {}", number(value), self.unit)).unwrap_or_default(),
            self.ratio().map(|ratio| format!("{ratio:.2}")).unwrap_or_default(),
            self.bar.map(|bar| bar.to_string()).unwrap_or_default(),
            self.passed().map(|passed| if passed { "reached" } else { "missed" }).unwrap_or_default().to_owned(),
        ]
    }

    /// How many times the peer's value it is.
    pub fn ratio(&self) -> Option<f64> {
        Some(self.tenure / self.peer?)
    }
}

impl Report {
    /// The names of the figures that miss their bars.
    pub fn missed(&self) -> Vec<&str> {
        self.figures.iter().filter(|figure| figure.passed() == Some(false)).map(|figure| figure.name.as_str()).collect()
    }

    /// The same as a table in Markdown.
    pub fn markdown(&self) -> String {
        let mut table = Table::new();
        table.load_style(presets::ASCII_MARKDOWN).set_header(["figure", "Tenure", "peer", "ratio", "bar", ""]);
        for figure in &self.figures {
            table.add_row(figure.cells());
        }
        table.to_string()
    }

    /// The table for people.
    pub fn table(&self) -> String {
        let mut table = Table::new();
        table.load_style(presets::UTF8_HORIZONTAL_ONLY).set_header(["figure", "Tenure", "peer", "ratio", "bar", "", "detail"]);
        for figure in &self.figures {
            let verdict = match figure.passed() {
                Some(true) => Cell::new("reached").fg(Color::Green),
                Some(false) => Cell::new("missed").fg(Color::Red),
                None => Cell::new(""),
            };
            table.add_row([
                Cell::new(&figure.name),
                Cell::new(format!("{} {}", number(figure.tenure), figure.unit)),
                Cell::new(figure.peer.map(|value| format!("{} {}", number(value), figure.unit)).unwrap_or_default()),
                Cell::new(figure.ratio().map(|ratio| format!("{ratio:.2}")).unwrap_or_default()),
                Cell::new(figure.bar.map(|bar| bar.to_string()).unwrap_or_default()),
                verdict,
                Cell::new(&figure.detail),
            ]);
        }
        format!("{table}\n{}", self.setting())
    }

    /// The machine and the peer's version.
    fn setting(&self) -> String {
        let machine = &self.machine;
        format!(
            "{} processors ({}), load average {:.1} before and {:.1} after; 4 KiB write and fdatasync {:.3} ms, loopback round trip {:.3} ms; etcd {}",
            machine.processors,
            machine.model,
            machine.load_before,
            machine.load_after,
            machine.sync_ms,
            machine.round_trip_ms,
            self.etcd.as_deref().unwrap_or("not run"),
        )
    }
}

/// A value with the digits that mean something.
fn number(value: f64) -> String {
    match value.abs() {
        size if size >= 1000.0 => {
            // Thousands apart, so that a person sees the size at once.
            let digits = format!("{value:.0}");
            let groups: Vec<&str> = digits.as_bytes().rchunks(3).rev().filter_map(|group| str::from_utf8(group).ok()).collect();
            groups.join(" ")
        }
        size if size >= 100.0 => format!("{value:.0}"),
        size if size >= 10.0 => format!("{value:.1}"),
        _ => format!("{value:.3}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figure(tenure: f64, peer: Option<f64>, bar: Option<Bar>) -> Figure {
        Figure { name: "x".to_owned(), tenure, peer, unit: "ms", bar, detail: String::new() }
    }

    #[test]
    fn a_bar_against_a_peer_is_undecided_without_it() {
        assert_eq!(figure(1.0, None, Some(Bar::AtMostTimesPeer(0.9))).passed(), None);
        assert_eq!(figure(1.0, Some(1.2), Some(Bar::AtMostTimesPeer(0.9))).passed(), Some(true));
        assert_eq!(figure(1.0, Some(1.0), Some(Bar::AtMostTimesPeer(0.9))).passed(), Some(false));
        assert_eq!(figure(4.0, Some(1.0), Some(Bar::AtLeastTimesPeer(4.0))).passed(), Some(true));
        assert_eq!(figure(3.9, Some(1.0), Some(Bar::AtLeastTimesPeer(4.0))).passed(), Some(false));
    }

    #[test]
    fn numbers_read_well() {
        assert_eq!(number(1_234_567.4), "1 234 567");
        assert_eq!(number(999.5), "1000");
        assert_eq!(number(0.123_45), "0.123");
    }
}
