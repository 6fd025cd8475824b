//! `tenure status`.

use std::time::Duration;

use clap::Args;
use tenure_common::exit::Failure;
use tenure_common::output::{Format, line, print, printable_lines, roughly, table};
use tenure_common::status::shares::ClusterShare;
use tenure_common::status::survey::{Survey, UP_WITHIN};
use tenure_common::status::{MemberReport, or_dash, sessions};

use super::remote::{Remote, cluster};

/// The most rows in the table of shares.
const SHARES_MAX: usize = 25;
/// More sessions are only counted.
const SESSIONS_MAX: usize = 500;

/// The arguments of `tenure status`.
#[derive(Debug, Args)]
pub struct StatusArgs {
    /// Fail unless this many voters are up
    #[arg(long, value_name = "N")]
    pub(crate) expect_voters: Option<usize>,
    /// Show the replication and the lease table instead of the shares
    #[arg(long)]
    pub(crate) replication: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// `tenure status`.
pub(crate) async fn run(asked: &StatusArgs) -> Result<(), Failure> {
    let remote = &asked.remote;
    let survey = Survey::take(&cluster(remote)?, UP_WITHIN.min(remote.timeout.0)).await?;
    if remote.output == Format::Json || asked.replication || survey.report.shares.is_empty() {
        print(&survey.report, remote.output)?;
    } else {
        line(&printable_lines(&of_file_server(&survey).await))?;
    }
    let report = survey.report;
    match asked.expect_voters {
        _ if report.survives_failures.is_none() => Err(Failure::Unavailable(report.summary)),
        _ if report.awaits_rule_level() => Err(Failure::Refused("no node serves clients until the rule level rises".to_owned())),
        Some(wanted) if report.voters_up() < wanted => {
            Err(Failure::Refused(format!("{} voters are up, but {wanted} are expected", report.voters_up())))
        }
        Some(_) | None => Ok(()),
    }
}

/// The status in the order of an administrator's questions.
async fn of_file_server(Survey { report, answers, addresses, connected }: &Survey) -> String {
    let pool = report.pool();
    let parts = [
        report.headline(),
        shares(&report.shares),
        report.notices(),
        if pool.addresses.is_empty() { String::new() } else { pool.table() },
        sessions::of_nodes(connected, addresses, SESSIONS_MAX)
            .await
            .clients_sentence(answers.shares.values().map(|node| node.sessions).sum()),
        table(&["NODE", "ADDRESS", "ROLE", "STATE", "UP FOR#", "VERSION"], report.members.iter().map(node_row)),
    ];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n\n")
}

fn shares(all: &[ClusterShare]) -> String {
    let mut more = String::new();
    if all.len() > SHARES_MAX {
        more = format!("\nand {} more, which --output json shows", all.len() - SHARES_MAX);
    }
    let columns = ["SHARE", "SERVED BY", "SIZE#", "FREE#", "USED#", "FENCED", "CONNECTIONS#"];
    table(&columns, ClusterShare::shown(all, SHARES_MAX).map(ClusterShare::row)) + &more
}

fn node_row(member: &MemberReport) -> Vec<String> {
    let (state, version) = (or_dash(member.serving.as_ref()), or_dash(member.version.as_ref()));
    let uptime = or_dash(member.uptime_ms.map(|uptime| roughly(Duration::from_millis(uptime))));
    vec![member.node.clone(), member.address.clone(), member.role_and_state(), state, uptime, version]
}
