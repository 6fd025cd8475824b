//! The list of all commands, and the function that runs each.

mod generate;
mod help;

use std::ffi::OsStr;
use std::path::PathBuf;

use clap::builder::Resettable;
use clap::{Arg, Command, CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::commands::address::Address;
use crate::commands::apply::Apply;
use crate::commands::breaks::Break;
use crate::commands::bundle::Bundle;
use crate::commands::cert::Cert;
use crate::commands::client::Client;
use crate::commands::domain::Domain;
use crate::commands::export::Export;
use crate::commands::fence::Fence;
use crate::commands::file::File;
use crate::commands::group::Group;
use crate::commands::idmap::Idmap;
use crate::commands::import::Import;
use crate::commands::leader::Leader;
use crate::commands::lease::Lease;
use crate::commands::lock::Lock;
use crate::commands::member::Member;
use crate::commands::node::Node;
use crate::commands::remote::Remote;
use crate::commands::samba::Convert;
use crate::commands::server::Server;
use crate::commands::session::Session;
use crate::commands::setup::{Init, Join, Restore};
use crate::commands::share::Share;
use crate::commands::snapshot::Snapshot;
use crate::commands::state::State;
use crate::commands::status::StatusArgs;
use crate::commands::upgrade::Upgrade;
use crate::commands::user::User;
use crate::commands::watch::Watch;
use crate::commands::web::Web;
use crate::commands::{self, block_on};
use crate::config::Period;
use crate::exit::Failure;
use crate::lab::chaos;
use crate::lab::chaos::args::Chaos;
use crate::lab::demo::{self, Demo};
use crate::serve::args::Serve;
use crate::{output, serve};

/// Tenure: a clustered SMB and NFS file server whose clients keep their open files when a node dies
#[derive(Debug, Parser)]
#[command(name = "tenure", version, long_version = LONG_VERSION, max_term_width = 110, after_help = EXIT_CODES)]
pub(crate) struct Cli {
    /// What to do
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

const LONG_VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("TENURE_BUILT_FROM"), ")");

const EXIT_CODES: &str = "\
Exit codes: 0 done, 1 refused or failed, 2 wrong use or configuration, 3 the cluster or a node could not be reached in time.";

/// What the binary can do.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Start three nodes on this machine, and watch a file copy survive the loss of one
    Demo(Demo),
    /// Inject faults into a test cluster on this machine, and check that no client lost anything
    Chaos(Chaos),
    /// Set this machine up as the first node of a new cluster, and print a token for the next one
    Init(Init),
    /// Set this machine up as a further node of the cluster that has made the token
    Join(Join),
    /// Set this machine up as the first node of a lost cluster, from a saved table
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
    /// Turn administration in the browser on or off
    #[command(subcommand)]
    Web(Web),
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
    /// List the clients on all nodes, or end a user's sessions
    #[command(subcommand)]
    Session(Session),
    /// Show the health of the shares, the addresses, the clients and the nodes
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
    /// List the open files, show who has one, or close it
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
    /// Set up or try the fence that keeps a lost machine from the storage, or confirm one by hand
    #[command(subcommand)]
    Fence(Fence),
    /// Check the next step of a rolling upgrade
    #[command(subcommand)]
    Upgrade(Upgrade),
    /// List the members, or add, promote or remove a node, or change its address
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
    /// Join or leave a domain of Active Directory, and check its logons
    #[command(subcommand)]
    Domain(Domain),
    /// Set and show the uids and gids of the domain's users and groups
    #[command(subcommand)]
    Idmap(Idmap),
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

/// Reads the arguments of this process. It exits if they are wrong, or ask for help.
pub(crate) fn parse() -> Verb {
    Cli::from_arg_matches(&heed(help::by_task(Cli::command())).get_matches()).unwrap_or_else(|error| error.exit()).verb
}

/// The command without the variables of the environment that are set to nothing: scripts that start containers leave one out like that.
fn heed(command: Command) -> Command {
    let is_empty = |name: &OsStr| std::env::var_os(name).is_some_and(|value| value.is_empty());
    let said = |argument: Arg| if argument.get_env().is_some_and(is_empty) { argument.env(Resettable::Reset) } else { argument };
    command.mut_args(said).mut_subcommands(heed)
}

/// The variables of the environment that the commands read.
fn variables() -> Vec<String> {
    let command = Cli::command();
    let arguments = command.get_subcommands().flat_map(Command::get_arguments);
    arguments.filter_map(|argument| Some(argument.get_env()?.to_string_lossy().into_owned())).collect()
}

/// Runs the command to its end.
pub(crate) fn run(verb: Verb) -> Result<(), Failure> {
    match verb {
        Verb::Demo(demo) => demo::run(&demo),
        Verb::Chaos(chaos) => chaos::run(&chaos),
        Verb::Init(asked) => commands::setup::init(&asked),
        Verb::Join(asked) => block_on(commands::setup::join(&asked)),
        Verb::Restore(asked) => block_on(commands::setup::restore(&asked)),
        Verb::Token(remote) => block_on(commands::token::run(&remote)),
        Verb::Share(verb) => block_on(commands::share::run(verb)),
        Verb::Group(verb) => block_on(commands::group::run(verb)),
        Verb::Export(asked) => block_on(commands::export::run(&asked)),
        Verb::Apply(asked) => block_on(commands::apply::run(&asked)),
        Verb::Import(verb) => block_on(commands::import::run(&verb)),
        Verb::Convert(verb) => block_on(commands::samba::run(&verb)),
        Verb::Session(verb) => block_on(commands::session::run(&verb)),
        Verb::Serve(serve) => serve::run(*serve, &variables()),
        Verb::Status(asked) => block_on(commands::status::run(&asked)),
        Verb::Doctor(remote) => block_on(commands::doctor::run(&remote)),
        Verb::Upgrade(verb) => block_on(commands::upgrade::run(&verb)),
        Verb::Top(remote) => block_on(commands::top::run(&remote)),
        Verb::Watch(asked) => block_on(commands::watch::run(&asked)),
        Verb::Bundle(asked) => block_on(commands::bundle::run(&asked)),
        Verb::Lease(verb) => block_on(commands::lease::run(&verb)),
        Verb::Break(verb) => block_on(commands::breaks::run(&verb)),
        Verb::Client(verb) => block_on(commands::client::run(&verb)),
        Verb::File(verb) => block_on(commands::file::run(&verb)),
        Verb::Lock(verb) => block_on(commands::lock::run(&verb)),
        Verb::Server(verb) => block_on(commands::server::run(verb)),
        Verb::Address(verb) => block_on(commands::address::run(verb)),
        Verb::Node(verb) => block_on(commands::node::run(&verb)),
        Verb::Fence(verb) => block_on(commands::fence::run(&verb)),
        Verb::Member(verb) => block_on(commands::member::run(&verb)),
        Verb::Leader(verb) => block_on(commands::leader::run(&verb)),
        Verb::State(verb) => block_on(commands::state::run(&verb)),
        Verb::Snapshot(verb) => block_on(commands::snapshot::run(verb)),
        Verb::Cert(verb) => commands::cert::run(&verb),
        Verb::User(verb) => block_on(commands::user::run(verb)),
        Verb::Domain(verb) => block_on(commands::domain::run(verb)),
        Verb::Web(verb) => block_on(commands::web::run(&verb)),
        Verb::Idmap(verb) => block_on(commands::idmap::run(verb)),
        Verb::Version => output::line(&format!("tenure {LONG_VERSION}")),
        Verb::Completions { shell } => generate::completions(shell),
        Verb::Man { folder } => generate::manual(&folder),
        Verb::WatchParent { parent } => block_on(serve::watch_parent(parent)),
        Verb::PauseParent { time } => serve::pause_parent(time.0),
    }
}

#[cfg(test)]
mod tests;
