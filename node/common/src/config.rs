//! The configuration of a node: read from a file, overridden by environment and flags, and checked as a whole before anything runs.

mod backup;
mod check;
mod error;
mod exposure;
mod fence;
mod file;
mod local;
pub mod log_filter;
mod loose;
mod nfs;
mod overrides;
mod place;
mod placeholder;
mod read;
mod share;
mod smb;
mod smb_limits;
mod snapshots;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::{NonZeroU32, NonZeroU64, NonZeroUsize};
use std::path::{Path, PathBuf};
use std::time::Duration;

use lease::{Settings, ShareId};
use raft::types::NodeId;

use self::place::Place;
use self::placeholder::filled;
use self::share::Share;

pub(crate) use self::check::CLUSTER_BYTES_MAX;
pub use self::nfs::Nfs;
pub use error::ConfigError;
pub use fence::FenceCommands;
pub use file::{File, Id, LogFormat};
pub use local::{DEFAULT_FILE, LocalNode, OPERATOR_FOLDER};
pub use overrides::{Overrides, suspicious_variables};
pub use place::{endpoint, is_address};
pub use share::{NamedShare, share_record};
pub use smb::Smb;
pub use snapshots::SnapshotCommands;
pub use tenure_catalog::{Period, Size, truth};

/// What a node runs with. Each value is possible, and they go together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// Name of the cluster, from which its id is derived.
    pub cluster: String,
    /// Tells a restored cluster from the earlier ones of its name.
    pub restore_id: Option<NonZeroU32>,
    /// This node.
    pub node: NodeId,
    /// Where it listens.
    pub listen: SocketAddr,
    /// Where others reach it, as `host:port`.
    pub advertise: String,
    /// Folder of the log and the table.
    pub data: PathBuf,
    /// Nodes of the running cluster that it waits to be added to; empty when it forms one.
    pub join: Vec<String>,
    /// Folder with its certificates; none for plain text.
    pub tls: Option<PathBuf>,
    /// The folders below which the catalog may have shares.
    pub share_roots: Vec<PathBuf>,
    /// Whether plain text is allowed where other machines reach the node.
    pub plaintext: bool,
    /// Whether operators may have it break itself.
    pub chaos_may_break_this_node: bool,
    /// Where the status page, health and metrics are served over HTTP.
    pub http: Option<SocketAddr>,
    /// Whether other machines may reach that.
    pub http_plaintext: bool,
    /// Where operators are served, if not where everybody is.
    pub admin: Option<SocketAddr>,
    /// What holds for the rules while this node leads, but for the shares.
    pub rules: Settings,
    /// What is set for single shares.
    pub shares: BTreeMap<ShareId, NamedShare>,
    /// This node's own SMB front end; none if other SMB servers alone use the cluster.
    pub smb: Option<Smb>,
    /// Its NFS server, if it has one.
    pub nfs: Option<Nfs>,
    /// The programs that make and remove snapshots.
    pub snapshots: Option<SnapshotCommands>,
    /// The programs that fence other machines.
    pub fence: FenceCommands,
    /// Where and how often it saves the table.
    pub backup: backup::Backup,
    /// The newest level of the lease rules that the cluster may follow while this node is a member.
    pub rule_level: NonZeroU32,
    /// How often the break scanner looks.
    pub scan_interval: Duration,
    /// How often the lease table is written behind the log.
    pub checkpoint_interval: Duration,
    /// Bytes of one file of the log.
    pub segment: u64,
    /// Entries of the log after which a snapshot is written.
    pub snapshot_entries: NonZeroU64,
    /// The first members, this node among them; empty when it joins.
    pub members: BTreeMap<NodeId, String>,
    /// How often the leader says that it is there.
    pub heartbeat: Duration,
    /// Shortest silence of the leader after which a node stands for election.
    pub election_min: Duration,
    /// Longest silence of the leader after which a node stands for election.
    pub election_max: Duration,
    /// How long a request may wait for the cluster.
    pub request: Duration,
    /// How long the node's SMB server may be silent before the cluster gives it up.
    pub silence: Duration,
    /// Effects that wait for one attached SMB server.
    pub mailbox_effects: NonZeroUsize,
    /// Requests that wait in this node.
    pub requests_in_flight: NonZeroUsize,
    /// SMB servers attached to this node.
    pub servers_attached: NonZeroUsize,
    /// What is logged.
    pub log_filter: String,
    /// How it is logged.
    pub log_format: LogFormat,
    /// Who is told what requests go through; nobody if there is no collector.
    pub traces: Option<Traces>,
}

/// Where traces go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Traces {
    /// The collector, as `http://host:port`.
    pub collector: String,
    /// One request in so many is traced.
    pub one_in: NonZeroU32,
}

impl Config {
    /// Reads the file, if there is one, lets environment and flags override it, and checks the result.
    pub fn load(path: Option<&Path>, overrides: Overrides) -> Result<Config, ConfigError> {
        let (config, faults) = Config::examine(path, overrides);
        faults.into_iter().next().map_or_else(|| Ok(config.expect("it has no fault")), Err)
    }

    /// Reads the same, and returns every fault. There is no configuration if a fault leaves a needed value open.
    pub fn examine(path: Option<&Path>, overrides: Overrides) -> (Option<Config>, Vec<ConfigError>) {
        let (file, faults) = path.map(read::file).unwrap_or_default();
        Config::completed(file, faults, overrides)
    }

    /// Adds the defaults to a file in which these faults were found.
    fn completed(file: File, mut faults: Vec<ConfigError>, overrides: Overrides) -> (Option<Config>, Vec<ConfigError>) {
        let (config, more) = Config::examined(overrides.over(file));
        // A key that is missing because its value was wrong is no second fault.
        let more = more.into_iter().filter(|fault| !faults.iter().any(|known| known.explains(fault))).collect::<Vec<_>>();
        faults.extend(more);
        (config, faults)
    }

    /// A configuration in which every key has a value, as the documents show it.
    pub fn example() -> Config {
        let node = NodeId::new;
        let members = [1, 2, 3].map(|n| (node(n), format!("10.0.0.{n}:7101")));
        Config {
            cluster: "nas-east".to_owned(),
            restore_id: NonZeroU32::new(271_828),
            node: node(1),
            listen: SocketAddr::from(([10, 0, 0, 1], 7101)),
            advertise: "10.0.0.1:7101".to_owned(),
            data: PathBuf::from("/var/lib/tenure"),
            join: Vec::new(),
            tls: Some(PathBuf::from("/etc/tenure/tls")),
            share_roots: check::SHARE_ROOTS.map(PathBuf::from).into(),
            plaintext: false,
            chaos_may_break_this_node: false,
            http: Some(SocketAddr::from(([127, 0, 0, 1], 7102))),
            http_plaintext: false,
            admin: Some(SocketAddr::from(([127, 0, 0, 1], 7103))),
            rules: Settings::default(),
            shares: BTreeMap::from([Share::example()]),
            smb: Some(Smb::example()),
            nfs: Some(Nfs::example()),
            snapshots: Some(SnapshotCommands::example()),
            fence: FenceCommands::example(),
            backup: backup::Backup::example(),
            rule_level: check::RULE_LEVEL,
            scan_interval: check::SCAN_INTERVAL,
            checkpoint_interval: check::CHECKPOINT_INTERVAL,
            segment: check::SEGMENT,
            snapshot_entries: check::SNAPSHOT_ENTRIES,
            members: members.into_iter().collect(),
            heartbeat: check::HEARTBEAT,
            election_min: check::ELECTION_MIN,
            election_max: check::ELECTION_MAX,
            request: check::REQUEST,
            silence: check::SILENCE,
            mailbox_effects: check::MAILBOX_EFFECTS,
            requests_in_flight: check::REQUESTS_IN_FLIGHT,
            servers_attached: check::SERVERS_ATTACHED,
            log_filter: log_filter::DEFAULT.to_owned(),
            log_format: LogFormat::Text,
            traces: Some(Traces { collector: "http://127.0.0.1:4317".to_owned(), one_in: NonZeroU32::MIN }),
        }
    }

    /// The configuration as a file that says the same, with every key.
    pub(crate) fn to_file(&self) -> File {
        File {
            cluster: Some(self.cluster.clone()),
            restore_id: self.restore_id,
            node: Some(Id(self.node)),
            listen: Some(self.listen.into()),
            advertise: Some(self.advertise.clone()),
            data: Some(self.data.clone()),
            join: Some(self.join.clone()),
            tls: self.tls.clone(),
            share_roots: Some(self.share_roots.clone()),
            plaintext: Some(self.plaintext),
            chaos_may_break_this_node: Some(self.chaos_may_break_this_node),
            break_timeout: Some(Period(self.rules.break_timeout)),
            persistent_lease_break_timeout: Some(Period(self.rules.persistent_lease_break_timeout)),
            persistent_oplock_break_timeout: Some(Period(self.rules.persistent_oplock_break_timeout)),
            recall_timeout: Some(Period(self.rules.recall_timeout)),
            durable_timeout: Some(Period(self.rules.durable_timeout)),
            timeouts_until_barred: Some(self.rules.timeouts_until_barred),
            barred_for: Some(Period(self.rules.barred_for)),
            rule_level: Some(self.rule_level),
            scan_interval: Some(Period(self.scan_interval)),
            checkpoint_interval: Some(Period(self.checkpoint_interval)),
            segment: Some(Size(self.segment)),
            snapshot_entries: Some(self.snapshot_entries),
            members: Some(self.members.iter().map(|(id, address)| (Id(*id), address.clone())).collect()),
            timings: file::Timings {
                heartbeat: Some(Period(self.heartbeat)),
                election_min: Some(Period(self.election_min)),
                election_max: Some(Period(self.election_max)),
                request: Some(Period(self.request)),
                silence: Some(Period(self.silence)),
            },
            limits: file::Limits {
                mailbox_effects: Some(self.mailbox_effects),
                requests_in_flight: Some(self.requests_in_flight),
                servers_attached: Some(self.servers_attached),
            },
            log: file::Log { filter: Some(self.log_filter.clone()), format: Some(self.log_format) },
            traces: file::Traces {
                collector: self.traces.as_ref().map(|traces| traces.collector.clone()),
                one_in: self.traces.as_ref().map(|traces| traces.one_in),
            },
            http: file::Http { listen: self.http.map(Place::from), plaintext: Some(self.http_plaintext) },
            admin: file::Extra { listen: self.admin.map(Place::from) },
            smb: self.smb.as_ref().map(Smb::written),
            nfs: self.nfs.map(Nfs::written),
            snapshots: self.snapshots.clone(),
            fence: self.fence.clone(),
            backup: self.backup.clone(),
            share: self.shares.iter().map(|(id, share)| Share::written(*id, share)).collect(),
        }
    }

    /// What holds for the rules while this node leads.
    pub fn settings(&self) -> Settings {
        let shares = self.shares.iter().map(|(id, share)| (*id, share.settings.clone())).collect();
        Settings { shares, ..self.rules.clone() }
    }

    /// The configuration as TOML.
    pub fn to_toml(&self) -> String {
        toml::to_string(&self.to_file()).expect("a configuration can be written as TOML")
    }
}

#[cfg(test)]
#[path = "config/config_tests.rs"]
mod tests;
