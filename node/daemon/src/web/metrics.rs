//! What Prometheus reads.

use std::fmt;
use std::time::{SystemTime, UNIX_EPOCH};

use prometheus_client::encoding::{EncodeMetric, MetricEncoder, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;
use raft::{MemberStatus, Role, Status, Times};
use rpc::Ready;
use rpc::proto::v1::{AccountState, DescribeFencingResponse, PendingFence};

use super::Web;
use super::share_metrics::ShareMetrics;

/// Times are told apart up to about a minute.
const BUCKETS: usize = 24;

/// Everything, in Prometheus' text format.
pub(super) async fn text(web: &Web) -> String {
    let mut registry = Registry::with_prefix("tenure");
    if let Some(trouble_count) = web.trouble_count().await {
        gauge(
            &mut registry,
            "degraded",
            "Reasons why tenure status says Degraded; 0 on nodes that do not lead",
            trouble_count as u64,
        );
    }
    node(&mut registry, web);
    addresses(&mut registry, web);
    domain(&mut registry, web.catalog.account_state());
    fences(&mut registry, &web.fences.describe().await);
    durable_writes(&mut registry, web.fences.shares());
    storage_calls(&mut registry);
    if let Some(front) = web.catalog.front() {
        let clients = front.clients.get();
        gauge(
            &mut registry,
            "smb_sessions",
            "Sessions of SMB clients on this node",
            clients.map_or(0, |clients| clients.smb.count()) as u64,
        );
        let nfs_clients = clients.map_or(0, |clients| clients.nfs.count());
        gauge(&mut registry, "nfs_clients", "NFS clients on this node", nfs_clients as u64);
        registry.register_collector(Box::new(ShareMetrics::of(
            &front.shares,
            &clients.map(crate::clients::Clients::connections).unwrap_or_default(),
        )));
    }
    if let Ok(status) = web.coordinator.status().await {
        cluster(&mut registry, &status);
        table(&mut registry, &status);
    }
    let mut text = String::new();
    prometheus_text::encode(&mut text, &registry).expect("a text takes what is written");
    text
}

fn gauge(registry: &mut Registry, name: &str, help: &str, value: u64) {
    registry.register(name, help, ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX)));
}

fn counter(registry: &mut Registry, name: &str, help: &str, value: u64) {
    registry.register(name, help, ConstCounter::new(value));
}

/// What the node knows of itself.
fn node(registry: &mut Registry, web: &Web) {
    let (options, chronicle) = (&web.options, &web.chronicle);
    registry.register("build", "Version of the running binary", Info::new([("version", options.version.clone())]));
    let ready = *options.readiness.watch().borrow() == Ready::Yes;
    gauge(registry, "ready", "1 if this node is ready to serve", ready.into());
    let started =
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().saturating_sub(options.activity.begun().elapsed());
    gauge(registry, "process_start_time_seconds", "Start time of the node, in Unix seconds", started.as_secs());
    counter(registry, "leader_changes", "Leader changes that this node has seen", chronicle.leaders());
    counter(registry, "refused_calls", "Calls refused for the caller's identity or the listener used", options.activity.refused());
    counter(registry, "log_lines_dropped", "Log lines that standard error did not take", crate::telemetry::stderr::dropped());
    counter(
        registry,
        "audit_lines_dropped",
        "Audit lines that standard error did not take",
        crate::telemetry::stderr::dropped_of_audit(),
    );
    let refusals = files::budget::descriptor_refusals();
    counter(registry, "descriptor_refusals", "Opens and connections of clients refused at the limit of open files", refusals);
    budgets(registry, web);
    counter(registry, "smb_servers_expired", "SMB servers that stopped responding and timed out", chronicle.expired());
    let attached = options.activity.attached().len() as u64;
    gauge(registry, "smb_servers_attached", "SMB servers attached to this node", attached);
    let shares: Vec<_> = options.shares.iter().flat_map(|shares| shares.statuses()).collect();
    let unserved = shares.iter().filter(|share| !share.served).count() as u64;
    gauge(registry, "shares_unserved", "Shares that this node lists and does not serve", unserved);
    let warned = shares.iter().filter(|share| share.served && !share.problems.is_empty()).count() as u64;
    gauge(registry, "shares_with_warnings", "Shares that this node serves with a warning", warned);
    early_answers(registry, options.shares.as_ref().map(|shares| shares.custody()).unwrap_or_default());

    let breaks = Family::<[(&str, &str); 1], Counter>::default();
    breaks.get_or_create(&[("ended", "acknowledged")]).inc_by(chronicle.answered().count());
    breaks.get_or_create(&[("ended", "timed_out")]).inc_by(chronicle.timed_out());
    registry.register("breaks", "Breaks that have ended", breaks);

    let coordinator = &web.coordinator;
    for (name, help, times) in [
        (
            "commit_seconds",
            "Time from appending a batch to the log to applying it, while this node was the leader",
            &*coordinator.commit_times(),
        ),
        ("log_sync_seconds", "How long writing and syncing the log took", coordinator.sync_gauge().times()),
        (
            "grant_seconds",
            "Time that SMB servers waited for this node to answer an open that no break delayed",
            options.activity.grants(),
        ),
        ("break_seconds", "How long clients took to acknowledge a lease break", chronicle.answered()),
    ] {
        registry.register(name, help, Histogram::of(times));
    }

    if let Some(tls) = &options.tls {
        let expires = tls.expires().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        gauge(
            registry,
            "certificate_expires_timestamp_seconds",
            "Expiry time of this node's TLS certificate, in Unix seconds",
            expires,
        );
    }
    if let Some((free, size)) = options.disk() {
        gauge(registry, "data_free_bytes", "Free space on the disk of the data folder", free);
        gauge(registry, "data_size_bytes", "Size of the disk of the data folder", size);
    }
}

fn early_answers(registry: &mut Registry, custody: lease::CustodyCounts) {
    gauge(registry, "folders_in_custody", "Folders in which this node may answer early", custody.folders as u64);
    counter(registry, "folders_recalled", "Folders recalled from this node's custody by another request", custody.recalls);
    counter(registry, "early_opens", "Opens that this node has answered before the log had them", custody.opens);
    counter(registry, "early_opens_lost", "Early opens that did not reach the log, so that their client was dropped", custody.lost);
    counter(
        registry,
        "early_opens_reclaimed",
        "Unrecorded early opens that clients have got back through this node",
        custody.reclaimed,
    );
}

fn storage_calls(registry: &mut Registry) {
    let calls = Family::<[(&str, &str); 1], Counter>::default();
    for (call, count) in storage::storage_calls() {
        calls.get_or_create(&[("call", call)]).inc_by(count);
    }
    registry.register("storage_calls", "System calls of this node to the file systems of its shares", calls);
}

/// The budgets of memory, and their use.
fn budgets(registry: &mut Registry, web: &Web) {
    let (used, budget) = files::budget::memory_in_use();
    gauge(registry, "client_memory_bytes", "Memory of the requests and responses of clients", used);
    gauge(registry, "client_memory_budget_bytes", "The most memory that they may have", budget);
    counter(registry, "memory_waits", "Requests of clients that have waited for memory", files::budget::memory_waits());
    let (used, budget) = files::budget::state_in_use();
    gauge(registry, "client_state_bytes", "Memory of what clients keep on this node between their requests", used);
    gauge(registry, "client_state_budget_bytes", "The most memory that this state may have", budget);
    let (used, budget) = web.catalog.front().map_or((0, files::budget::table_room()), |front| front.shares.table_in_use());
    gauge(registry, "table_bytes", "Estimated memory of the lease table, on a node that serves clients", used);
    gauge(registry, "table_budget_bytes", "The most memory that clients may make the table take", budget);
    counter(
        registry,
        "budget_refusals",
        "Requests and connections of clients refused at a budget",
        files::budget::budget_refusals(),
    );
}

/// The address pool, if the node has one.
fn addresses(registry: &mut Registry, web: &Web) {
    let statuses: Vec<_> = web.options.pool.iter().flat_map(|pool| pool.statuses()).collect();
    if statuses.is_empty() {
        return;
    }
    let [held, usable]: [Family<[(&str, String); 1], Gauge>; 2] = Default::default();
    for status in statuses {
        let label = [("address", status.address)];
        held.get_or_create(&label).set(status.held.into());
        usable.get_or_create(&label).set(status.problem.is_empty().into());
    }
    registry.register("address_held", "1 if this node holds the pool address", held);
    registry.register("address_usable", "1 if this node can take the pool address", usable);
}

/// The last check of the computer account. Only the leader makes it.
fn domain(registry: &mut Registry, state: AccountState) {
    for (name, help, of) in [
        (
            "domain_account_refused",
            "1 if this node leads, and the domain does not accept the computer account",
            AccountState::Refused,
        ),
        ("domain_unreachable", "1 if this node leads, and no domain controller answers it", AccountState::Unreachable),
        (
            "domain_password_change_failing",
            "1 if this node leads, and cannot change the account's password",
            AccountState::ChangeFails,
        ),
    ] {
        gauge(registry, name, help, (state == of).into());
    }
}

/// Registers the metrics of durable opens whose writes are at risk or lost.
fn durable_writes(registry: &mut Registry, shares: Option<&files::Shares>) {
    let (unstored, damaged) = shares.map(|shares| (shares.unstored_opens(), shares.damaged_opens())).unwrap_or_default();
    gauge(registry, "opens_with_unstored_writes", "Durable opens of this node that a power cut would damage", unstored);
    counter(registry, "damaged_opens", "Durable opens that may have lost answered writes, on any node", damaged);
}

/// The fences, and the changes that have landed late.
fn fences(registry: &mut Registry, described: &DescribeFencingResponse) {
    let DescribeFencingResponse { shares, pending, late_count, .. } = described;
    let nodes = |counts: fn(&PendingFence) -> bool| pending.iter().filter(|fence| counts(fence)).count() as u64;
    let unprotected = shares.iter().filter(|share| !share.protected).count() as u64;
    gauge(registry, "shares_unfenced", "Shares on a remote mount of this node that no fence protects", unprotected);
    gauge(registry, "fences_under_way", "Nodes that the leader is fencing", nodes(|fence| fence.under_way));
    gauge(registry, "fences_failing", "Nodes that this leader has failed to fence", nodes(|fence| !fence.problem.is_empty()));
    gauge(
        registry,
        "quarantined_files",
        "Files that wait for a fence or a late call",
        pending.iter().map(|fence| fence.files).sum(),
    );
    let waited = pending.iter().map(|fence| fence.waited_ms / 1000).max().unwrap_or_default();
    gauge(registry, "quarantine_age_seconds", "How long the oldest of them has been waiting", waited);
    counter(
        registry,
        "late_changes",
        "Changes of this node that have landed after their file may have passed to another",
        *late_count,
    );
}

/// What it knows of the others.
fn cluster(registry: &mut Registry, status: &Status) {
    gauge(registry, "has_leader", "1 if this node knows a leader", status.leader.is_some().into());
    let leads = status.leader == Some(status.node);
    gauge(registry, "is_leader", "1 if this node is the leader", leads.into());
    gauge(registry, "term", "Current Raft term", status.term);
    let voters = || status.members.iter().filter(|member| member.role != Role::Learner);
    gauge(registry, "voters", "Members that vote", voters().count() as u64);
    let reached = |member: &&MemberStatus| member.node == status.node || member.reachable == Some(true);
    let reached = if leads { voters().filter(reached).count() as u64 } else { 0 };
    gauge(registry, "voters_reachable", "Voters that the leader can reach, itself included; 0 on other nodes", reached);
    gauge(registry, "last_log_index", "Index of the last log entry", status.last_log.unwrap_or(0));
    gauge(registry, "committed_index", "Index of the last entry known to be committed", status.committed.unwrap_or(0));
    gauge(registry, "applied_index", "Index of the last entry applied to the table", status.applied.unwrap_or(0));
}

/// What the lease table holds, which is the same on all nodes.
fn table(registry: &mut Registry, status: &Status) {
    let counts = &status.counts;
    for (name, help, value) in [
        ("leases", "Leases", counts.leases),
        ("opens", "Opens", counts.opens),
        ("files", "Files that somebody has open", counts.files),
        ("sessions", "Sessions", counts.sessions),
        ("clients", "Clients", counts.clients),
        ("locks", "Byte-range locks", counts.locks),
        ("parked_requests", "Requests that wait for breaks or locks", counts.parked),
        ("breaks_in_flight", "Leases that are being broken", counts.breaking),
        ("free_reads", "Opens through which SMB servers read without asking the cluster", counts.free_reads),
        ("free_writes", "Opens through which SMB servers read and write without asking the cluster", counts.free_writes),
        ("smb_servers", "SMB servers that the cluster knows", counts.servers),
    ] {
        gauge(registry, name, help, value as u64);
    }
}

/// How long something took, as it is now.
#[derive(Debug)]
struct Histogram {
    sum: f64,
    count: u64,
    buckets: Vec<(f64, u64)>,
}

impl Histogram {
    fn of(times: &Times) -> Histogram {
        let sum = times.total().as_secs_f64();
        let mut buckets: Vec<(f64, u64)> = times.doublings().map(|(bound, count)| (bound.as_secs_f64(), count)).collect();
        let count = buckets.iter().map(|(_, count)| count).sum();
        buckets.truncate(BUCKETS);
        Histogram { sum, count, buckets }
    }
}

impl EncodeMetric for Histogram {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> Result<(), fmt::Error> {
        encoder.encode_histogram::<[(&str, &str); 0]>(self.sum, self.count, &self.buckets, None)
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}
