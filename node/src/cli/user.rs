//! The users that may log on to a node's own SMB front end with a password.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::Format;

/// See [`Verb::User`](super::Verb::User).
#[derive(Debug, Subcommand)]
pub(crate) enum User {
    /// Add a user or change a user's password; prompts for the password, or reads it from standard input
    Add(UserOne),
    /// List who may log on
    List(UserFile),
    /// Remove a user
    Remove(UserOne),
}

/// See [`User::Add`] and [`User::Remove`].
#[derive(Debug, Args)]
pub(crate) struct UserOne {
    /// The user's name (case-insensitive)
    #[arg(value_name = "NAME")]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) file: UserFile,
}

/// Where users are, and how to print what was done.
#[derive(Debug, Args)]
pub(crate) struct UserFile {
    /// The file of users; by default, smb.users from the configuration
    #[arg(long, short, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Configuration file of the node
    #[arg(long, short, env = "TENURE_CONFIG", value_name = "FILE", default_value = "/etc/tenure/tenure.toml")]
    pub(crate) config: PathBuf,
    /// A table for people, or JSON for scripts
    #[arg(long, short, value_name = "FORMAT", default_value = "table")]
    pub(crate) output: Format,
}
