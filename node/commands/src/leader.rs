//! `tenure leader`.

use clap::{Args, Subcommand};
use tenure_common::config::Id;
use tenure_common::exit::Failure;
use tenure_common::output::print;
use tenure_sdk::Admin;

use super::member::Done;
use super::remote::{Remote, cluster};

/// The subcommands of `tenure leader`.
#[derive(Debug, Subcommand)]
pub enum Leader {
    /// Make another node the leader
    Transfer(Transfer),
}

/// The arguments of `tenure leader transfer`.
#[derive(Debug, Args)]
pub struct Transfer {
    /// The new leader; by default, the node with the most up-to-date log
    #[arg(long, value_name = "ID")]
    pub(crate) to: Option<Id>,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// See `tenure leader transfer`.
pub(super) async fn transfer(cluster: &Admin, transfer: &Transfer) -> Result<Done, Failure> {
    let leader = cluster.transfer(transfer.to.map(|to| to.0)).await?;
    Ok(Done { change: "leads", node: leader.to_string(), message: format!("{leader} leads") })
}

/// `tenure leader`.
pub(crate) async fn run(verb: &Leader) -> Result<(), Failure> {
    let Leader::Transfer(asked) = verb;
    print(&transfer(&cluster(&asked.remote)?, asked).await?, asked.remote.output)
}
