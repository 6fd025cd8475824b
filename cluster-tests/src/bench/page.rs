//! Writes figures into a page of the manual. The page's rows select the figures, so that it shows each load once.

use anyhow::{Context as _, Result};

use super::report::{Figure, Report};

const BEGIN: &str = "<!-- begin of the figures -->\n";
const END: &str = "<!-- end of the figures -->";
const MACHINE: &str = "Machine: ";

/// The text before the figures, the figures, and the text after them.
pub fn parts(page: &str) -> Result<(&str, &str, &str)> {
    let parts = page.split_once(BEGIN).and_then(|(before, rest)| rest.split_once(END).map(|(old, after)| (before, old, after)));
    parts.with_context(|| format!("the page needs these two lines:\n{BEGIN}{END}"))
}

/// The page with the figures of a run. Rows that the run has not measured stay.
pub fn updated(page: &str, report: &Report) -> Result<String> {
    let (before, old, after) = parts(page)?;
    let mut text = format!("{before}{BEGIN}");
    for line in old.lines() {
        if line.starts_with(MACHINE) {
            text.extend([MACHINE, &report.setting(), "."]);
        } else {
            text.push_str(row(line, &report.figures).as_deref().unwrap_or(line));
        }
        text.push('\n');
    }
    Ok(text + END + after)
}

/// The new text of a row, if the run has measured it. The row keeps its number of columns: a table of three has the ratio but not the peer's value,
/// which another table shows.
fn row(old: &str, figures: &[Figure]) -> Option<String> {
    let columns: Vec<&str> = old.strip_prefix('|')?.strip_suffix('|')?.split('|').map(str::trim).collect();
    let [name, tenure, peer, ratio, ..] = figures.iter().find(|figure| figure.name == columns[0])?.cells();
    let cells = match columns.len() {
        2 => vec![name, tenure],
        3 => vec![name, tenure, ratio],
        _ => vec![name, tenure, if peer.is_empty() { "not measured".to_owned() } else { peer }, ratio],
    };
    Some(format!("| {} |", cells.join(" | ")))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::bench::report::Bar;

    const PAGE: &str = include_str!("../../../docs/benchmarks.md");

    #[test]
    fn a_row_gets_values_and_no_verdict() {
        let bar = Some(Bar::AtMost(100.0));
        let figure = Figure { name: "a".to_owned(), tenure: 200.0, peer: Some(100.0), unit: "ms", bar, detail: String::new() };
        let figures = [Figure { name: "alone".to_owned(), peer: None, ..figure.clone() }, figure];
        let new = |old| row(old, &figures);
        assert_eq!(new("| a | 1 | 2 | 3 |").as_deref(), Some("| a | 200 ms | 100 ms | 2.00 |"));
        assert_eq!(new("| a | 1 | 3 |").as_deref(), Some("| a | 200 ms | 2.00 |"));
        assert_eq!(new("| a | 1 |").as_deref(), Some("| a | 200 ms |"));
        assert_eq!(new("| alone | 1 | 2 | 3 |").as_deref(), Some("| alone | 200 ms | not measured |  |"));
        assert_eq!([new("| a b | 1 |"), new("| --- | --- |"), new("a"), new("")], [None, None, None, None]);
    }

    #[test]
    fn the_manual_has_each_load_once_and_no_verdict() {
        let (_, figures, _) = parts(PAGE).expect("the page has its figures between two marks");
        assert_eq!(figures.lines().filter(|line| line.starts_with(MACHINE)).count(), 1);
        let mut loads = BTreeSet::new();
        for name in figures.lines().filter_map(|line| line.strip_prefix("| ")?.split([';', '|']).next()).map(str::trim) {
            assert!(["load", "---"].contains(&name) || loads.insert(name), "{name} has two rows");
        }
        assert!(loads.len() > 20, "the page has lost its rows");
        let mut words = PAGE.split(|c: char| !c.is_alphabetic());
        assert_eq!(words.find(|word| ["bar", "bars", "reached", "missed"].contains(word)), None);
        assert!(parts("no figures").is_err());
    }
}
