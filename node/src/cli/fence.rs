//! Fencing a machine from the storage.

use clap::{Args, Subcommand};

use super::Remote;
use super::operator::Consent;
use crate::config::Id;

/// The subcommands of `tenure fence`.
#[derive(Debug, Subcommand)]
pub(crate) enum Fence {
    /// Fence a node now, as the leader would if it were lost; its clients move to other nodes
    Test(FenceOne),
    /// Say that a machine is off although its fence has failed, so that its files pass to other nodes
    Confirm(FenceOne),
}

/// See [`Fence`].
#[derive(Debug, Args)]
pub(crate) struct FenceOne {
    /// The node's id, such as n2
    #[arg(value_name = "ID")]
    pub(crate) node: Id,
    #[command(flatten)]
    pub(crate) consent: Consent,
    #[command(flatten)]
    pub(crate) remote: Remote,
}
