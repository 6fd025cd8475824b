//! The recent traffic and latency of a session, as `session list`, `top` and the status page show them.

use std::collections::BTreeMap;

use rpc::limits::PAGE_SIZE_MAX;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_sdk::Admin;

use crate::output::bytes;

/// The titles of [`TrafficReport::cells`].
pub(crate) const COLUMNS: [&str; 5] = ["REQUESTS#", "READ#", "WRITTEN#", "LATENCY#", "WAITS FOR"];

/// One session in the last 30 to 60 seconds. The times are means for a request.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(super) struct TrafficReport {
    requests_per_second: f64,
    read_bytes_per_second: f64,
    written_bytes_per_second: f64,
    latency_ms: f64,
    storage_ms: f64,
    log_ms: f64,
    lease_ms: f64,
}

impl TrafficReport {
    #[expect(clippy::cast_precision_loss, reason = "rates and means for people")]
    pub(super) fn of(sums: &pb::SessionTraffic) -> TrafficReport {
        let rate = |sum: u64| sum as f64 * 1e6 / sums.period_micros.max(1) as f64;
        let mean = |micros: u64| micros as f64 / 1e3 / sums.requests.max(1) as f64;
        TrafficReport {
            requests_per_second: rate(sums.requests),
            read_bytes_per_second: rate(sums.read_bytes),
            written_bytes_per_second: rate(sums.written_bytes),
            latency_ms: mean(sums.total_micros),
            storage_ms: mean(sums.storage_micros),
            log_ms: mean(sums.log_micros),
            lease_ms: mean(sums.lease_micros),
        }
    }

    /// The milliseconds of each second that the client has waited for the node.
    pub(super) fn load(report: Option<&TrafficReport>) -> f64 {
        report.map_or(0.0, |report| report.requests_per_second * report.latency_ms)
    }

    /// The cells under [`COLUMNS`]. They are dashes for an idle session, and for a node that does not measure.
    pub(super) fn cells(report: Option<&TrafficReport>) -> [String; 5] {
        let Some(report) = report.filter(|report| report.latency_ms > 0.0) else { return COLUMNS.map(|_| "-".to_owned()) };
        let mut parts = [("storage", report.storage_ms), ("log", report.log_ms), ("lease", report.lease_ms)]
            .map(|(name, time)| (name, (100.0 * time / report.latency_ms).round()));
        parts.sort_by(|one, other| other.1.total_cmp(&one.1));
        let parts: Vec<String> = parts.iter().filter(|part| part.1 > 0.0).map(|(name, part)| format!("{name} {part} %")).collect();
        [
            format!("{:.1}/s", report.requests_per_second),
            format!("{}/s", bytes(report.read_bytes_per_second)),
            format!("{}/s", bytes(report.written_bytes_per_second)),
            format!("{:.1} ms", report.latency_ms),
            if parts.is_empty() { "-".to_owned() } else { parts.join(", ") },
        ]
    }
}

/// User, address, node, share and traffic of the `limit` clients that wait the most. Each client
/// comes with the name of its node.
pub fn client_rows(clients: Vec<(String, pb::ClientTraffic)>, limit: usize) -> Vec<Vec<String>> {
    let with_report =
        |(node, client): (String, pb::ClientTraffic)| (TrafficReport::of(&client.sums.unwrap_or_default()), node, client);
    let mut clients: Vec<_> = clients.into_iter().map(with_report).collect();
    clients.sort_by(|one, other| TrafficReport::load(Some(&other.0)).total_cmp(&TrafficReport::load(Some(&one.0))));
    let row = |(report, node, client): (TrafficReport, String, pb::ClientTraffic)| {
        let user = if client.user.is_empty() { "NFS client".to_owned() } else { client.user };
        [user, client.address, node, client.share].into_iter().chain(TrafficReport::cells(Some(&report))).collect()
    };
    clients.into_iter().take(limit).map(row).collect()
}

/// The traffic of a node's sessions up to the one with the id `last`. If the node does not answer, its sessions are listed without it.
pub(super) async fn of_node(cluster: &Admin, address: &str, last: u64) -> BTreeMap<u64, TrafficReport> {
    let (mut reports, mut after) = (BTreeMap::new(), 0);
    while after < last {
        let request = pb::ListSessionTrafficRequest { after, page_size: PAGE_SIZE_MAX };
        let page = cluster.list_session_traffic(address, request).await.unwrap_or_default().sessions;
        reports.extend(page.iter().map(|sums| (sums.id, TrafficReport::of(sums))));
        after = page.last().map_or(last, |sums| sums.id);
    }
    reports
}
