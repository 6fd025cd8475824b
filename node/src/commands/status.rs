//! `tenure status`.

use clap::Args;

use super::remote::{Remote, cluster};
use crate::exit::Failure;
use crate::output::print;
use crate::status::survey::survey;

/// The arguments of `tenure status`.
#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// Fail unless this many voters are up
    #[arg(long, value_name = "N")]
    pub(crate) expect_voters: Option<usize>,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// `tenure status`.
pub(crate) async fn run(asked: &StatusArgs) -> Result<(), Failure> {
    let remote = &asked.remote;
    let report = survey(&cluster(remote)?, remote.timeout.0).await?;
    print(&report, remote.output)?;
    match asked.expect_voters {
        _ if report.survives_failures.is_none() => Err(Failure::Unavailable(report.summary)),
        Some(wanted) if report.voters_up() < wanted => {
            Err(Failure::Refused(format!("{} voters are up, but {wanted} are expected", report.voters_up())))
        }
        Some(_) | None => Ok(()),
    }
}
