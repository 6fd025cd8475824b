//! The command line.

pub(crate) mod catalog;
pub(crate) mod cert;
pub(crate) mod cluster;
pub(crate) mod domain;
pub(crate) mod fence;
pub(crate) mod files;
pub(crate) mod operator;
pub(crate) mod setup;
pub(crate) mod snapshot;
pub(crate) mod user;
pub(crate) mod value;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use lease::{Caching, ClientGuid, LeaseKey, ServerId};

use self::catalog::{Apply, Convert, Export, Group, Import, Share};
use self::cert::Cert;
use self::cluster::{Address, Break, Bundle, Node, Server, StatusArgs, Upgrade, Watch};
use self::domain::Domain;
use self::fence::Fence;
use self::files::{File, Session};
use self::operator::{Client, LeaseBreak};
use self::setup::{Init, Join, Restore};
use self::snapshot::Snapshot;
use self::user::User;
use self::value::{FileName, caching, client, file_name, key, server};
use crate::config::{Id, Period, endpoint};
use crate::lab::chaos::args::Chaos;
use crate::lab::demo::Demo;
use crate::output::Format;
use crate::serve::args::Serve;

/// Tenure: leases of SMB clients that survive the loss of a server
#[derive(Debug, Parser)]
#[command(name = "tenure", version, max_term_width = 110, after_help = EXIT_CODES)]
pub(crate) struct Cli {
    /// What to do
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The node that a command asks, unless the machine's own configuration names another.
pub(crate) const DEFAULT_ENDPOINT: &str = "127.0.0.1:7101";

const EXIT_CODES: &str = "\
Exit codes: 0 done, 1 refused or failed, 2 wrong use or configuration, 3 the cluster or a node could not be reached in time.";

/// What the binary can do.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Start three nodes on this machine and watch leases survive the loss of one
    Demo(Demo),
    /// Inject faults into a test cluster on this machine, and check that no client lost anything
    Chaos(Chaos),
    /// Set this machine up as the first node of a new cluster, and print a token for the next one
    Init(Init),
    /// Set this machine up as a further node of the cluster that has made the token
    Join(Join),
    /// Set this machine up as the first node of a lost cluster, from a saved table, and print a token for the next one
    Restore(Restore),
    /// Print a token with which one more machine can join, within an hour
    Token(Remote),
    /// Run a node
    Serve(Box<Serve>),
    /// Add, change, remove or list shares
    #[command(subcommand)]
    Share(Share),
    /// Manage the users that may log on to SMB with a password
    #[command(subcommand)]
    User(User),
    /// Manage groups of those users
    #[command(subcommand)]
    Group(Group),
    /// Print the catalog of shares, users, groups and addresses as TOML
    Export(Export),
    /// Make the catalog equal to a file, all of it or nothing
    Apply(Apply),
    /// Move records from elsewhere into the catalog
    #[command(subcommand)]
    Import(Import),
    /// Convert the metadata that another server has stored with the files
    #[command(subcommand)]
    Convert(Convert),
    /// List the sessions of SMB clients on all nodes
    #[command(subcommand)]
    Session(Session),
    /// Show the cluster: leader, members, how many failures it survives, how many leases it holds
    Status(StatusArgs),
    /// Check the cluster for current and upcoming problems
    Doctor(Remote),
    /// Show a full-screen view of the cluster, refreshed every second
    Top(Remote),
    /// Print cluster events as they happen
    Watch(Watch),
    /// List, show or break leases
    #[command(subcommand)]
    Lease(Lease),
    /// Show which files have the most breaks
    #[command(subcommand)]
    Break(Break),
    /// List clients, or evict one
    #[command(subcommand)]
    Client(Client),
    /// List byte-range locks
    #[command(subcommand)]
    Lock(Lock),
    /// Show who has a file open, or close an open
    #[command(subcommand)]
    File(File),
    /// List SMB servers, or change the settings of all of them
    #[command(subcommand)]
    Server(Server),
    /// Add, remove, list or move the addresses of the pool
    #[command(subcommand)]
    Address(Address),
    /// List the nodes, drain one before you stop it, or resume it
    #[command(subcommand)]
    Node(Node),
    /// Try the fence that keeps a lost machine from the storage, or confirm one by hand
    #[command(subcommand)]
    Fence(Fence),
    /// Check the next step of a rolling upgrade
    #[command(subcommand)]
    Upgrade(Upgrade),
    /// List the members, or add, promote or remove a node
    #[command(subcommand)]
    Member(Member),
    /// Transfer leadership to another node
    #[command(subcommand)]
    Leader(Leader),
    /// Write the state of the cluster to a file, to attach to a bug report
    Bundle(Bundle),
    /// Compare the lease tables of the nodes
    #[command(subcommand)]
    State(State),
    /// Save the lease table, or restore it into a new cluster
    #[command(subcommand)]
    Snapshot(Snapshot),
    /// Make, list and revoke certificates, or replace the authority
    #[command(subcommand)]
    Cert(Cert),
    /// Set up and check Kerberos logons
    #[command(subcommand)]
    Domain(Domain),
    /// Print the version
    Version,
    /// Print a shell completion script
    Completions {
        /// The shell
        #[arg(ignore_case = true)]
        shell: clap_complete::Shell,
    },
    /// Write the manual pages
    Man {
        /// An existing folder to write them to
        #[arg(value_name = "FOLDER")]
        folder: PathBuf,
    },
    /// Report the death of the node that started this process
    #[command(hide = true)]
    WatchParent {
        /// The node's PID
        parent: u32,
    },
    /// Pause the parent process for a while
    #[command(hide = true)]
    PauseParent {
        /// For how long
        time: Period,
    },
}

/// How to reach the cluster, and how to print what it says.
#[derive(Debug, Clone, Args)]
pub(crate) struct Remote {
    /// A node, as host:port; give several in case one is down. After tenure init or join, the default is this machine's node
    #[arg(
        long = "endpoint",
        short = 'e',
        env = "TENURE_ENDPOINTS",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        default_value = DEFAULT_ENDPOINT,
        value_parser = endpoint
    )]
    pub(crate) endpoints: Vec<String>,
    /// Folder with ca.crt, tls.crt and tls.key, for a cluster with TLS
    #[arg(long, env = "TENURE_TLS", value_name = "FOLDER")]
    pub(crate) tls: Option<PathBuf>,
    /// How long to wait for the cluster
    #[arg(long, value_name = "TIME", default_value = "5s")]
    pub(crate) timeout: Period,
    /// A table for people, or JSON for scripts
    #[arg(long, short, value_name = "FORMAT", default_value = "table", ignore_case = true)]
    pub(crate) output: Format,
}

/// The subcommands of `tenure lease`.
#[derive(Debug, Subcommand)]
pub(crate) enum Lease {
    /// List leases
    #[command(alias = "ls")]
    List(LeaseList),
    /// Show one lease
    Show(LeaseShow),
    /// Break a lease, as a conflicting open would
    Break(LeaseBreak),
}

/// See [`Lease::List`].
#[derive(Debug, Args)]
pub(crate) struct LeaseList {
    /// Only leases of this client (32 hexadecimal digits)
    #[arg(long, value_name = "GUID", value_parser = client)]
    pub(crate) client: Option<ClientGuid>,
    /// Only leases on this file: a path as for `file who`, or vol1/<32 hexadecimal digits>
    #[arg(long, value_name = "FILE", value_parser = file_name)]
    pub(crate) file: Option<FileName>,
    /// Only leases whose client is reached through this SMB server, such as srv4
    #[arg(long, value_name = "ID", value_parser = server)]
    pub(crate) server: Option<ServerId>,
    /// Only leases with exactly this caching, such as RWH
    #[arg(long, value_name = "STATE", value_parser = caching)]
    pub(crate) state: Option<Caching>,
    /// Only leases that are being broken
    #[arg(long)]
    pub(crate) breaking: bool,
    /// Only leases that have been held for longer than this
    #[arg(long, value_name = "TIME")]
    pub(crate) older_than: Option<Period>,
    /// Show at most this many
    #[arg(long, value_name = "N", default_value = "1000")]
    pub(crate) limit: usize,
    /// Accept the answer of a single node, even if it is behind or cut off from the majority
    #[arg(long)]
    pub(crate) stale: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// See [`Lease::Show`].
#[derive(Debug, Args)]
pub(crate) struct LeaseShow {
    /// The lease key (32 hexadecimal digits)
    #[arg(value_name = "KEY", value_parser = key)]
    pub(crate) key: LeaseKey,
    /// The client; needed if two clients use the key
    #[arg(long, value_name = "GUID", value_parser = client)]
    pub(crate) client: Option<ClientGuid>,
    /// Accept the answer of a single node, even if it is behind or cut off from the majority
    #[arg(long)]
    pub(crate) stale: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The subcommands of `tenure lock`.
#[derive(Debug, Subcommand)]
pub(crate) enum Lock {
    /// List held and waiting byte-range locks, in order of arrival
    #[command(alias = "ls")]
    List(LockList),
}

/// See [`Lock::List`].
#[derive(Debug, Args)]
pub(crate) struct LockList {
    /// Only locks of this client (32 hexadecimal digits)
    #[arg(long, value_name = "GUID", value_parser = client)]
    pub(crate) client: Option<ClientGuid>,
    /// Only locks on this file: a path as for `file who`, or vol1/<32 hexadecimal digits>
    #[arg(long, value_name = "FILE", value_parser = file_name)]
    pub(crate) file: Option<FileName>,
    /// Only lock requests that are waiting
    #[arg(long)]
    pub(crate) waiting: bool,
    /// Show at most this many
    #[arg(long, value_name = "N", default_value = "1000")]
    pub(crate) limit: usize,
    /// Accept the answer of a single node, even if it is behind or cut off from the majority
    #[arg(long)]
    pub(crate) stale: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The subcommands of `tenure member`.
#[derive(Debug, Subcommand)]
pub(crate) enum Member {
    /// List the nodes of the cluster and their state
    #[command(alias = "ls")]
    List(Remote),
    /// Add a running node as a learner: it receives the log and does not vote
    Add(MemberAdd),
    /// Promote a learner to a voter
    Promote(MemberOne),
    /// Remove a node permanently: its id can never be used again
    Remove(MemberOne),
}

/// See [`Member::Add`].
#[derive(Debug, Args)]
pub(crate) struct MemberAdd {
    /// The new node's id, such as n4
    #[arg(value_name = "ID")]
    pub(crate) node: Id,
    /// Where the other nodes reach it, as host:port
    #[arg(value_name = "HOST:PORT", value_parser = endpoint)]
    pub(crate) address: String,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// See [`Member::Promote`] and [`Member::Remove`].
#[derive(Debug, Args)]
pub(crate) struct MemberOne {
    /// The node's id, such as n2
    #[arg(value_name = "ID")]
    pub(crate) node: Id,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The subcommands of `tenure leader`.
#[derive(Debug, Subcommand)]
pub(crate) enum Leader {
    /// Make another node the leader
    Transfer(Transfer),
}

/// See [`Leader::Transfer`].
#[derive(Debug, Args)]
pub(crate) struct Transfer {
    /// The new leader; by default, the node with the most up-to-date log
    #[arg(long, value_name = "ID")]
    pub(crate) to: Option<Id>,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The subcommands of `tenure state`.
#[derive(Debug, Subcommand)]
pub(crate) enum State {
    /// Print each node's hash of the lease table, taken at the same position of the log
    Hash(Remote),
}

#[cfg(test)]
#[path = "cli_tests.rs"]
mod tests;
