//! Defaults, and the relations that hold between values.

use std::collections::BTreeMap;
use std::num::{NonZeroU32, NonZeroU64, NonZeroUsize};
use std::path::PathBuf;
use std::time::Duration;

use lease::Settings;
use lease::limits::{BARRED_MAX, BREAK_TIMEOUT_MAX, DURABLE_TIMEOUT_MAX};
use raft::types::NodeId;

use super::file::{self, File};
use super::nfs::Nfs;
use super::place::{self, Place, is_address};
use super::share::{NamedShare, shares};
use super::smb::Smb;
use super::{Config, ConfigError, Period, Size, Traces, exposure, log_filter};

pub(super) const RULE_LEVEL: NonZeroU32 = NonZeroU32::new(lease::RULE_LEVEL).expect("not zero");
pub(super) const SCAN_INTERVAL: Duration = Duration::from_secs(1);
pub(super) const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(10);
pub(super) const SEGMENT: u64 = 64 << 20;
pub(super) const SNAPSHOT_ENTRIES: NonZeroU64 = NonZeroU64::new(500_000).expect("not zero");
pub(super) const HEARTBEAT: Duration = Duration::from_millis(50);
pub(super) const ELECTION_MIN: Duration = Duration::from_millis(150);
pub(super) const ELECTION_MAX: Duration = Duration::from_millis(250);
pub(super) const REQUEST: Duration = Duration::from_secs(10);
pub(super) const SILENCE: Duration = Duration::from_secs(5);
pub(super) const MAILBOX_EFFECTS: NonZeroUsize = NonZeroUsize::new(16_384).expect("not zero");
pub(super) const REQUESTS_IN_FLIGHT: NonZeroUsize = NonZeroUsize::new(65_536).expect("not zero");
pub(super) const SERVERS_ATTACHED: NonZeroUsize = NonZeroUsize::new(1024).expect("not zero");

/// The kernel counts the lifetime of a pool address in whole seconds, and a change of the catalog waits for a silent node for no longer.
const SILENCES: std::ops::RangeInclusive<Duration> = Duration::from_secs(3)..=Duration::from_secs(5);
/// A segment must hold at least a few of the largest entries, and a node must be able to create two of them.
const SEGMENT_MIN: u64 = 4 << 20;
const SEGMENT_MAX: u64 = 1 << 30;
/// The name of a cluster is printed in tables and logs.
pub(crate) const CLUSTER_BYTES_MAX: usize = 64;
/// More voters make every answer slower and none safer.
const MEMBERS_MAX: usize = 9;

/// The usual places of data and of mounts. `package/cluster.conf` lets the service write to the same ones.
pub(super) const SHARE_ROOTS: [&str; 9] =
    ["/srv", "/mnt", "/media", "/home", "/data", "/export", "/exports", "/shares", "/volumes"];

/// The faults of a configuration, in the order in which they were found.
#[derive(Debug, Default)]
pub(super) struct Faults(Vec<ConfigError>);

impl Faults {
    /// Notes what `otherwise` says, unless the relation holds.
    pub(super) fn unless(&mut self, relation: bool, otherwise: impl FnOnce() -> String) {
        if !relation {
            self.0.push(ConfigError::Relation(otherwise()));
        }
    }

    /// The value, if there is one.
    pub(super) fn note<T>(&mut self, result: Result<T, ConfigError>) -> Option<T> {
        result.map_err(|fault| self.0.push(fault)).ok()
    }
}

impl Config {
    /// The configuration that a file with all its overrides describes, and every fault. There is no configuration if a fault leaves a needed value open.
    pub(super) fn examined(file: File) -> (Option<Config>, Vec<ConfigError>) {
        let mut faults = Faults::default();
        let config = Config::made(file, &mut faults);
        if let Some(config) = &config {
            names(config, &mut faults);
            addresses(config, &mut faults);
            exposure::others(config, &mut faults);
            membership(config, &mut faults);
            timings(config, &mut faults);
            waits(config, &mut faults);
            exposure::clients(config, &mut faults);
            super::nfs::check(config, &mut faults);
            super::snapshots::check(config, &mut faults);
            super::fence::check(config, &mut faults);
            super::backup::check(config, &mut faults);
        }
        (config, faults.0)
    }

    /// Each value by itself, with defaults for what is not said.
    fn made(file: File, faults: &mut Faults) -> Option<Config> {
        let period = |value: Option<Period>, default: Duration| value.map_or(default, |Period(value)| value);
        let written = faults.note(file.listen.ok_or_else(|| missing("listen")));
        let node = faults.note(file.node.ok_or_else(|| missing("node")));
        let cluster = faults.note(file.cluster.ok_or_else(|| missing("cluster")));
        let data = faults.note(file.data.ok_or_else(|| missing("data")));
        let mut resolve = |key, place: Option<&Place>| place.and_then(|place| faults.note(place.resolve(key)));
        let listen = resolve("listen", written.as_ref());
        let (http, admin) =
            (resolve("http.listen", file.http.listen.as_ref()), resolve("admin.listen", file.admin.listen.as_ref()));
        let front = file.smb.as_ref().and_then(|smb| resolve("smb.listen", Some(&smb.listen)));
        let nfs = file.nfs.as_ref().map(|nfs| Nfs::read(nfs, resolve("nfs.listen", nfs.listen.as_ref()), front));
        let (cluster, node, written, listen, data) = (cluster?, node?.0, written?, listen?, data?);
        let members: BTreeMap<NodeId, String> =
            file.members.unwrap_or_default().into_iter().map(|(id, address)| (id.0, address)).collect();
        let advertise = file.advertise.unwrap_or_else(|| written.advertised(listen, members.get(&node)));
        let (members, join) = joining(node, &advertise, members, file.join.unwrap_or_default(), faults);
        let rules = Settings::default();
        Some(Config {
            cluster,
            node,
            listen,
            advertise,
            data,
            join,
            tls: file.tls,
            share_roots: file.share_roots.unwrap_or_else(|| SHARE_ROOTS.map(PathBuf::from).into()),
            plaintext: file.plaintext.unwrap_or_default(),
            chaos_may_break_this_node: file.chaos_may_break_this_node.unwrap_or_default(),
            http,
            http_plaintext: file.http.plaintext.unwrap_or_default(),
            admin,
            rules: Settings {
                break_timeout: period(file.break_timeout, rules.break_timeout),
                persistent_lease_break_timeout: period(file.persistent_lease_break_timeout, rules.persistent_lease_break_timeout),
                persistent_oplock_break_timeout: period(
                    file.persistent_oplock_break_timeout,
                    rules.persistent_oplock_break_timeout,
                ),
                recall_timeout: period(file.recall_timeout, rules.recall_timeout),
                durable_timeout: period(file.durable_timeout, rules.durable_timeout),
                timeouts_until_barred: file.timeouts_until_barred.unwrap_or(rules.timeouts_until_barred),
                barred_for: period(file.barred_for, rules.barred_for),
                shares: BTreeMap::new(),
            },
            shares: faults.note(shares(file.share)).unwrap_or_default(),
            nfs,
            snapshots: file.snapshots,
            fence: file.fence,
            backup: file.backup,
            restore_id: file.restore_id,
            smb: file.smb.zip(front).map(|(written, listen)| Smb::read(written, listen, node)),
            rule_level: file.rule_level.unwrap_or(RULE_LEVEL),
            scan_interval: period(file.scan_interval, SCAN_INTERVAL),
            checkpoint_interval: period(file.checkpoint_interval, CHECKPOINT_INTERVAL),
            segment: file.segment.map_or(SEGMENT, |Size(bytes)| bytes),
            snapshot_entries: file.snapshot_entries.unwrap_or(SNAPSHOT_ENTRIES),
            members,
            heartbeat: period(file.timings.heartbeat, HEARTBEAT),
            election_min: period(file.timings.election_min, ELECTION_MIN),
            election_max: period(file.timings.election_max, ELECTION_MAX),
            request: period(file.timings.request, REQUEST),
            silence: period(file.timings.silence, SILENCE),
            mailbox_effects: file.limits.mailbox_effects.unwrap_or(MAILBOX_EFFECTS),
            requests_in_flight: file.limits.requests_in_flight.unwrap_or(REQUESTS_IN_FLIGHT),
            servers_attached: file.limits.servers_attached.unwrap_or(SERVERS_ATTACHED),
            log_filter: faults.note(log_filter::read(file.log.filter.as_deref())).unwrap_or_else(|| log_filter::DEFAULT.to_owned()),
            log_format: file.log.format.unwrap_or_default(),
            traces: faults.note(traces(file.traces)).flatten(),
        })
    }
}

/// The first members, or whom the node asks to be added to them.
fn joining(
    node: NodeId,
    advertise: &str,
    members: BTreeMap<NodeId, String>,
    join: Vec<String>,
    faults: &mut Faults,
) -> (BTreeMap<NodeId, String>, Vec<String>) {
    // A node that is not one of the first members is to be added to their cluster.
    let joins = join.is_empty() && !members.is_empty() && !members.contains_key(&node);
    let (members, mut join) = if joins { (BTreeMap::new(), members.into_values().collect()) } else { (members, join) };
    let joined = !join.is_empty();
    // A node that replaces a lost one has its address, and asks the others to be added.
    join.retain(|address| address != advertise);
    faults.unless(!joined || !join.is_empty(), || {
        format!("{node} has no node to join: its own address ({advertise}) is the only one configured")
    });
    (members, join)
}

/// Where traces go, if somebody collects them.
fn traces(written: file::Traces) -> Result<Option<Traces>, ConfigError> {
    let file::Traces { collector, one_in } = written;
    let Some(collector) = collector else {
        hold(one_in.is_none(), || {
            "traces.one_in is set, but traces.collector is not: set it to the address of a collector".to_owned()
        })?;
        return Ok(None);
    };
    hold(collector.strip_prefix("http://").is_some_and(|address| is_address(address.trim_end_matches('/'))), || {
        format!(
            "traces.collector ({collector}) must be http://host:port, as in http://127.0.0.1:4317: use a nearby collector, which \
             can forward the traces"
        )
    })?;
    Ok(Some(Traces { collector, one_in: one_in.unwrap_or(NonZeroU32::MIN) }))
}

fn missing(key: &'static str) -> ConfigError {
    let (example, variable, flag) = match key {
        "cluster" => ("cluster = \"nas-east\"", "TENURE_CLUSTER", "--cluster"),
        "node" => ("node = \"n1\"", "TENURE_NODE", "--node"),
        "listen" => ("listen = \"10.0.0.1:7101\"", "TENURE_LISTEN", "--listen"),
        "data" => ("data = \"/var/lib/tenure\"", "TENURE_DATA", "--data"),
        other => unreachable!("'{other}' has a default"),
    };
    ConfigError::Missing { key, example, variable, flag }
}

/// `Ok` if the relation holds, else what it says.
fn hold(relation: bool, otherwise: impl FnOnce() -> String) -> Result<(), ConfigError> {
    if relation { Ok(()) } else { Err(ConfigError::Relation(otherwise())) }
}

fn names(config: &Config, faults: &mut Faults) {
    let name = &config.cluster;
    faults.unless(!name.trim().is_empty(), || "cluster must have a name: it keeps the nodes of two clusters apart".to_owned());
    faults.unless(name.len() <= CLUSTER_BYTES_MAX && !name.chars().any(char::is_control), || {
        format!("cluster must be at most {CLUSTER_BYTES_MAX} bytes of printable text, and it has {}", name.len())
    });
    faults.unless(config.rule_level.get() >= lease::SERVING_SINCE, || {
        format!(
            "rule_level ({}) is too low: this version serves clients only from level {} on; remove the key",
            config.rule_level,
            lease::SERVING_SINCE
        )
    });
    faults.unless(config.rule_level <= RULE_LEVEL, || {
        format!("rule_level ({}) is too high: this version supports lease rules up to level {RULE_LEVEL}", config.rule_level)
    });
    faults.unless(!config.data.as_os_str().is_empty(), || "data must name a folder".to_owned());
    faults.unless((SEGMENT_MIN..=SEGMENT_MAX).contains(&config.segment), || {
        format!("segment ({}) must lie between {} and {}", Size(config.segment), Size(SEGMENT_MIN), Size(SEGMENT_MAX))
    });
}

fn addresses(config: &Config, faults: &mut Faults) {
    let anywhere = config.listen.ip().is_unspecified();
    faults.unless(!(anywhere && config.advertise == config.listen.to_string()), || {
        format!(
            "listen ({}) is every address of this machine: set advertise to the address at which other nodes reach this one",
            config.listen
        )
    });
    let advertised = std::iter::once(("advertise".to_owned(), &config.advertise));
    let joined = config.join.iter().map(|address| ("join".to_owned(), address));
    for (key, address) in
        advertised.chain(joined).chain(config.members.iter().map(|(id, address)| (format!("members.{id}"), address)))
    {
        faults.unless(is_address(address), || {
            format!("{key} ({address}) must be host:port, without a scheme, as in {}", place::meant(address, 7101))
        });
    }
}

fn membership(config: &Config, faults: &mut Faults) {
    let (node, members) = (config.node, &config.members);
    if !config.join.is_empty() {
        faults.unless(members.is_empty(), || {
            format!(
                "join is set and members names {} nodes: a node either forms a cluster with others or is added to one",
                members.len()
            )
        });
        return;
    }
    if members.is_empty() {
        faults.unless(false, || {
            "members is empty: name the first members of the cluster, or set join to nodes of a running cluster to be added to it"
                .to_owned()
        });
        return;
    }
    faults.unless(members.len() <= MEMBERS_MAX, || {
        format!("members names {} nodes; a cluster has at most {MEMBERS_MAX}", members.len())
    });
    let own = members.get(&node);
    faults.unless(own == Some(&config.advertise), || {
        format!(
            "members.{node} ({}) must be the address that this node advertises ({})",
            own.map_or("", String::as_str),
            config.advertise
        )
    });
    let mut seen: BTreeMap<&str, NodeId> = BTreeMap::new();
    for (id, address) in members {
        let first = seen.insert(address, *id);
        faults.unless(first.is_none(), || {
            format!("members.{} and members.{id} have the same address ({address})", first.unwrap_or(*id))
        });
    }
}

/// Two timings that must be in this order, with how much of the one the other must hold.
fn at_least(faults: &mut Faults, (name, value): (&str, Duration), factor: u32, (other, bound): (&str, Duration), why: &str) {
    faults.unless(value >= bound * factor, || {
        let times = if factor == 1 { String::new() } else { format!("{factor} times ") };
        format!("{name} ({}) must be at least {times}{other} ({}): {why}", Period(value), Period(bound))
    });
}

fn timings(config: &Config, faults: &mut Faults) {
    let millisecond = Duration::from_millis(1);
    for (name, value) in [
        ("timings.heartbeat", config.heartbeat),
        ("scan_interval", config.scan_interval),
        ("checkpoint_interval", config.checkpoint_interval),
    ] {
        at_least(faults, (name, value), 1, ("the clock resolution", millisecond), "it cannot be zero");
    }
    faults.unless(SILENCES.contains(&config.silence), || {
        format!("timings.silence ({}) must be from 3s to 5s, such as \"3s\"", Period(config.silence))
    });
    let (heartbeat, min, max) = (config.heartbeat, config.election_min, config.election_max);
    at_least(
        faults,
        ("timings.election_min", min),
        2,
        ("timings.heartbeat", heartbeat),
        "one late heartbeat must not cause an election",
    );
    faults.unless(max > min, || {
        format!(
            "timings.election_max ({}) must be more than timings.election_min ({}): equal election timeouts cause split votes",
            Period(max),
            Period(min)
        )
    });
    at_least(
        faults,
        ("timings.request", config.request),
        2,
        ("timings.election_max", max),
        "a request must be able to outlast an election",
    );
}

/// How long others are waited for.
fn waits(config: &Config, faults: &mut Faults) {
    let Settings {
        break_timeout,
        persistent_lease_break_timeout,
        persistent_oplock_break_timeout,
        recall_timeout,
        durable_timeout,
        timeouts_until_barred: _,
        barred_for,
        shares: _,
    } = config.rules;
    for (name, value, most) in [
        ("break_timeout", break_timeout, BREAK_TIMEOUT_MAX),
        ("persistent_lease_break_timeout", persistent_lease_break_timeout, BREAK_TIMEOUT_MAX),
        ("persistent_oplock_break_timeout", persistent_oplock_break_timeout, BREAK_TIMEOUT_MAX),
        ("recall_timeout", recall_timeout, BREAK_TIMEOUT_MAX),
        ("durable_timeout", durable_timeout, DURABLE_TIMEOUT_MAX),
        ("barred_for", barred_for, BARRED_MAX),
    ] {
        wait(config, name, value, most, faults);
    }
    for NamedShare { name: share, settings, served: _ } in config.shares.values() {
        for (name, value, most) in [
            ("break_timeout", settings.break_timeout, BREAK_TIMEOUT_MAX),
            ("persistent_lease_break_timeout", settings.persistent_lease_break_timeout, BREAK_TIMEOUT_MAX),
            ("persistent_oplock_break_timeout", settings.persistent_oplock_break_timeout, BREAK_TIMEOUT_MAX),
            ("durable_timeout", settings.durable_timeout, DURABLE_TIMEOUT_MAX),
        ] {
            if let Some(value) = value {
                wait(config, &format!("share.{name} of '{share}'"), value, most, faults);
            }
        }
    }
}

fn wait(config: &Config, name: &str, value: Duration, most: Duration, faults: &mut Faults) {
    let own = (name, value);
    at_least(faults, own, 1, ("scan_interval", config.scan_interval), "timeouts are checked only once per scan");
    at_least(faults, own, 1, ("timings.election_max", config.election_max), "a client must not time out because of an election");
    faults.unless(value <= most, || format!("{name} ({}) must be at most {}", Period(value), Period(most)));
}
