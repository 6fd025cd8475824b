//! The arguments of `tenure chaos`.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;

use clap::builder::EnumValueParser;
use clap::{Args, ValueEnum};
use tenure_common::config::{Period, endpoint};
use tenure_common::output::Format;

use super::trimmed::Trimmed;

/// The arguments of `tenure chaos`.
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command")]
pub struct Chaos {
    /// Check from outside: SMB and NFS clients work on real files through all nodes
    #[arg(long, conflicts_with_all = ["clients", "break_timeout"])]
    pub(crate) files: bool,
    /// Storage for --files: one folder for all nodes, or repeated with each node's mount of it. The run uses only a new subfolder
    #[arg(long, value_name = "FOLDER", requires = "files", conflicts_with = "attach")]
    pub(crate) folder: Vec<PathBuf>,
    /// The kinds of share for --files; it serves all that you name at once
    #[arg(long, value_name = "KIND", value_delimiter = ',', default_value = "available", ignore_case = true, requires = "files")]
    share: Vec<ShareKind>,
    /// What the clients of --files do; by default everything
    #[arg(long, value_name = "WORKLOAD", value_delimiter = ',', ignore_case = true, requires = "files")]
    pub(crate) workloads: Vec<Workload>,
    /// Multiplies the pauses of the clients of --files; 0.1 finds the races of one workload quickly
    #[arg(long, value_name = "FACTOR", default_value = "1", value_parser = pace, requires = "files")]
    pub(crate) pace: f64,
    /// How long a client of --files may wait for a final answer, apart from faults of its own node or of all nodes
    #[arg(long, value_name = "TIME", default_value = "60s", requires = "files")]
    pub(crate) wait_max: Period,
    /// Only check the history of an earlier run with --files again
    #[arg(long, value_name = "FILE", requires = "files", conflicts_with_all = ["attach", "folder"])]
    pub(crate) check: Option<PathBuf>,
    /// How many nodes to start: 3 or 5
    #[arg(long, value_name = "N", default_value = "3", value_parser = nodes)]
    pub(crate) nodes: usize,
    /// How long to inject faults
    #[arg(long, value_name = "TIME", default_value = "30s")]
    pub(crate) duration: Period,
    /// Faults to inject; by default all that are possible, or none with --attach
    #[arg(long, value_name = "FAULT", value_delimiter = ',', ignore_case = true, value_parser = Trimmed(EnumValueParser::<Fault>::new()))]
    pub(crate) faults: Vec<Fault>,
    /// Another tenure binary, for the fault `upgrade`: the cluster starts on that build
    #[arg(long, value_name = "PROGRAM", conflicts_with = "attach")]
    pub(crate) other_build: Option<PathBuf>,
    /// Seed for choosing the faults and the clients' requests; random by default
    #[arg(long, value_name = "NUMBER")]
    pub(crate) seed: Option<u64>,
    /// How many SMB clients compete for files
    #[arg(long, value_name = "N", default_value = "12")]
    pub(crate) clients: u64,
    /// Where to write the report (HTML); the history is written beside it, as JSON lines
    #[arg(long, value_name = "FILE", default_value = "tenure-chaos.html")]
    pub(crate) report: PathBuf,
    /// Keep the nodes' logs beside the report even if all checks pass
    #[arg(long)]
    pub(crate) keep_logs: bool,
    /// Lines for people, or one JSON object for scripts
    #[arg(long, short, value_name = "FORMAT", default_value = "table", ignore_case = true)]
    pub(crate) output: Format,
    /// Test a running cluster instead: give all its nodes, as host:port; with --files, their SMB addresses. Inject faults yourself or with --faults
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', value_parser = endpoint, conflicts_with = "nodes")]
    pub(crate) attach: Vec<String>,
    /// Folder with ca.crt, tls.crt and tls.key for --attach; the certificate needs the admin role and unused SMB server ids
    #[arg(long, env = "TENURE_TLS", value_name = "FOLDER")]
    pub(crate) tls: Option<PathBuf>,
    /// Confirm that the test may put load on the cluster of --attach, and inject any --faults into its nodes
    #[arg(long, requires = "attach")]
    pub(crate) yes_use_this_cluster: bool,
    /// The break timeout of the cluster that --attach names
    #[arg(long, value_name = "TIME", default_value = "35s", requires = "attach")]
    pub(crate) break_timeout: Period,
    /// For --files with --attach: the addresses that move between the nodes
    #[arg(long, value_name = "IP", value_delimiter = ',', requires_all = ["files", "attach"])]
    pub(crate) pool: Vec<IpAddr>,
    /// For --files with --attach: two SMB users. The environment variable TENURE_CHAOS_PASSWORD has the password of both
    #[expect(clippy::doc_markdown, reason = "the comment is the flag's help")]
    #[arg(long, value_name = "NAME", value_delimiter = ',', requires_all = ["files", "attach"])]
    pub(crate) users: Vec<String>,
    /// For --files with --attach: a script announces each fault on standard input, and ends the run
    #[arg(long, requires_all = ["files", "attach"], conflicts_with_all = ["duration", "output"])]
    pub(crate) driven: bool,
    /// For --files with --attach: the rule level of the older build that the nodes run at first
    #[arg(long, value_name = "LEVEL", requires_all = ["files", "attach"], value_parser = clap::value_parser!(u32).range(i64::from(lease::SERVING_SINCE)..))]
    pub(crate) old_rule_level: Option<u32>,
    /// For --files with --attach: SMB clients flush their writes, because a fault can discard a mount's cache
    #[arg(long, requires_all = ["files", "attach"])]
    pub(crate) flush: bool,
}

impl Chaos {
    /// The kinds of share, each of them once.
    pub(crate) fn shares(&self) -> Vec<ShareKind> {
        Vec::from_iter(self.share.iter().copied().collect::<BTreeSet<_>>())
    }
}

/// The share that `--files` tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ShareKind {
    /// A share without early answers; clients have durable handles
    Plain,
    /// A continuously available share; clients have persistent handles
    #[value(alias = "continuously-available", alias = "continuously_available")]
    Available,
    /// A share with early answers
    #[value(alias = "early-answers", alias = "early_answers")]
    Early,
}

impl fmt::Display for ShareKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

/// What the clients of `--files` do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Workload {
    /// Write records of a file, and read them through all nodes
    Registers,
    /// Write into a client's cache under a lease, and read that through another node
    CachedWrites,
    /// Cache a file under an NFS delegation until its recall
    Delegations,
    /// Copy a range on the server, and set an extended attribute
    #[value(name = "nfs-4.2")]
    Nfs42,
    /// Append under a lock, and under an open that shares nothing
    Appends,
    /// Save documents by rename while others read them
    Saves,
    /// Make, rename and delete files while others look for their names
    Names,
    /// Race to make one name
    Claims,
    /// Race to rename or delete one file
    Jobs,
    /// Delete a file while one of its streams is open
    Streams,
    /// Change a file or a folder under another client's lease
    Leases,
    /// Set ACLs, a time and a size while others look
    Metadata,
    /// Keep a handle and its lock through each fault
    Handles,
    /// Write under a lease through each fault
    LeasedWrites,
    /// Copy files through each fault, end each with a FLUSH or COMMIT, and read it back later
    Copies,
}

/// Something that can go wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Fault {
    /// A node is killed with SIGKILL, and starts again
    Kill,
    /// A node is paused for a while (SIGSTOP)
    Pause,
    /// The network cuts off one node, a minority or a majority, fails in one direction, or leaves one node between two sides
    Partition,
    /// Messages between nodes are delayed
    Delay,
    /// A node stops gracefully, and starts again
    Restart,
    /// A node exits because it cannot write to its disk, and starts again when there is space
    DiskFull,
    /// Leadership is transferred to another node
    Transfer,
    /// The nodes restart one by one on this build, then go back one by one to --other-build
    Upgrade,
    /// A node is drained, and resumes. Without --files it is injected only if named
    Drain,
}

impl Fault {
    /// What it is called on the command line.
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }
}

fn nodes(text: &str) -> Result<usize, String> {
    match text.trim() {
        "3" => Ok(3),
        "5" => Ok(5),
        _ => Err("the test cluster must have 3 or 5 nodes".to_owned()),
    }
}

fn pace(text: &str) -> Result<f64, String> {
    let factor = text.trim().parse().ok().filter(|factor| (0.0..=100.0).contains(factor));
    factor.ok_or_else(|| "write a number from 0 to 100, as in 0.5".to_owned())
}
