//! The commands that set up a machine as a node.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use clap::Args;

use crate::config::{DEFAULT_FILE, Period};
use crate::output::Format;

/// The arguments of `tenure init`.
#[derive(Debug, Args)]
pub(crate) struct Init {
    /// The name of the cluster: lower case letters, digits, '.', '-' and '_'
    #[arg(long, value_name = "NAME", default_value = "tenure")]
    pub(crate) cluster: String,
    /// How long the certificates of the nodes last; a node renews its own after a third of that time
    #[arg(long, value_name = "TIME", default_value = "8760h")]
    pub(crate) certificate_lifetime: Period,
    #[command(flatten)]
    pub(crate) machine: Machine,
}

/// The arguments of `tenure join`.
#[derive(Debug, Args)]
pub(crate) struct Join {
    /// A token from tenure init or tenure token
    #[arg(value_name = "TOKEN")]
    pub(crate) token: String,
    /// How long to wait for the cluster
    #[arg(long, value_name = "TIME", default_value = "30s")]
    pub(crate) timeout: Period,
    #[command(flatten)]
    pub(crate) machine: Machine,
}

/// The arguments of `tenure restore`.
#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// A table that a node or tenure snapshot save has saved
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) machine: Machine,
}

pub(crate) const DEFAULT_STATE: &str = "/var/lib/tenure";

/// Where the new node listens, and where it keeps its files.
#[derive(Debug, Args)]
pub(crate) struct Machine {
    /// Where the other nodes reach this one; by default, this machine's address and port 7101
    #[arg(long, value_name = "IP[:PORT]", value_parser = |text: &str| socket(text, 7101))]
    pub(crate) listen: Option<SocketAddr>,
    /// Where SMB clients connect; by default, port 445 of all addresses
    #[arg(long, value_name = "IP[:PORT]", value_parser = |text: &str| socket(text, 445))]
    pub(crate) smb: Option<SocketAddr>,
    /// A folder below which shares may lie; give it once for each. By default /srv, /mnt, /home and the like
    #[arg(long = "share-root", value_name = "DIR")]
    pub(crate) share_roots: Vec<PathBuf>,
    /// The configuration file to write
    #[arg(long, short, env = "TENURE_CONFIG", value_name = "FILE", default_value = DEFAULT_FILE)]
    pub(crate) config: PathBuf,
    /// The folder for the node's log and certificates
    #[arg(long, value_name = "DIR", default_value = DEFAULT_STATE)]
    pub(crate) state: PathBuf,
    /// Text for people, or JSON for scripts
    #[arg(long, short, value_name = "FORMAT", default_value = "table", ignore_case = true)]
    pub(crate) output: Format,
}

fn socket(text: &str, port: u16) -> Result<SocketAddr, String> {
    let without_port = |_| text.trim().trim_matches(['[', ']']).parse::<IpAddr>().map(|ip| SocketAddr::new(ip, port));
    text.trim().parse().or_else(without_port).map_err(|_| format!("write an IP address, as in 10.0.0.1 or 10.0.0.1:{port}"))
}
