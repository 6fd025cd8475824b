//! The domain whose users log on with Kerberos.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::Remote;
use super::catalog::{Changing, DomainSet};
use crate::config::Overrides;
use crate::output::Format;

/// The subcommands of `tenure domain`.
#[derive(Debug, Subcommand)]
pub(crate) enum Domain {
    /// Check that this node's keytab and clock, the server's DNS names and the domain controllers agree
    Check(Box<DomainCheck>),
    /// Store the domain's keytab and settings in the catalog, for all nodes
    Set(DomainSet),
    /// Show the domain of the catalog
    Show(Remote),
    /// Remove the domain from the catalog
    Remove(Changing),
}

/// See [`Domain::Check`].
#[derive(Debug, Args)]
pub(crate) struct DomainCheck {
    /// Configuration file of the node
    #[arg(long, short, env = "TENURE_CONFIG", value_name = "FILE", default_value = "/etc/tenure/tenure.toml")]
    pub(crate) config: PathBuf,
    /// A table for people, or JSON for scripts
    #[arg(long, short, value_name = "FORMAT", default_value = "table")]
    pub(crate) output: Format,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
}
