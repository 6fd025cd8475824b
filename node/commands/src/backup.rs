//! `tenure backup`.

mod key;
mod mirror;

use clap::Subcommand;
use tenure_common::exit::Failure;

/// The subcommands of `tenure backup`.
#[derive(Debug, Subcommand)]
pub enum Backup {
    /// Write the key of the catalog's backups to a file; the first run makes the key
    Key(key::KeyFile),
    /// Make a folder that nodes can serve from what cephfs-mirror has copied; run it as root
    RestoreMirror(mirror::RestoreMirror),
}

/// `tenure backup`.
pub(crate) async fn run(verb: &Backup) -> Result<(), Failure> {
    match verb {
        Backup::Key(asked) => key::run(asked).await,
        Backup::RestoreMirror(asked) => mirror::run(asked),
    }
}
