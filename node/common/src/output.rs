//! Tables for people, JSON for scripts.

pub mod html;

use std::io::Write;
use std::time::Duration;

use clap::ValueEnum;
use comfy_table::{Cell, CellAlignment, Table, presets};
use serde::Serialize;
use time::OffsetDateTime;

use crate::exit::Failure;

pub use tenure_catalog::printable;

/// How to print.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For people.
    Table,
    /// For scripts.
    Json,
}

/// What a command found out: JSON as it is, and a text for people.
pub trait Report: Serialize {
    /// The text, without a line end at its end.
    fn for_people(&self) -> String;
}

/// Prints a report on standard output. A reader that has gone away, like `head`, is no failure.
pub fn print(report: &impl Report, format: Format) -> Result<(), Failure> {
    let text = match format {
        Format::Table => printable_lines(&report.for_people()),
        Format::Json => serde_json::to_string_pretty(report).expect("a report can be written as JSON"),
    };
    line(&text)
}

/// Prints a line on standard output.
pub fn line(text: &str) -> Result<(), Failure> {
    match writeln!(std::io::stdout().lock(), "{text}") {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => Err(Failure::Refused(format!("cannot print: {error}"))),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// A table with these columns; a column whose title ends in `#` holds numbers and is aligned to the right.
pub fn table(columns: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_header(columns.iter().map(|title| Cell::new(title.trim_end_matches('#'))));
    for row in rows {
        table.add_row(row.iter().map(|cell| printable(cell)));
    }
    for (place, title) in columns.iter().enumerate() {
        if let Some(column) = table.column_mut(place) {
            column.set_padding((u16::from(place != 0), 1));
            if title.ends_with('#') {
                column.set_cell_alignment(CellAlignment::Right);
            }
        }
    }
    table.lines().map(|line| line.trim_end().to_owned()).collect::<Vec<_>>().join("\n")
}

/// Makes each line of a text safe for a terminal, and keeps the line breaks.
pub fn printable_lines(text: &str) -> String {
    text.split('\n').map(printable).collect::<Vec<_>>().join("\n")
}

/// A number and its noun: `1 lease`, `2 leases`.
pub fn count(number: u64, noun: &str) -> String {
    if number == 1 { format!("1 {noun}") } else { format!("{number} {noun}s") }
}

/// A number of bytes in its largest unit, with up to three digits: `1.5 MiB`.
pub fn bytes(amount: f64) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
    let scaled = std::iter::successors(Some(amount), |amount| Some(amount / 1024.0)).zip(units);
    let (amount, unit) = scaled.clone().find(|(amount, _)| *amount < 1000.0).or(scaled.last()).unwrap_or((amount, "B"));
    format!("{} {unit}", if amount < 100.0 && unit != "B" { (amount * 10.0).round() / 10.0 } else { amount.round() })
}

/// A size for a table, or a dash if the size is unknown.
#[expect(clippy::cast_precision_loss, reason = "a size for people")]
pub fn size(amount: Option<u64>) -> String {
    amount.map_or_else(|| "-".to_owned(), |amount| bytes(amount as f64))
}

/// Names up to five items and counts the others: `n1, n2 and n3`.
pub fn some_of(items: impl IntoIterator<Item = impl Into<String>>) -> String {
    let mut items = items.into_iter();
    let mut named: Vec<String> = items.by_ref().take(5).map(Into::into).collect();
    let last = match items.count() {
        0 => named.pop().unwrap_or_default(),
        more => format!("{more} more"),
    };
    if named.is_empty() { last } else { format!("{} and {last}", named.join(", ")) }
}

/// The top of a chart's axis for values up to this one. It and its half are round numbers of their unit.
pub fn axis_top(most: f64, of_bytes: bool) -> f64 {
    let step: f64 = if of_bytes { 1024.0 } else { 1000.0 };
    let round = [2.0, 4.0, 10.0, 20.0, 40.0, 100.0, 200.0, 400.0, step];
    (0..6).flat_map(|power| round.map(|top| top * step.powi(power))).find(|top| *top >= most).unwrap_or(most)
}

/// A length of time in its largest unit.
pub fn roughly(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 0..120 => format!("{seconds} s"),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds @ 7200..172_800 => format!("{} h", seconds / 3600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

/// Date and time of day in UTC, of a moment in milliseconds since 1970.
pub fn clock(unix_ms: u64) -> String {
    let seconds = i64::try_from(unix_ms / 1000).unwrap_or(i64::MAX);
    OffsetDateTime::from_unix_timestamp(seconds)
        .map_or_else(|_| unix_ms.to_string(), |at| format!("{} {:02}:{:02}:{:02}", at.date(), at.hour(), at.minute(), at.second()))
}
