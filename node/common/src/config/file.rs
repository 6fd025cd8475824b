//! The configuration as it is written: every key optional, nothing checked beyond its kind of value.

use std::collections::BTreeMap;
use std::num::{NonZeroU32, NonZeroU64, NonZeroUsize};
use std::path::PathBuf;

use raft::types::NodeId;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::place::{self, Place};
use super::share::Share;
use super::smb_limits::SmbLimits;
use super::{Period, Size};

/// The file, and after merging with environment and flags the whole configuration. Its keys are documented in
/// docs/configuration.md.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct File {
    pub(super) cluster: Option<String>,
    pub(super) restore_id: Option<NonZeroU32>,
    pub(super) node: Option<Id>,
    pub(super) listen: Option<Place>,
    pub(super) advertise: Option<String>,
    pub(super) data: Option<PathBuf>,
    pub(super) join: Option<Vec<String>>,
    pub(super) tls: Option<PathBuf>,
    pub(super) share_roots: Option<Vec<PathBuf>>,
    pub(super) plaintext: Option<bool>,
    pub(super) chaos_may_break_this_node: Option<bool>,
    pub(super) break_timeout: Option<Period>,
    pub(super) persistent_lease_break_timeout: Option<Period>,
    pub(super) persistent_oplock_break_timeout: Option<Period>,
    pub(super) recall_timeout: Option<Period>,
    pub(super) durable_timeout: Option<Period>,
    pub(super) timeouts_until_barred: Option<u32>,
    pub(super) barred_for: Option<Period>,
    pub(super) rule_level: Option<NonZeroU32>,
    pub(super) scan_interval: Option<Period>,
    pub(super) checkpoint_interval: Option<Period>,
    pub(super) segment: Option<Size>,
    pub(super) snapshot_entries: Option<NonZeroU64>,
    pub(super) members: Option<BTreeMap<Id, String>>,
    pub(super) timings: Timings,
    pub(super) limits: Limits,
    pub(super) log: Log,
    pub(super) traces: Traces,
    pub(super) http: Http,
    pub(super) admin: Extra,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) smb: Option<Smb>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) nfs: Option<super::nfs::Written>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) snapshots: Option<super::SnapshotCommands>,
    pub(super) fence: super::FenceCommands,
    pub(super) backup: super::backup::Backup,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) share: Vec<Share>,
}

/// How fast the nodes of the cluster expect each other to be.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Timings {
    pub(super) heartbeat: Option<Period>,
    pub(super) election_min: Option<Period>,
    pub(super) election_max: Option<Period>,
    pub(super) request: Option<Period>,
    pub(super) silence: Option<Period>,
}

/// How much of a thing one node takes on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Limits {
    pub(super) mailbox_effects: Option<NonZeroUsize>,
    pub(super) requests_in_flight: Option<NonZeroUsize>,
    pub(super) servers_attached: Option<NonZeroUsize>,
}

/// The page for browsers, and what machines ask for over HTTP.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Http {
    pub(super) listen: Option<Place>,
    pub(super) plaintext: Option<bool>,
}

/// A listener beside the one that every node has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Extra {
    pub(super) listen: Option<Place>,
}

/// This node's own SMB front end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Smb {
    #[serde(deserialize_with = "place::of_smb")]
    pub(super) listen: Place,
    pub(super) addresses: Option<Vec<super::smb::Text<pool::PoolAddress>>>,
    pub(super) multichannel: Option<Vec<super::smb::Text<pool::Selector>>>,
    pub(super) server: Option<NonZeroU64>,
    pub(super) users: Option<PathBuf>,
    pub(super) name: Option<String>,
    pub(super) signing_required: Option<bool>,
    pub(super) test_controls: Option<bool>,
    pub(super) test_runner: Option<PathBuf>,
    pub(super) witness: Option<std::net::SocketAddr>,
    #[serde(default)]
    pub(super) limits: SmbLimits,
    pub(super) domain: Option<Domain>,
}

/// The domain whose users log on with Kerberos.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Domain {
    pub(super) keytab: PathBuf,
    pub(super) ntlm: Option<bool>,
    pub(super) sid_map: Option<PathBuf>,
    #[serde(default)]
    pub(super) controllers: Vec<String>,
    #[serde(default)]
    pub(super) winbind: bool,
}

/// What is logged, and how.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Log {
    pub(super) filter: Option<String>,
    pub(super) format: Option<LogFormat>,
}

/// What is traced, and who collects it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Traces {
    pub(super) collector: Option<String>,
    pub(super) one_in: Option<NonZeroU32>,
}

/// The shape of a log line.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// A line for people.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

impl<'de> Deserialize<'de> for LogFormat {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<LogFormat, D::Error> {
        let text = String::deserialize(deserializer)?;
        <LogFormat as clap::ValueEnum>::from_str(text.trim(), true)
            .map_err(|_| de::Error::custom(format!("'{text}' is neither text nor json")))
    }
}

/// A node id in its text form.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Id(pub NodeId);

impl std::str::FromStr for Id {
    type Err = String;

    fn from_str(text: &str) -> Result<Id, String> {
        match text.trim().to_ascii_lowercase().parse::<NodeId>() {
            Ok(id) if id.get() > 0 => Ok(Id(id)),
            Ok(_) | Err(_) => Err(format!("'{text}' is not a node id: write n and a number from 1 on, as in \"n1\"")),
        }
    }
}

impl std::fmt::Display for Id {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for Id {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Id {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Id, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}
