//! The configuration files of a cluster under test.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// What a cluster under test runs with.
#[derive(Debug, Clone)]
pub struct Options {
    /// How many nodes.
    pub nodes: usize,
    /// The cluster's name.
    pub name: String,
    /// How long a client has to acknowledge a break.
    pub break_timeout: Duration,
    /// How often the break scanner looks.
    pub scan_interval: Duration,
    /// How often the table is written behind the log.
    pub checkpoint_interval: Duration,
    /// Shortest and longest silence of the leader before an election; the heartbeat is a third of the shortest.
    pub election: (Duration, Duration),
    /// What is logged.
    pub log: String,
    /// More lines for the top of the configuration file.
    pub extra: String,
    /// Whether everybody has to show a certificate ([`Cluster::dialer`](super::Cluster::dialer)).
    pub tls: bool,
    /// What each node serves over SMB.
    pub smb: Option<Smb>,
    /// A mount of one file system for each node. A share below the first is below its own mount for each node. Empty if all have the same paths.
    pub mounts: Vec<PathBuf>,
    /// Whether the test decides how the nodes' disks sync ([`Cluster::sync`](super::Cluster::sync)).
    pub syncs: bool,
    /// Whether a cluster that is dropped before it is done leaves its folder behind, for a look at what went wrong.
    pub keep_on_drop: bool,
}

/// One folder for each share, served through every node.
#[derive(Debug, Clone)]
pub struct Smb {
    /// Where each node listens.
    pub addresses: Vec<SocketAddr>,
    /// The file of users.
    pub users: PathBuf,
    /// The shares: name, folder, and more lines for each. Whoever does not say who he is may use them, unless those say otherwise.
    pub shares: Vec<(String, PathBuf, String)>,
    /// The socket of who stops and starts nodes when a test asks a front end for it.
    pub runner: Option<PathBuf>,
}

impl Smb {
    /// The tables of the file for one node.
    fn toml(&self, number: u64, mounts: &[PathBuf]) -> String {
        let index = usize::try_from(number - 1).expect("there are few nodes");
        let address = self.addresses.get(index).expect("every node has an address");
        let users = self.users.display().to_string();
        let mut text =
            format!("\n[smb]\nlisten = \"{address}\"\ntest_controls = true\nsigning_required = false\nusers = {users:?}\n");
        if let Some(runner) = &self.runner {
            writeln!(text, "test_runner = {:?}", runner.display().to_string()).expect("writing to a string");
        }
        for ((name, path, more), id) in self.shares.iter().zip(1..) {
            let below = mounts.first().and_then(|first| path.strip_prefix(first).ok());
            let path = below.map_or_else(|| path.clone(), |below| mounts[index].join(below)).display().to_string();
            let anonymous = if more.contains("anonymous") { "" } else { "anonymous = true\n" };
            write!(text, "\n[[share]]\nid = {id}\nname = {name:?}\npath = {path:?}\n{anonymous}{more}\n")
                .expect("writing to a string");
        }
        text
    }
}

impl Default for Options {
    fn default() -> Options {
        Options {
            nodes: 3,
            name: "under-test".to_owned(),
            break_timeout: Duration::from_secs(35),
            scan_interval: Duration::from_secs(1),
            checkpoint_interval: Duration::from_secs(10),
            election: (Duration::from_millis(150), Duration::from_millis(250)),
            log: "info".to_owned(),
            extra: String::new(),
            tls: false,
            smb: None,
            mounts: Vec::new(),
            syncs: false,
            keep_on_drop: true,
        }
    }
}

/// Where the certificates of a node lie that keeps its log in this folder.
pub(super) fn certificates(data: &Path) -> PathBuf {
    data.with_extension("tls")
}

/// The lines of a node's configuration that the options decide.
pub(super) fn toml(options: &Options, number: u64, data: &Path) -> String {
    let millis = |value: Duration| format!("\"{}ms\"", value.as_millis());
    let (least, most) = options.election;
    let mut text = String::new();
    for (key, value) in [
        ("break_timeout", options.break_timeout),
        ("scan_interval", options.scan_interval),
        ("checkpoint_interval", options.checkpoint_interval),
    ] {
        writeln!(text, "{key} = {}", millis(value)).expect("writing to a string");
    }
    if options.tls {
        writeln!(text, "tls = {:?}", certificates(data).display().to_string()).expect("writing to a string");
    }
    text.push_str(&options.extra);
    let smb = options.smb.as_ref().map_or_else(String::new, |smb| smb.toml(number, &options.mounts));
    format!(
        "{text}\n[timings]\nheartbeat = {}\nelection_min = {}\nelection_max = {}\n\n[log]\nfilter = {:?}\n{smb}",
        millis(least / 3),
        millis(least),
        millis(most),
        options.log
    )
}
