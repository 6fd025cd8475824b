//! `tenure state hash`: the tables of all nodes side by side.

use std::time::Duration;

use clap::Subcommand;
use tenure_common::exit::Failure;
use tenure_common::output::print;
use tenure_common::status::hashes::{HashReport, compare};
use tenure_common::status::nodes;
use tenure_sdk::Admin;

use super::remote::{Remote, cluster};

/// The subcommands of `tenure state`.
#[derive(Debug, Subcommand)]
pub enum State {
    /// Print each node's hash of the lease table, taken at the same position of the log
    Hash(Remote),
}

/// Compares the members' tables.
///
/// # Errors
///
/// Refused if two differ at one position; unavailable if they could not be compared.
pub(super) async fn hash(cluster: &Admin, timeout: Duration) -> Result<(HashReport, Result<(), Failure>), Failure> {
    let (_, addresses) = nodes::members(cluster).await.map_err(Failure::unanswered)?;
    let report = compare(cluster, &addresses, timeout).await;
    let verdict = report.verdict();
    Ok((report, verdict))
}

/// `tenure state`.
pub(crate) async fn run(verb: &State) -> Result<(), Failure> {
    let State::Hash(remote) = verb;
    let (report, verdict) = hash(&cluster(remote)?, remote.timeout.0).await?;
    print(&report, remote.output)?;
    verdict
}
