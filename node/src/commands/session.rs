//! `tenure session`.

use clap::{Args, Subcommand};

use super::remote::{Remote, cluster};
use crate::exit::Failure;
use crate::output::print;
use crate::status::sessions;

/// The subcommands of `tenure session`.
#[derive(Debug, Subcommand)]
pub(crate) enum Session {
    /// List who is connected to which node and share, with each client's traffic and latency
    #[command(alias = "ls")]
    List(SessionList),
}

/// The arguments of `tenure session list`.
#[derive(Debug, Args)]
pub(crate) struct SessionList {
    /// Show at most this many
    #[arg(long, value_name = "N", default_value = "1000")]
    pub(crate) limit: usize,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// `tenure session`.
pub(crate) async fn run(verb: &Session) -> Result<(), Failure> {
    let Session::List(asked) = verb;
    print(&sessions::list(&cluster(&asked.remote)?, asked.limit).await?, asked.remote.output)
}
