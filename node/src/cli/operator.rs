//! What takes something from clients: asked about before it is done, and told to the audit log.

use clap::{Args, Subcommand};
use lease::{Caching, ClientGuid, LeaseKey};

use super::Remote;
use super::value::{caching, client, key};

/// See [`Lease::Break`](super::Lease::Break).
#[derive(Debug, Args)]
pub(crate) struct LeaseBreak {
    /// The lease key (32 hexadecimal digits)
    #[arg(value_name = "KEY", value_parser = key)]
    pub(crate) key: LeaseKey,
    /// What the client may keep: none, R, RH or RW
    #[arg(long, value_name = "STATE", value_parser = caching)]
    pub(crate) to: Caching,
    /// The client; needed if two clients use the key
    #[arg(long, value_name = "GUID", value_parser = client)]
    pub(crate) client: Option<ClientGuid>,
    #[command(flatten)]
    pub(crate) consent: Consent,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The subcommands of `tenure client`.
#[derive(Debug, Subcommand)]
pub(crate) enum Client {
    /// List clients and what they hold
    #[command(alias = "ls")]
    List(ClientList),
    /// Evict a client: close its opens, free its locks, and tell its SMB servers to drop its connections
    Evict(ClientEvict),
}

/// See [`Client::List`].
#[derive(Debug, Args)]
pub(crate) struct ClientList {
    /// Show at most this many
    #[arg(long, value_name = "N", default_value = "1000")]
    pub(crate) limit: usize,
    /// Accept the answer of a single node, even if it is behind or cut off from the majority
    #[arg(long)]
    pub(crate) stale: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// See [`Client::Evict`].
#[derive(Debug, Args)]
pub(crate) struct ClientEvict {
    /// The client (32 hexadecimal digits)
    #[arg(value_name = "GUID", value_parser = client)]
    pub(crate) client: ClientGuid,
    #[command(flatten)]
    pub(crate) consent: Consent,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// Whether it is meant, and why.
#[derive(Debug, Clone, Args)]
pub(crate) struct Consent {
    /// Do not ask for confirmation; required without a terminal
    #[arg(long, short)]
    pub(crate) yes: bool,
    /// The reason, for the audit log
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub(crate) reason: String,
}
