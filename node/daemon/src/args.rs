//! The arguments of `tenure serve`.

use std::path::PathBuf;

use clap::Args;
use tenure_common::config::{Id, Overrides, endpoint};

/// The arguments of `tenure serve`.
#[derive(Debug, Args)]
pub struct Serve {
    /// Configuration file (TOML)
    #[arg(long, short, env = "TENURE_CONFIG", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Print the effective configuration, with all overrides and defaults, and exit
    #[arg(long)]
    pub(crate) print_config: bool,
    /// Check the configuration, files and ports without serving, report every problem, and exit
    #[arg(long, conflicts_with = "print_config")]
    pub(crate) check: bool,
    /// Stop when standard input closes, unless a line that says `keep` came before
    #[arg(long, hide = true)]
    pub(crate) lifeline: bool,
    /// Reach another node at this address and not at the one that the cluster knows, as in n2=127.0.0.1:7202
    #[arg(long = "peer-address", value_name = "ID=HOST:PORT", value_parser = peer_address)]
    pub(crate) peer_addresses: Vec<(Id, String)>,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
}

/// Reads `n2=host:port`.
fn peer_address(text: &str) -> Result<(Id, String), String> {
    let (id, address) = text.split_once('=').ok_or("write the node, = and the address, as in n2=127.0.0.1:7202")?;
    Ok((id.parse()?, endpoint(address)?))
}
