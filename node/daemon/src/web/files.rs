//! The part of the status page on the file server: its traffic, its shares and its clients.

use std::fmt::Write as _;

use rpc::proto::v1::TrafficSample;
use tenure_common::output::html::escaped;
use tenure_common::output::{bytes, count};
use tenure_common::status::overview::Overview;

use super::chart::{Chart, Line};
use super::page::{ROWS_MAX, table_of_html};
use crate::catalog::SAMPLE_EVERY;

/// Adds nothing for a cluster whose nodes run no SMB server.
pub(super) fn file_server(page: &mut String, overview: &Overview) {
    if !overview.samples.is_empty() || !overview.shares.is_empty() {
        shares(page, overview);
        traffic(page, &overview.samples);
        clients(page, overview);
    }
}

fn traffic(page: &mut String, samples: &[TrafficSample]) {
    let line = |name, value: fn(&TrafficSample) -> f64| Line { name, values: samples.iter().map(value).collect() };
    let data = [line("read", |sample| sample.read_bytes), line("written", |sample| sample.written_bytes)];
    let sessions = [line("now", |sample| f64::from(u32::try_from(sample.sessions).unwrap_or(u32::MAX)))];
    let data = Chart {
        title: "Data",
        lines: &data,
        every: SAMPLE_EVERY,
        minutes: 4,
        of_bytes: true,
        label: |rate| format!("{}/s", bytes(rate)),
    };
    page.push_str("<h2>Traffic</h2>\n<div class=\"charts\">\n");
    data.draw(page);
    Chart {
        title: "Requests",
        lines: &[line("now", |sample| sample.requests)],
        of_bytes: false,
        label: |rate| format!("{rate:.0}/s"),
        ..data
    }
    .draw(page);
    Chart { title: "Sessions", lines: &sessions, of_bytes: false, label: |count| format!("{count:.0}"), ..data }.draw(page);
    page.push_str("</div>\n");
}

fn shares(page: &mut String, overview: &Overview) {
    page.push_str("<h2>Shares</h2>\n");
    if overview.shares.is_empty() {
        page.push_str("<p>There is no share yet: <code>tenure share add NAME --path DIR</code> adds one.</p>\n");
        return;
    }
    let rows = overview.shares.iter().take(ROWS_MAX).map(|share| {
        let mut row: Vec<String> = share.row().iter().map(|cell| escaped(cell)).collect();
        if !share.lacking.is_empty() {
            row[1] = format!("<span class=\"bad\">{}</span>", row[1]);
        }
        let used = (share.size_bytes.saturating_sub(share.free_bytes) / (share.size_bytes / 100).max(1)).min(100);
        row.insert(
            2,
            if share.size_bytes == 0 {
                String::new()
            } else {
                format!("<meter max=\"100\" low=\"85\" high=\"95\" optimum=\"0\" value=\"{used}\" title=\"{used} % used\"></meter>")
            },
        );
        row
    });
    table_of_html(page, &["share~", "served", "space", "used#", "free#", "connections#", "requests#", "read#", "written#"], rows);
    more(page, overview.shares.len() as u64, "share");
}

fn clients(page: &mut String, overview: &Overview) {
    page.push_str("<h2>Clients</h2>\n");
    let sessions = count(overview.session_count, "session");
    writeln!(page, "<p>The nodes have {sessions}. <code>tenure session list</code> names the users.</p>")
        .expect("writing to a string");
}

fn more(page: &mut String, all: u64, noun: &str) {
    if let Some(more) = all.checked_sub(ROWS_MAX as u64).filter(|more| *more > 0) {
        writeln!(page, "<p class=\"small\"><code>tenure {noun} list</code> shows {} more.</p>", count(more, noun))
            .expect("writing to a string");
    }
}
