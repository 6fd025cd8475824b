//! Looking after nodes and SMB servers.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::Remote;
use super::catalog::{AddressAdd, RecordChange, RecordOne, RecordSet, ServerSet};
use crate::config::Id;

/// The subcommands of `tenure node`.
#[derive(Debug, Subcommand)]
pub(crate) enum Node {
    /// List the nodes of the cluster and their state
    #[command(alias = "ls")]
    List(Remote),
    /// Move a node's SMB servers, clients and leadership to other nodes; it stays a member and still votes
    Drain(NodeOne),
    /// Let a drained node serve again
    Resume(NodeOne),
}

/// See [`Node`].
#[derive(Debug, Args)]
pub(crate) struct NodeOne {
    /// The node's id, such as n2; by default, the node at the first endpoint
    #[arg(value_name = "ID")]
    pub(crate) node: Option<Id>,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The subcommands of `tenure break`.
#[derive(Debug, Subcommand)]
pub(crate) enum Break {
    /// List the files with the most breaks since the answering node started
    Top(BreakTop),
}

/// See [`Break::Top`].
#[derive(Debug, Args)]
pub(crate) struct BreakTop {
    /// Show at most this many
    #[arg(long, value_name = "N", default_value = "20", value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) limit: u32,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The subcommands of `tenure upgrade`.
#[derive(Debug, Subcommand)]
pub(crate) enum Upgrade {
    /// Show whether a node can be stopped now, which one to upgrade next, and which level of the lease rules applies
    Check(Remote),
}

/// The subcommands of `tenure server`.
#[derive(Debug, Subcommand)]
pub(crate) enum Server {
    /// List SMB servers, and the nodes that they are attached to
    #[command(alias = "ls")]
    List(Remote),
    /// Change the settings that hold for all shares, as in: tenure server set encrypt=true
    Set(ServerSet),
    /// Show those settings
    Show(Remote),
}

/// The arguments of `tenure status`.
#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// Fail unless this many voters are up
    #[arg(long, value_name = "N")]
    pub(crate) expect_voters: Option<usize>,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The arguments of `tenure watch`.
#[derive(Debug, Args)]
pub(crate) struct Watch {
    /// Print recent events, and exit
    #[arg(long)]
    pub(crate) past: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The arguments of `tenure bundle`.
#[derive(Debug, Args)]
pub(crate) struct Bundle {
    /// The file to write, which must not exist; it will hold ids and addresses, but no file or user names
    #[arg(value_name = "FILE", default_value = "tenure-bundle.json")]
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The subcommands of `tenure address`.
#[derive(Debug, Subcommand)]
pub(crate) enum Address {
    /// List which node has each address, and why a node cannot take one
    #[command(alias = "ls")]
    List(Remote),
    /// Move an address and its clients to a node; it stays there until a node starts, stops or is drained
    Move(AddressMove),
    /// Add an address that moves between the nodes with its clients
    Add(AddressAdd),
    /// Change an address, as in: tenure address set 10.0.0.50 interface=bond0
    Set(RecordSet),
    /// Remove an address, and disconnect its clients
    #[command(alias = "rm")]
    Remove(RecordChange),
    /// Show the record of an address
    Show(RecordOne),
}

/// See [`Address::Move`].
#[derive(Debug, Args)]
pub(crate) struct AddressMove {
    /// The address, such as 10.0.0.50
    #[arg(value_name = "ADDRESS", value_parser = ip_address)]
    pub(crate) address: IpAddr,
    /// The node's id, such as n2
    #[arg(value_name = "ID")]
    pub(crate) node: Id,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// An address, also with the prefix and the interface that it has in the configuration.
fn ip_address(text: &str) -> Result<IpAddr, String> {
    let address = text.split('/').next().unwrap_or_default().trim().trim_matches(['[', ']']);
    address.parse().map_err(|_| "write an IP address, such as 10.0.0.50".to_owned())
}
