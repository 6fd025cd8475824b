//! The move from Samba and back: `tenure import samba`, `tenure convert samba` and `tenure export samba` (docs/from-samba.md).

mod accounts;
mod beside_nfs;
mod config;
mod hosts;
mod idmap;
mod import;
mod logons;
mod member;
mod metadata;
mod mounts;
mod parameters;
mod server;
mod share;
#[cfg(test)]
mod tests;
mod text;
mod usershares;
mod versions;

use clap::{Args, Subcommand};
use files::samba::Direction;

pub(super) use self::import::import;
pub(super) use self::metadata::convert;
use tenure_common::exit::Failure;

use super::remote::Remote;

/// The subcommands of `tenure convert`.
#[derive(Debug, Subcommand)]
pub enum Convert {
    /// Copy Samba's streams, extended attributes, Finder info and resource forks; run it as root on a node
    Samba(SomeShares),
}

/// The shares whose files a command converts.
#[derive(Debug, Args)]
pub struct SomeShares {
    /// The shares; all if none is named
    #[arg(value_name = "SHARE")]
    pub(crate) names: Vec<String>,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// `tenure convert`.
pub(crate) async fn run(Convert::Samba(shares): &Convert) -> Result<(), Failure> {
    convert(shares, Direction::FromSamba).await
}
