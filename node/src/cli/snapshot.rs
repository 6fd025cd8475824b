//! The lease table as a file.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::Remote;
use crate::config::Overrides;
use crate::output::Format;

/// The subcommands of `tenure snapshot`.
#[derive(Debug, Subcommand)]
pub(crate) enum Snapshot {
    /// Save the lease table of the running cluster to a file
    Save(SnapshotSave),
    /// Check that a saved table is intact, and summarize its contents
    Verify {
        /// The saved table
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// A table for people, or JSON for scripts
        #[arg(long, short, value_name = "FORMAT", default_value = "table", ignore_case = true)]
        output: Format,
    },
    /// Restore a saved table into an empty data folder, for the first node of a new cluster
    Restore(Box<SnapshotRestore>),
}

/// See [`Snapshot::Save`].
#[derive(Debug, Args)]
pub(crate) struct SnapshotSave {
    /// The file to write, which must not exist
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Save the table of a single node, even if it is behind or cut off; use this when the majority is lost
    #[arg(long)]
    pub(crate) stale: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// See [`Snapshot::Restore`].
#[derive(Debug, Args)]
pub(crate) struct SnapshotRestore {
    /// The saved table
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Configuration of the new node (TOML); the cluster name must differ from the old one
    #[arg(long, short, env = "TENURE_CONFIG", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// A table for people, or JSON for scripts
    #[arg(long, short, value_name = "FORMAT", default_value = "table", ignore_case = true)]
    pub(crate) output: Format,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
}
