//! The status page: the cluster's name and state, the file server, and then Raft. It can be read without scripts.

use std::fmt::Write as _;
use std::time::Duration;

use lease::{LeaseInfo, LogTime, ServerInfo, State};
use raft::Consistency;
use rpc::{Event, EventKind};
use tenure_common::output::html::escaped;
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
pub(super) async fn page(web: &Web) -> String {
    let (surveyed, overview, shown) =
        tokio::join!(web.survey(), web.overview(), web.coordinator.read(Consistency::Stale, Shown::of));
    let (mood, summary) = match &surveyed {
        Ok(report) => (mood(report), report.headline()),
        Err(why) => ("bad", why.clone()),
    };
    let (name, summary, node) = (escaped(web.catalog.cluster_name()), escaped(&summary), web.coordinator.node());
    let mut page = format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n<meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>{name}: {summary}</title>\n<link rel=\"stylesheet\" href=\"page.css\">\n<script src=\"live.js\" defer></script>\n\
         <noscript><meta http-equiv=\"refresh\" content=\"5\"></noscript>\n</head>\n<body>\n\
         <p id=\"silent\" class=\"bad\" role=\"status\" hidden>{node} does not answer: what you see is old.</p>\n\
         <div id=\"cluster\" data-live>\n<h1>{name}</h1>\n<p id=\"summary\" class=\"{mood}\">{summary}</p>\n"
    );
    if let Ok(report) = &surveyed {
        notices(&mut page, report.health.public_notices());
    }
    if let Some(overview) = &overview {
        super::files::file_server(&mut page, overview);
    }
    if let Ok(report) = &surveyed {
        addresses(&mut page, report);
        nodes(&mut page, report);
        figures(&mut page, report);
    }
    grants(&mut page, &web.chronicle.samples());
    if let Ok(shown) = &shown {
        breaks(&mut page, shown);
        servers(&mut page, shown, surveyed.as_ref().ok());
    }
    events(&mut page, &web.options.events.watch().0);
    write!(page, "<p class=\"small\">As {node} sees it. This page names no user or file, and changes nothing; <code>tenure web enable</code> turns on the pages that do.</p>\n</div>\n</body>\n</html>\n")
        .expect("writing to a string");
    page
}

/// Adds a paragraph for each problem.
pub(crate) fn notices(page: &mut String, notices: Vec<(Verdict, String)>) {
    for (verdict, sentence) in notices {
        let (class, label) = if verdict == Verdict::Bad { ("bad", "BAD") } else { ("warning", "Warning") };
        writeln!(page, "<p class=\"{class}\">{label}: {}</p>", escaped(&sentence)).expect("writing to a string");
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

/// A table; a column whose title ends in `#` holds numbers, one in `@` times, and one in `~` what may be long and have no spaces. Each cell has the name of
/// its column too, which stands before it where there is no room for columns.
pub(super) fn table(page: &mut String, columns: &[&str], rows: impl IntoIterator<Item = Vec<String>>) {
    table_of_html(page, columns, rows.into_iter().map(|row| row.iter().map(|cell| escaped(cell)).collect()));
}

/// A [`table`] whose cells are HTML already.
pub(super) fn table_of_html(page: &mut String, columns: &[&str], rows: impl IntoIterator<Item = Vec<String>>) {
    table_with_headings(page, columns, str::to_owned, rows);
}

/// The title of a column, without the mark of its kind.
pub(crate) fn title_of(column: &str) -> &str {
    column.trim_end_matches(['#', '@', '~'])
}

/// A [`table_of_html`]. `heading` makes the HTML of a column's head from its title.
pub(crate) fn table_with_headings(
    page: &mut String,
    columns: &[&str],
    heading: impl Fn(&str) -> String,
    rows: impl IntoIterator<Item = Vec<String>>,
) {
    let class = |column: &str| match column.chars().last() {
        Some('#') => " class=\"number\"",
        Some('@') => " class=\"time\"",
        Some('~') => " class=\"wide\"",
        Some(_) | None => "",
    };
    page.push_str(if columns.len() > FEW_COLUMNS { "<table class=\"many\">\n<tr>" } else { "<table>\n<tr>" });
    for column in columns {
        write!(page, "<th{} scope=\"col\">{}</th>", class(column), heading(title_of(column))).expect("writing to a string");
    }
    page.push_str("</tr>\n");
    for row in rows {
        page.push_str("<tr>");
        for (column, cell) in columns.iter().zip(row) {
            write!(page, "<td{} data-name=\"{}\">{}</td>", class(column), title_of(column), cell).expect("writing to a string");
        }
        page.push_str("</tr>\n");
    }
    page.push_str("</table>\n");
}

fn or_dash<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "–".to_owned(), |value| value.to_string())
}

fn nodes(page: &mut String, report: &ClusterReport) {
    page.push_str("<h2>Nodes</h2>\n");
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
    table(page, &["node", "address~", "role", "state", "lag#", "up for#", "version#"], rows);
}

fn addresses(page: &mut String, report: &ClusterReport) {
    let pool = report.pool();
    if !pool.addresses.is_empty() {
        page.push_str("<h2>Addresses</h2>\n");
        table(page, &["address", "node", "interface", "connections#", "standby"], pool.rows());
    }
}

fn figures(page: &mut String, report: &ClusterReport) {
    let held = &report.table;
    page.push_str("<h2>Lease table</h2>\n<dl>\n");
    for (name, value) in [
        ("Leases", held.leases),
        ("Breaks in flight", held.breaks_in_flight),
        ("Opens that wait", held.parked_opens),
        ("Opens", held.opens),
        ("Opens used freely", held.used_freely),
        ("Files", held.files),
        ("Clients", held.clients),
        ("SMB servers", held.servers),
    ] {
        writeln!(page, "<div><dt>{name}</dt><dd>{value}</dd></div>").expect("writing to a string");
    }
    page.push_str("</dl>\n");
}

/// How long grants took lately.
fn grants(page: &mut String, samples: &[Sample]) {
    if samples.iter().any(|sample| sample.rate > 0.0) {
        let lines = &[Line { name: "now", values: samples.iter().map(|sample| sample.mean.as_secs_f64() * 1000.0).collect() }];
        page.push_str("<h2>Grants through this node</h2>\n");
        Chart {
            title: "Mean time of an open",
            lines,
            every: SAMPLE_EVERY,
            minutes: 10,
            of_bytes: false,
            label: |millis| format!("{millis:.1} ms"),
        }
        .draw(page);
    }
}

fn breaks(page: &mut String, shown: &Shown) {
    if shown.breaks.is_empty() {
        return;
    }
    page.push_str("<h2>Breaks in flight</h2>\n");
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
    table(page, &["break", "time left#", "client~"], rows);
}

fn servers(page: &mut String, shown: &Shown, report: Option<&ClusterReport>) {
    if shown.servers.is_empty() {
        return;
    }
    page.push_str("<h2>SMB servers</h2>\n");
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
    table(page, &["server", "state", "attached to", "sessions#"], rows);
}

fn events(page: &mut String, events: &[Event]) {
    // The other kinds of event name files and people.
    let is_public =
        |event: &&Event| matches!(event.kind, EventKind::Leader | EventKind::Member | EventKind::Node | EventKind::Server);
    let events: Vec<&Event> = events.iter().filter(is_public).collect();
    if events.is_empty() {
        return;
    }
    page.push_str("<h2>What happened</h2>\n");
    let rows = events.iter().rev().take(EVENTS_MAX).map(|event| vec![clock(event.unix_millis()), event.text.to_string()]);
    table(page, &["at (UTC)@", "what~"], rows);
}
