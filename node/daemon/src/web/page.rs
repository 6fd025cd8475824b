//! The status page: the cluster's name and state, the file server, and then Raft. It can be read without scripts.

use std::time::Duration;

use lease::{LeaseInfo, LogTime, ServerInfo, State};
use maud::{DOCTYPE, Markup, Render, html};
use raft::Consistency;
use rpc::{Event, EventKind};
use tenure_common::output::{clock, roughly};
use tenure_common::status::ClusterReport;
use tenure_common::status::health::Verdict;

use super::Web;
use super::chart::{Chart, Line};
use crate::chronicle::{SAMPLE_EVERY, Sample};

/// Rows of a table; who wants more asks the command line.
pub(super) const ROWS_MAX: usize = 50;
/// A table with more columns needs a wide screen.
const FEW_COLUMNS: usize = 6;
/// Events that are shown.
const EVENTS_MAX: usize = 20;

/// What is read from the lease table for the page.
struct Shown {
    now: LogTime,
    servers: Vec<ServerInfo>,
    breaks: Vec<LeaseInfo>,
}

impl Shown {
    fn of(state: &State) -> Shown {
        let mut breaks: Vec<LeaseInfo> = state.breaking_from(None).take(ROWS_MAX).collect();
        breaks.sort_by_key(|lease| lease.breaking.and_then(|breaking| breaking.ack_by));
        Shown { now: state.now(), servers: state.listed_servers().collect(), breaks }
    }
}

/// The whole page.
pub(super) async fn page(web: &Web) -> Markup {
    let (surveyed, overview, shown) =
        tokio::join!(web.survey(), web.overview(), web.coordinator.read(Consistency::Stale, Shown::of));
    let (mood, summary) = match &surveyed {
        Ok(report) => (mood(report), report.headline()),
        Err(why) => ("bad", why.clone()),
    };
    let name = web.catalog.cluster_name();
    let node = web.coordinator.node();
    let report = surveyed.as_ref().ok();
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width";
                title { (name) ": " (summary) }
                link rel="stylesheet" href="page.css";
                script src="live.js" defer {}
                noscript { meta http-equiv="refresh" content="5"; }
            }
            body {
                p id="silent" class="bad" role="status" hidden { (node) " does not answer: what you see is old." }
                div #cluster data-live {
                    h1 { (name) }
                    p #summary class=(mood) { (summary) }
                    @if let Some(report) = report { (notices(&report.health.public_notices())) }
                    @if let Some(overview) = &overview { (super::files::file_server(overview)) }
                    @if let Some(report) = report { (addresses(report)) (nodes(report)) (figures(report)) }
                    (grants(&web.chronicle.samples()))
                    @if let Ok(shown) = &shown { (breaks(shown)) (servers(shown, report)) }
                    (events(&web.options.events.watch().0))
                    p.small {
                        "As " (node) " sees it. This page names no user or file, and changes nothing; "
                        code { "tenure web enable" } " turns on the pages that do."
                    }
                }
            }
        }
    }
}

/// A paragraph for each problem.
pub(crate) fn notices(notices: &[(Verdict, String)]) -> Markup {
    html! {
        @for (verdict, sentence) in notices {
            @if *verdict == Verdict::Bad { p.bad { "BAD: " (sentence) } } @else { p.warning { "Warning: " (sentence) } }
        }
    }
}

/// In which colour a cluster is shown: it works well, or until the next node fails, or something does not work now.
pub(crate) fn mood(report: &ClusterReport) -> &'static str {
    match report.survives_failures {
        _ if !report.is_healthy() => "bad",
        Some(0) => "warning",
        Some(_) | None => "good",
    }
}

/// A table of text below a heading, or nothing if there is no row.
fn section(heading: &str, columns: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> Markup {
    let rows: Vec<_> = rows.into_iter().collect();
    html! { @if !rows.is_empty() { h2 { (heading) } (table(columns, |title| html! { (title) }, rows)) } }
}

/// The title of a column, without the mark of its kind.
pub(crate) fn title_of(column: &str) -> &str {
    column.trim_end_matches(['#', '@', '~'])
}

/// A table. `heading` makes the head of a column from its title.
///
/// A column whose title ends in `#` holds numbers, one in `@` times, and one in `~` what may be
/// long and have no spaces. Each cell has the name of its column too, which stands before it where
/// there is no room for columns.
pub(crate) fn table(
    columns: &[&str],
    heading: impl Fn(&str) -> Markup,
    rows: impl IntoIterator<Item = Vec<impl Render>>,
) -> Markup {
    let class = |column: &str| match column.chars().last() {
        Some('#') => Some("number"),
        Some('@') => Some("time"),
        Some('~') => Some("wide"),
        Some(_) | None => None,
    };
    let table_class = if columns.len() > FEW_COLUMNS { Some("many") } else { None };
    html! {
        table class=[table_class] {
            tr { @for column in columns { th class=[class(column)] scope="col" { (heading(title_of(column))) } } }
            @for row in rows {
                tr {
                    @for (column, cell) in columns.iter().zip(row) {
                        td class=[class(column)] data-name=(title_of(column)) { (cell) }
                    }
                }
            }
        }
    }
}

fn or_dash<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "–".to_owned(), |value| value.to_string())
}

fn nodes(report: &ClusterReport) -> Markup {
    let rows = report.members.iter().map(|member| {
        vec![
            member.node.clone(),
            member.address.clone(),
            if member.up { member.role.clone() } else { format!("{}, down", member.role) },
            or_dash(member.serving.as_ref()),
            or_dash(member.lag),
            or_dash(member.uptime_ms.map(|uptime| roughly(Duration::from_millis(uptime)))),
            or_dash(member.version.as_ref()),
        ]
    });
    section("Nodes", &["node", "address~", "role", "state", "lag#", "up for#", "version#"], rows)
}

fn addresses(report: &ClusterReport) -> Markup {
    section("Addresses", &["address", "node", "interface", "connections#", "standby"], report.pool().rows())
}

fn figures(report: &ClusterReport) -> Markup {
    let held = &report.table;
    let figures = [
        ("Leases", held.leases),
        ("Breaks in flight", held.breaks_in_flight),
        ("Opens that wait", held.parked_opens),
        ("Opens", held.opens),
        ("Opens used freely", held.used_freely),
        ("Files", held.files),
        ("Clients", held.clients),
        ("SMB servers", held.servers),
    ];
    html! {
        h2 { "Lease table" }
        dl { @for (name, value) in figures { div { dt { (name) } dd { (value) } } } }
    }
}

/// How long grants took lately.
fn grants(samples: &[Sample]) -> Markup {
    let chart = Chart {
        title: "Mean time of an open",
        lines: &[Line { name: "now", values: samples.iter().map(|sample| sample.mean.as_secs_f64() * 1000.0).collect() }],
        every: SAMPLE_EVERY,
        minutes: 10,
        of_bytes: false,
        label: |millis| format!("{millis:.1} ms"),
    };
    html! { @if samples.iter().any(|sample| sample.rate > 0.0) { h2 { "Grants through this node" } (chart.figure()) } }
}

fn breaks(shown: &Shown) -> Markup {
    let left = |lease: &LeaseInfo| match lease.breaking.and_then(|breaking| breaking.ack_by) {
        Some(ack_by) => format!(
            "{:.1} s",
            f64::from(u32::try_from(ack_by.as_millis().saturating_sub(shown.now.as_millis())).unwrap_or(u32::MAX)) / 1000.0
        ),
        None => "when its client is back".to_owned(),
    };
    let rows = shown.breaks.iter().map(|lease| {
        let into = lease.breaking.map(|breaking| breaking.into.to_string());
        let what = format!("{} → {}", lease.state, or_dash(into));
        vec![what, left(lease), lease.client.to_string()]
    });
    section("Breaks in flight", &["break", "time left#", "client~"], rows)
}

fn servers(shown: &Shown, report: Option<&ClusterReport>) -> Markup {
    let at = |server: &ServerInfo| {
        let named = server.id.to_string();
        let node = report?.members.iter().find(|member| member.attached.contains(&named))?;
        Some(node.node.clone())
    };
    let rows = shown.servers.iter().take(ROWS_MAX).map(|server| {
        let alive = server.until.is_some_and(|until| until > shown.now);
        let state = if alive { "alive" } else { "gone" };
        vec![server.id.to_string(), state.to_owned(), or_dash(at(server)), server.sessions.to_string()]
    });
    section("SMB servers", &["server", "state", "attached to", "sessions#"], rows)
}

pub(crate) fn events(events: &[Event]) -> Markup {
    // The other kinds of event name files and people.
    let is_public =
        |event: &&Event| matches!(event.kind, EventKind::Leader | EventKind::Member | EventKind::Node | EventKind::Server);
    let newest = events.iter().filter(is_public).rev().take(EVENTS_MAX);
    let rows = newest.map(|event| vec![clock(event.unix_millis()), event.text.to_string()]);
    section("What happened", &["at (UTC)@", "what~"], rows)
}
