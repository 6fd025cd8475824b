//! What environment and flags say instead of the file.

use std::num::{NonZeroU32, NonZeroU64, NonZeroUsize};
use std::path::PathBuf;

use super::file::{File, Id, LogFormat};
use super::place::Place;
use super::{Period, Size, truth};

/// One key of the configuration each; a flag wins over the environment, and both over the file.
#[derive(Debug, Clone, Default, clap::Args)]
#[command(next_help_heading = "Configuration overrides")]
pub struct Overrides {
    /// Name of the cluster, the same on all its nodes
    #[arg(long, env = "TENURE_CLUSTER", value_name = "NAME")]
    cluster: Option<String>,
    /// This node's id, such as n1
    #[arg(long, env = "TENURE_NODE", value_name = "ID")]
    node: Option<Id>,
    /// Where to listen, such as 10.0.0.1:7101
    #[arg(long, env = "TENURE_LISTEN", value_name = "ADDRESS")]
    listen: Option<Place>,
    /// Where others reach this node, as host:port
    #[arg(long, env = "TENURE_ADVERTISE", value_name = "HOST:PORT")]
    advertise: Option<String>,
    /// Folder of the log and the lease table
    #[arg(long, env = "TENURE_DATA", value_name = "FOLDER")]
    data: Option<PathBuf>,
    /// Nodes of a running cluster to join, as host:port,host:port
    #[arg(long, env = "TENURE_JOIN", value_name = "HOST:PORT", value_delimiter = ',')]
    join: Vec<String>,
    /// Folder with ca.crt, tls.crt and tls.key
    #[arg(long, env = "TENURE_TLS", value_name = "FOLDER")]
    tls: Option<PathBuf>,
    /// Allow running without TLS: anyone who can reach this node has full access
    #[arg(long, env = "TENURE_PLAINTEXT", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = truth)]
    plaintext: Option<bool>,
    /// Let `tenure chaos --attach` kill, restart and pause this node
    #[arg(long, env = "TENURE_CHAOS_MAY_BREAK_THIS_NODE", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = truth)]
    chaos_may_break_this_node: Option<bool>,
    /// Where to serve the status page, health and metrics over HTTP, such as 127.0.0.1:7102
    #[arg(long, env = "TENURE_HTTP_LISTEN", value_name = "ADDRESS")]
    http_listen: Option<Place>,
    /// Let other machines reach the HTTP listener, which has no encryption or authentication
    #[arg(long, env = "TENURE_HTTP_PLAINTEXT", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = truth)]
    http_plaintext: Option<bool>,
    /// Separate address for operators' commands; operators then have read-only access on --listen
    #[arg(long, env = "TENURE_ADMIN_LISTEN", value_name = "ADDRESS")]
    admin_listen: Option<Place>,
    /// Initial members of the cluster, as n1=host:port,n2=host:port
    #[arg(long = "members", env = "TENURE_MEMBERS", value_name = "ID=HOST:PORT", value_delimiter = ',', value_parser = member)]
    members: Vec<(Id, String)>,
    /// How long a client has to acknowledge a break
    #[arg(long, env = "TENURE_BREAK_TIMEOUT", value_name = "TIME")]
    break_timeout: Option<Period>,
    /// Break timeout for a lease with a persistent open
    #[arg(long, env = "TENURE_PERSISTENT_LEASE_BREAK_TIMEOUT", value_name = "TIME")]
    persistent_lease_break_timeout: Option<Period>,
    /// Break timeout for the oplock of a persistent open
    #[arg(long, env = "TENURE_PERSISTENT_OPLOCK_BREAK_TIMEOUT", value_name = "TIME")]
    persistent_oplock_break_timeout: Option<Period>,
    /// How long an NFS client has to return a delegation
    #[arg(long, env = "TENURE_RECALL_TIMEOUT", value_name = "TIME")]
    recall_timeout: Option<Period>,
    /// How long a disconnected durable open is kept if its client requested no timeout
    #[arg(long, env = "TENURE_DURABLE_TIMEOUT", value_name = "TIME")]
    durable_timeout: Option<Period>,
    /// Break timeouts in a row after which a client is barred from write and handle caching; 0 never bars a client
    #[arg(long, env = "TENURE_TIMEOUTS_UNTIL_BARRED", value_name = "COUNT")]
    timeouts_until_barred: Option<u32>,
    /// How long a client stays barred, and how long a break timeout counts against it
    #[arg(long, env = "TENURE_BARRED_FOR", value_name = "TIME")]
    barred_for: Option<Period>,
    /// Newest level of the lease rules that the cluster may follow while this node is a member
    #[arg(long, env = "TENURE_RULE_LEVEL", value_name = "N")]
    rule_level: Option<NonZeroU32>,
    /// How often to check for breaks that have timed out
    #[arg(long, env = "TENURE_SCAN_INTERVAL", value_name = "TIME")]
    scan_interval: Option<Period>,
    /// How often the lease table is checkpointed to disk
    #[arg(long, env = "TENURE_CHECKPOINT_INTERVAL", value_name = "TIME")]
    checkpoint_interval: Option<Period>,
    /// Size of each segment file of the Raft log
    #[arg(long, env = "TENURE_SEGMENT", value_name = "SIZE")]
    segment: Option<Size>,
    /// Number of log entries between snapshots
    #[arg(long, env = "TENURE_SNAPSHOT_ENTRIES", value_name = "COUNT")]
    snapshot_entries: Option<NonZeroU64>,
    /// How often the leader sends a heartbeat
    #[arg(long, env = "TENURE_TIMINGS_HEARTBEAT", value_name = "TIME")]
    heartbeat: Option<Period>,
    /// Minimum time without a heartbeat before a node starts an election
    #[arg(long, env = "TENURE_TIMINGS_ELECTION_MIN", value_name = "TIME")]
    election_min: Option<Period>,
    /// Maximum time without a heartbeat before a node starts an election
    #[arg(long, env = "TENURE_TIMINGS_ELECTION_MAX", value_name = "TIME")]
    election_max: Option<Period>,
    /// How long a request may wait for the cluster
    #[arg(long, env = "TENURE_TIMINGS_REQUEST", value_name = "TIME")]
    request: Option<Period>,
    /// Maximum number of effects, such as breaks, queued for one attached SMB server
    #[arg(long, env = "TENURE_LIMITS_MAILBOX_EFFECTS", value_name = "N")]
    mailbox_effects: Option<NonZeroUsize>,
    /// Maximum number of requests waiting in this node
    #[arg(long, env = "TENURE_LIMITS_REQUESTS_IN_FLIGHT", value_name = "N")]
    requests_in_flight: Option<NonZeroUsize>,
    /// Maximum number of SMB servers attached to this node
    #[arg(long, env = "TENURE_LIMITS_SERVERS_ATTACHED", value_name = "N")]
    servers_attached: Option<NonZeroUsize>,
    /// Log filter, such as info or warn,raft=debug
    #[arg(long, env = "TENURE_LOG_FILTER", value_name = "FILTER")]
    log_filter: Option<String>,
    /// Format of log lines
    #[arg(long, env = "TENURE_LOG_FORMAT", value_name = "FORMAT", ignore_case = true)]
    log_format: Option<LogFormat>,
    /// Where to send traces of requests, such as http://127.0.0.1:4317
    #[arg(long, env = "TENURE_TRACES_COLLECTOR", value_name = "URL")]
    traces_collector: Option<String>,
    /// Trace one in this many requests
    #[arg(long, env = "TENURE_TRACES_ONE_IN", value_name = "N")]
    traces_one_in: Option<NonZeroU32>,
}

/// Reads `n1=host:port`.
fn member(text: &str) -> Result<(Id, String), String> {
    let (id, address) =
        text.split_once('=').ok_or_else(|| format!("'{text}' is not a valid member: write its id, = and its address"))?;
    Ok((id.trim().parse()?, address.trim().to_owned()))
}

impl Overrides {
    /// The file with what is set here in place of what it says.
    pub(super) fn over(self, mut file: File) -> File {
        file.cluster = self.cluster.or(file.cluster);
        file.node = self.node.or(file.node);
        file.listen = self.listen.or(file.listen);
        file.advertise = self.advertise.or(file.advertise);
        file.data = self.data.or(file.data);
        if !self.join.is_empty() {
            file.join = Some(self.join);
        }
        file.tls = self.tls.or(file.tls);
        file.plaintext = self.plaintext.or(file.plaintext);
        file.chaos_may_break_this_node = self.chaos_may_break_this_node.or(file.chaos_may_break_this_node);
        file.http.listen = self.http_listen.or(file.http.listen);
        file.http.plaintext = self.http_plaintext.or(file.http.plaintext);
        file.admin.listen = self.admin_listen.or(file.admin.listen);
        if !self.members.is_empty() {
            file.members = Some(self.members.into_iter().collect());
        }
        file.break_timeout = self.break_timeout.or(file.break_timeout);
        file.persistent_lease_break_timeout = self.persistent_lease_break_timeout.or(file.persistent_lease_break_timeout);
        file.persistent_oplock_break_timeout = self.persistent_oplock_break_timeout.or(file.persistent_oplock_break_timeout);
        file.recall_timeout = self.recall_timeout.or(file.recall_timeout);
        file.durable_timeout = self.durable_timeout.or(file.durable_timeout);
        file.timeouts_until_barred = self.timeouts_until_barred.or(file.timeouts_until_barred);
        file.barred_for = self.barred_for.or(file.barred_for);
        file.rule_level = self.rule_level.or(file.rule_level);
        file.scan_interval = self.scan_interval.or(file.scan_interval);
        file.checkpoint_interval = self.checkpoint_interval.or(file.checkpoint_interval);
        file.segment = self.segment.or(file.segment);
        file.snapshot_entries = self.snapshot_entries.or(file.snapshot_entries);
        file.timings.heartbeat = self.heartbeat.or(file.timings.heartbeat);
        file.timings.election_min = self.election_min.or(file.timings.election_min);
        file.timings.election_max = self.election_max.or(file.timings.election_max);
        file.timings.request = self.request.or(file.timings.request);
        file.limits.mailbox_effects = self.mailbox_effects.or(file.limits.mailbox_effects);
        file.limits.requests_in_flight = self.requests_in_flight.or(file.limits.requests_in_flight);
        file.limits.servers_attached = self.servers_attached.or(file.limits.servers_attached);
        file.log.filter = self.log_filter.or(file.log.filter);
        file.log.format = self.log_format.or(file.log.format);
        file.traces.collector = self.traces_collector.or(file.traces.collector);
        file.traces.one_in = self.traces_one_in.or(file.traces.one_in);
        file
    }
}

/// The `TENURE_` variables of the environment that nothing reads but whose name is nearly one that something does.
pub fn suspicious_variables(known: &[String], set: impl IntoIterator<Item = String>) -> Vec<(String, String)> {
    let known = || known.iter().map(String::as_str);
    set.into_iter()
        .filter(|name| name.starts_with("TENURE_") && known().all(|other| other != name))
        .filter_map(|name| {
            let lower: Vec<String> = known().map(str::to_ascii_lowercase).collect();
            let near = tenure_catalog::nearest(&name, lower.iter().map(String::as_str))?.to_ascii_uppercase();
            Some((name, near))
        })
        .collect()
}
