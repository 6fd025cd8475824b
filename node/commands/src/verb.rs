//! The list of the operator's commands, and the function that runs each.

use clap::Subcommand;
use tenure_common::exit::Failure;

use crate::address::Address;
use crate::apply::Apply;
use crate::audit::Audit;
use crate::backup::Backup;
use crate::block_on;
use crate::breaks::Break;
use crate::bundle::Bundle;
use crate::cert::Cert;
use crate::change::Change;
use crate::client::Client;
use crate::domain::Domain;
use crate::export::Export;
use crate::fence::Fence;
use crate::file::File;
use crate::group::Group;
use crate::idmap::Idmap;
use crate::import::Import;
use crate::leader::Leader;
use crate::lease::Lease;
use crate::lock::Lock;
use crate::member::Member;
use crate::node::Node;
use crate::remote::Remote;
use crate::samba::Convert;
use crate::server::Server;
use crate::session::Session;
use crate::setup::{Init, Join, Restore};
use crate::share::Share;
use crate::snapshot::Snapshot;
use crate::state::State;
use crate::status::StatusArgs;
use crate::upgrade::Upgrade;
use crate::user::User;
use crate::watch::Watch;
use crate::web::Web;

// This enum has no doc comment, because clap would print that as the program's description.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Set this machine up as the first node of a new cluster, and print a token for the next one
    Init(Init),
    /// Set this machine up as a further node of the cluster that has made the token
    Join(Join),
    /// Set this machine up as the first node of a lost cluster, from a saved state or a backup
    Restore(Restore),
    /// Print a token with which one more machine can join, within an hour
    Token(Remote),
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
    /// List the last changes of the catalog, or undo one
    #[command(subcommand)]
    Change(Change),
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
    /// List the open files, show who has one, close it, or restore a former version
    #[command(subcommand)]
    File(File),
    /// Search who has changed or deleted which file
    Audit(Audit),
    /// List SMB servers, or change the settings of all of them
    #[command(subcommand)]
    Server(Server),
    /// Add, remove, list or move the addresses of the pool
    #[command(subcommand)]
    Address(Address),
    /// List the nodes, drain or resume one, or change their privileges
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
    /// Compare the open files and locks that the nodes have recorded
    #[command(subcommand)]
    State(State),
    /// Save the cluster's state, or restore it into a new cluster
    #[command(subcommand)]
    Snapshot(Snapshot),
    /// Get the key of the catalog's backups, or restore a share's mirror
    #[command(subcommand)]
    Backup(Backup),
    /// Make, list and revoke certificates, or replace the authority
    #[command(subcommand)]
    Cert(Cert),
    /// Join or leave a domain of Active Directory, and check its logons
    #[command(subcommand)]
    Domain(Domain),
    /// Set and show the uids and gids of the domain's users and groups
    #[command(subcommand)]
    Idmap(Idmap),
}

/// Runs the command to its end.
pub fn run(verb: Verb) -> Result<(), Failure> {
    match verb {
        Verb::Init(asked) => block_on(crate::setup::init(&asked)),
        Verb::Join(asked) => block_on(crate::setup::join(&asked)),
        Verb::Restore(asked) => block_on(crate::setup::restore(&asked)),
        Verb::Token(remote) => block_on(crate::token::run(&remote)),
        Verb::Share(verb) => block_on(crate::share::run(verb)),
        Verb::Group(verb) => block_on(crate::group::run(verb)),
        Verb::Export(asked) => block_on(crate::export::run(&asked)),
        Verb::Apply(asked) => block_on(crate::apply::run(&asked)),
        Verb::Change(verb) => block_on(crate::change::run(&verb)),
        Verb::Import(verb) => block_on(crate::import::run(&verb)),
        Verb::Convert(verb) => block_on(crate::samba::run(&verb)),
        Verb::Session(verb) => block_on(crate::session::run(&verb)),
        Verb::Status(asked) => block_on(crate::status::run(&asked)),
        Verb::Doctor(remote) => block_on(crate::doctor::run(&remote)),
        Verb::Upgrade(verb) => block_on(crate::upgrade::run(&verb)),
        Verb::Top(remote) => block_on(crate::top::run(&remote)),
        Verb::Watch(asked) => block_on(crate::watch::run(&asked)),
        Verb::Bundle(asked) => block_on(crate::bundle::run(&asked)),
        Verb::Lease(verb) => block_on(crate::lease::run(&verb)),
        Verb::Break(verb) => block_on(crate::breaks::run(&verb)),
        Verb::Client(verb) => block_on(crate::client::run(&verb)),
        Verb::File(verb) => block_on(crate::file::run(&verb)),
        Verb::Audit(asked) => block_on(crate::audit::run(&asked)),
        Verb::Lock(verb) => block_on(crate::lock::run(&verb)),
        Verb::Server(verb) => block_on(crate::server::run(verb)),
        Verb::Address(verb) => block_on(crate::address::run(verb)),
        Verb::Node(verb) => block_on(crate::node::run(&verb)),
        Verb::Fence(verb) => block_on(crate::fence::run(&verb)),
        Verb::Member(verb) => block_on(crate::member::run(&verb)),
        Verb::Leader(verb) => block_on(crate::leader::run(&verb)),
        Verb::State(verb) => block_on(crate::state::run(&verb)),
        Verb::Snapshot(verb) => block_on(crate::snapshot::run(verb)),
        Verb::Backup(verb) => block_on(crate::backup::run(&verb)),
        Verb::Cert(verb) => crate::cert::run(&verb),
        Verb::User(verb) => block_on(crate::user::run(verb)),
        Verb::Domain(verb) => block_on(crate::domain::run(verb)),
        Verb::Web(verb) => block_on(crate::web::run(&verb)),
        Verb::Idmap(verb) => block_on(crate::idmap::run(verb)),
    }
}

#[cfg(test)]
#[path = "verb_tests.rs"]
mod tests;
