//! Writes figures into a page of the manual: those that have a bar, and those that have a row already.

use anyhow::{Context as _, Result};

use super::report::{Figure, Report};

const BEGIN: &str = "<!-- begin of the figures -->\n";
const END: &str = "<!-- end of the figures -->";
const HEAD: &str = "| figure | Tenure | peer | ratio | bar | |\n| --- | --- | --- | --- | --- | --- |";

/// The text before the figures, the figures, and the text after them.
pub fn parts(page: &str) -> Result<(&str, &str, &str)> {
    let parts = page.split_once(BEGIN).and_then(|(before, rest)| rest.split_once(END).map(|(old, after)| (before, old, after)));
    parts.with_context(|| format!("the page needs these two lines:\n{BEGIN}{END}"))
}

/// The page with the figures of a run. Rows that the run has not measured stay.
pub fn updated(page: &str, report: &Report) -> Result<String> {
    let (before, old, after) = parts(page)?;
    Ok(format!(
        "{before}{BEGIN}\n{HEAD}\n{}\n\nMachine: {}.\n\n{END}{after}",
        rows(old, &report.figures).join("\n"),
        report.setting()
    ))
}

fn rows(old: &str, figures: &[Figure]) -> Vec<String> {
    let mut rows: Vec<String> = old.lines().filter(|line| line.starts_with('|')).skip(2).map(str::to_owned).collect();
    for figure in figures {
        let (name, new) = (format!("| {} |", figure.name), format!("| {} |", figure.cells().join(" | ")));
        match rows.iter_mut().find(|row| row.starts_with(&name)) {
            Some(row) => *row = new,
            None => rows.extend(figure.bar.map(|_| new)),
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::report::Bar;

    #[test]
    fn a_run_replaces_its_own_rows_only() {
        let figure = Figure {
            name: "a".to_owned(),
            tenure: 200.0,
            peer: None,
            unit: "ms",
            bar: Some(Bar::AtMost(100.0)),
            detail: String::new(),
        };
        let [listed, unlisted] = ["c", "d"].map(|name| Figure { name: name.to_owned(), bar: None, ..figure.clone() });
        let rows = rows(&format!("{HEAD}\n| a b | 1 |\n| a | 1 |\n| c | 1 |\n"), &[figure, listed, unlisted]);
        assert_eq!(rows, ["| a b | 1 |", "| a | 200 ms |  |  | ≤ 100 | missed |", "| c | 200 ms |  |  |  |  |"]);
        assert!(parts(include_str!("../../../docs/performance.md")).is_ok());
        assert!(parts("no figures").is_err());
    }
}
