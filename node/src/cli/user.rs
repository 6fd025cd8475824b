//! The users that may log on to SMB with a password.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::Remote;
use super::catalog::{RecordAdd, RecordChange, RecordOne, RecordSet};
use crate::config::DEFAULT_FILE;

/// The subcommands of `tenure user`.
#[derive(Debug, Subcommand)]
pub(crate) enum User {
    /// Add a user or change a user's password; prompts for the password, or reads it from standard input
    Add(OfUser<RecordAdd>),
    /// Change keys of a user in the catalog, as in: tenure user set alice groups+=staff
    Set(OfUser<RecordSet>),
    /// List who may log on
    #[command(alias = "ls")]
    List(OfUser<Remote>),
    /// Show one user
    Show(OfUser<RecordOne>),
    /// Remove a user, and end the user's sessions
    #[command(alias = "rm")]
    Remove(OfUser<RecordChange>),
}

/// A command on the catalog's users, or on those of a file.
#[derive(Debug, Args)]
pub(crate) struct OfUser<T: Args> {
    #[command(flatten)]
    pub(crate) asked: T,
    #[command(flatten)]
    pub(crate) file: UserFile,
}

/// Where a file of users may be.
#[derive(Debug, Args)]
pub(crate) struct UserFile {
    /// A file of users to use instead of the catalog; by default, smb.users from the configuration until tenure import files has run
    #[arg(long, short, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Configuration file of the node
    #[arg(long, short, env = "TENURE_CONFIG", value_name = "FILE", default_value = DEFAULT_FILE)]
    pub(crate) config: PathBuf,
}
