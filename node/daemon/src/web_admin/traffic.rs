//! The page for "is it slow?": graphs of the last hour, the shares' traffic, and the clients that wait.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use lease::{ClientGuid, FileInfo, ParkedInfo};
use maud::{Markup, html};
use raft::{Consistency, MemberStatus};
use rpc::proto::v1 as pb;
use tenure_catalog::Kind;
use tenure_common::output::{bytes, some_of};
use tenure_common::status::session_traffic::client_rows;
use tenure_common::status::sessions::SessionsReport;
use tonic::Status;

use super::form::url;
use super::frame::{Page, Visit, cells, link, table, text, warnings};
use super::listing::{Cell, Listing, Row};
use super::{clients, records};
use crate::catalog::CatalogNode;
use crate::catalog::traffic_history::{HISTORY_SECONDS, PERIOD_SECONDS, add};
use crate::tasks::status_of;
use crate::web::chart::{Chart, Line};

const CLIENTS_SHOWN: u32 = 10;
/// How long a node may take for its clients, which are in its memory.
const CLIENTS_WITHIN: Duration = Duration::from_secs(3);
const BLOCKED_SHOWN: usize = 20;
const REFRESH_SECONDS: u32 = 10;

/// The rates of one period. Those of several nodes add up.
#[derive(Debug, Clone, Copy, Default)]
struct Rates {
    requests: f64,
    read_bytes: f64,
    written_bytes: f64,
    sums: pb::TrafficSums,
}

/// The rates of each period in which a node has measured, by the period's start.
#[derive(Debug, Default)]
struct Series(BTreeMap<u64, Rates>);

/// The mean time of a request in milliseconds.
#[expect(clippy::cast_precision_loss, reason = "a mean for people")]
fn mean_wait(sums: &pb::TrafficSums) -> f64 {
    sums.waited_micros as f64 / 1e3 / sums.timed_requests.max(1) as f64
}

impl Series {
    #[expect(clippy::cast_precision_loss, reason = "rates for people")]
    fn add_node(&mut self, periods: &[pb::TrafficPeriod]) {
        for period in periods {
            let sums = period.sums.unwrap_or_default();
            let per_second = |sum: u64| sum as f64 * 1e6 / period.micros.max(1) as f64;
            let rates = self.0.entry(period.unix_seconds).or_default();
            rates.requests += per_second(sums.requests);
            rates.read_bytes += per_second(sums.read_bytes);
            rates.written_bytes += per_second(sums.written_bytes);
            add(&mut rates.sums, &sums);
        }
    }

    /// The three charts of the hour that ends with the period `last`.
    fn charts(&self, last: u64) -> Markup {
        let line = |name, value: fn(&Rates) -> f64| {
            let starts = (0..HISTORY_SECONDS / PERIOD_SECONDS).rev().map(|back| last.saturating_sub(back * PERIOD_SECONDS));
            Line { name, values: starts.map(|start| self.0.get(&start).map_or(f64::NAN, value)).collect() }
        };
        let requests = Chart {
            title: "Requests",
            lines: &[line("now", |rates| rates.requests)],
            every: Duration::from_secs(PERIOD_SECONDS),
            minutes: 60,
            of_bytes: false,
            label: |rate| format!("{rate:.0}/s"),
        };
        let data = Chart {
            title: "Data",
            lines: &[line("read", |rates| rates.read_bytes), line("written", |rates| rates.written_bytes)],
            of_bytes: true,
            label: |rate| format!("{}/s", bytes(rate)),
            ..requests
        };
        let waiting = Chart {
            title: "Waiting time of a request",
            lines: &[line("now", |rates| mean_wait(&rates.sums))],
            label: |millis| if millis < 1000.0 { format!("{millis:.1} ms") } else { format!("{:.1} s", millis / 1000.0) },
            ..requests
        };
        html! { div.charts { (requests.figure()) (data.figure()) (waiting.figure()) } }
    }
}

pub(super) async fn page(visit: &Visit<'_>) -> Result<Page, Status> {
    let share = match visit.query.get("share") {
        "" => String::new(),
        name => records::named(visit, Kind::Share, name).await?.name,
    };
    let node = visit.site.node();
    let members = node.members().await?;
    let histories = join_all(members.iter().map(|member| node.traffic_history_of(member, &share)));
    let (histories, waiting) = tokio::join!(histories, waiting_clients(visit, &share));

    let mut of_cluster = Series::default();
    let mut of_nodes = Vec::new();
    let mut of_shares = BTreeMap::new();
    let mut problems = Vec::new();
    for (member, history) in members.iter().zip(histories) {
        match history {
            Ok(history) => {
                let mut own = Series::default();
                own.add_node(&history.periods);
                of_nodes.push((member.node, own));
                of_cluster.add_node(&history.periods);
                for (name, sums) in BTreeMap::from_iter(history.shares) {
                    add(of_shares.entry(name).or_default(), &sums);
                }
            }
            Err(status) => problems.push(format!("the traffic of {} is missing: {}", member.node, status.message())),
        }
    }
    let last = of_cluster.0.keys().next_back().copied().unwrap_or_default();
    let is_live = !visit.query.get("live").is_empty();
    let content = html! {
        h1 { "Traffic" @if !share.is_empty() { " of " (text(&share)) } }
        p.links {
            @if is_live {
                (link(&visit.url_with(&[("live", "")]), "Stop refreshing"))
            } @else {
                (link(&visit.url_with(&[("live", "1")]), &format!("Refresh every {REFRESH_SECONDS} s")))
            }
            @if !share.is_empty() { (link("/traffic", "All shares")) }
        }
        (warnings(&problems))
        (of_cluster.charts(last))
        (waiting?)
        @for (node, series) in &of_nodes {
            h2 id=(node) { "Through " (node) }
            (series.charts(last))
        }
        @if share.is_empty() {
            h2 { "Shares in the last hour" }
            (share_list(visit, of_shares))
        }
    };
    Ok(Page { content, refresh_seconds: is_live.then_some(REFRESH_SECONDS) })
}

async fn clients_of(node: &CatalogNode, member: &MemberStatus, share: &str) -> Result<pb::ListClientTrafficResponse, Status> {
    let request = pb::ListClientTrafficRequest { share: share.to_owned(), limit: CLIENTS_SHOWN };
    if member.node == node.config.node {
        return Ok(node.client_traffic(&request));
    }
    node.others.clone().within(CLIENTS_WITHIN).list_client_traffic(&member.member.address, request).await.map_err(status_of)
}

/// The clients of a share, or of all shares if its name is empty.
async fn waiting_clients(visit: &Visit<'_>, share: &str) -> Result<Markup, Status> {
    let node = visit.site.node();
    let members = node.members().await?;
    let asked = join_all(members.iter().map(|member| clients_of(node, member, share)));
    let (answers, sessions) = tokio::join!(asked, clients::sessions_at(visit, None));
    let mut clients = Vec::new();
    let mut problems = Vec::new();
    for (member, answer) in members.iter().zip(answers) {
        match answer {
            Ok(own) => clients.extend(own.clients.into_iter().map(|client| (member.node.to_string(), client))),
            Err(status) => problems.push(format!("the clients of {} are missing: {}", member.node, status.message())),
        }
    }
    let rows = client_rows(clients, CLIENTS_SHOWN as usize);
    let columns = ["user~", "address", "node", "share~", "requests#", "read#", "written#", "latency#", "waits for"];
    Ok(html! {
        (warnings(&problems))
        (blocked_requests(visit, &sessions?).await?)
        h2 { "The clients that have waited longest" }
        (table(&columns, rows.iter().map(|row| cells(row)), "No client has waited in the last minute."))
        p.small {
            "These are means of the last minute. A request waits for the storage, for the log that the nodes share, "
            "or for a lease, which another client has to give up."
        }
    })
}

/// The requests of all shares that wait for another client now. The averages leave them out,
/// because those count only answered requests.
async fn blocked_requests(visit: &Visit<'_>, sessions: &SessionsReport) -> Result<Markup, Status> {
    let coordinator = &visit.site.node().coordinator;
    let unavailable = |why| rpc::status::unavailable(&why);
    let keys = coordinator.look(Consistency::Stale, |view| view.files_with_parked(BLOCKED_SHOWN)).await.map_err(unavailable)?;
    let infos = move |state: &lease::State| keys.iter().filter_map(|key| state.file_info(key)).collect::<Vec<_>>();
    let files = coordinator.read(Consistency::Stale, infos).await.map_err(unavailable)?;
    let named = |client: &ClientGuid| sessions.name_of_client(*client).unwrap_or_else(|| client.to_string());
    let row = |(file, parked): (&FileInfo, &ParkedInfo)| {
        let others: BTreeSet<ClientGuid> =
            file.opens.iter().map(|open| open.client).filter(|client| Some(*client) != parked.client).collect();
        let waiter = parked.client.as_ref().map_or_else(|| "a node or an NFS client".to_owned(), named);
        let mut row = cells(&[waiter, parked.what.clone(), some_of(others.iter().map(named))]);
        row.push(link(&clients::url_of_opens(&file.name), &file.name));
        row
    };
    let requests = files.iter().flat_map(|file| file.parked.iter().map(move |parked| (file, parked)));
    Ok(html! {
        @if !files.is_empty() {
            h2 { "Waiting now, in any share" }
            (table(&["client~", "request", "also open by~", "file~"], requests.take(BLOCKED_SHOWN).map(row), ""))
        }
    })
}

/// The shares whose clients have waited longest come first.
fn share_list(visit: &Visit<'_>, shares: BTreeMap<String, pb::TrafficSums>) -> Markup {
    let mut shares = Vec::from_iter(shares);
    shares.sort_by_key(|(_, sums)| std::cmp::Reverse(sums.waited_micros));
    let row = |(name, sums): (String, pb::TrafficSums)| {
        let url = Some(url("/traffic", &[("share", &name)]));
        let waited = format!("{:.1} s", Duration::from_micros(sums.waited_micros).as_secs_f64());
        let mean = format!("{:.1} ms", mean_wait(&sums));
        let mean_nanos = sums.waited_micros.saturating_mul(1000) / sums.timed_requests.max(1);
        let cells = vec![
            name.into(),
            Cell::number(sums.requests),
            Cell::bytes(sums.read_bytes),
            Cell::bytes(sums.written_bytes),
            Cell::amount(sums.waited_micros, waited),
            Cell::amount(mean_nanos, mean),
        ];
        Row { cells, url, item: () }
    };
    let listing = Listing {
        columns: &["share~", "requests#", "read#", "written#", "waited#", "for a request#"],
        noun: "share with requests",
        search: &[("find", "Share")],
    };
    listing.show(visit, shares.into_iter().map(row).collect(), |()| html! {})
}
