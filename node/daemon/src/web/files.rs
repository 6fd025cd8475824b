//! The part of the status page on the file server: its traffic, its shares and its clients.

use maud::{Markup, html};
use rpc::proto::v1::TrafficSample;
use tenure_common::output::{bytes, count};
use tenure_common::status::overview::Overview;

use super::chart::{Chart, Line};
use super::page::{ROWS_MAX, table};
use crate::catalog::SAMPLE_EVERY;

/// Empty for a cluster whose nodes run no SMB server.
pub(super) fn file_server(overview: &Overview) -> Markup {
    html! {
        @if !overview.samples.is_empty() || !overview.shares.is_empty() {
            h2 { "Shares" }
            (shares(overview))
            h2 { "Traffic" }
            (traffic(&overview.samples))
            h2 { "Clients" }
            p {
                "The nodes have " (count(overview.session_count, "session")) ". "
                code { "tenure session list" } " names the users."
            }
        }
    }
}

fn traffic(samples: &[TrafficSample]) -> Markup {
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
    let requests = Chart {
        title: "Requests",
        lines: &[line("now", |sample| sample.requests)],
        of_bytes: false,
        label: |rate| format!("{rate:.0}/s"),
        ..data
    };
    let sessions = Chart { title: "Sessions", lines: &sessions, of_bytes: false, label: |count| format!("{count:.0}"), ..data };
    html! { div.charts { (data.figure()) (requests.figure()) (sessions.figure()) } }
}

fn shares(overview: &Overview) -> Markup {
    if overview.shares.is_empty() {
        return html! { p { "There is no share yet: " code { "tenure share add NAME --path DIR" } " adds one." } };
    }
    let rows = overview.shares.iter().take(ROWS_MAX).map(|share| {
        let mut row: Vec<Markup> = share.row().iter().map(|cell| html! { (cell) }).collect();
        if !share.lacking.is_empty() {
            row[1] = html! { span.bad { (row[1]) } };
        }
        let used = (share.size_bytes.saturating_sub(share.free_bytes) / (share.size_bytes / 100).max(1)).min(100);
        let meter = html! { meter max="100" low="85" high="95" optimum="0" value=(used) title={ (used) " % used" } {} };
        row.insert(2, html! { @if share.size_bytes > 0 { (meter) } });
        row
    });
    let columns = ["share~", "served", "space", "used#", "free#", "connections#", "requests#", "read#", "written#"];
    let unshown = overview.shares.len().saturating_sub(ROWS_MAX) as u64;
    html! {
        (table(&columns, |title| html! { (title) }, rows))
        @if unshown > 0 { p.small { code { "tenure share list" } " shows " (count(unshown, "share")) " more." } }
    }
}
