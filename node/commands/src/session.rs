//! `tenure session`.

use clap::{Args, Subcommand};
use rpc::proto::v1 as pb;
use tenure_catalog::quoted;
use tenure_common::exit::Failure;
use tenure_common::output::print;
use tenure_common::status::sessions;
use tenure_common::status::tasks::EndedSessions;

use super::catalog::CHANGE_WITHIN;
use super::consent::{Consent, confirmed};
use super::remote::{Remote, cluster};

/// The subcommands of `tenure session`.
#[derive(Debug, Subcommand)]
pub enum Session {
    /// List who is connected to which node and share, with each client's traffic and latency
    #[command(alias = "ls")]
    List(SessionList),
    /// End a user's sessions on all nodes, and close the user's files
    End(SessionEnd),
}

/// The arguments of `tenure session end`.
#[derive(Debug, Args)]
pub struct SessionEnd {
    /// The user, as tenure session list shows the name
    #[arg(long, short, value_name = "NAME")]
    user: String,
    /// Only the sessions from this IP address
    #[arg(long, value_name = "IP")]
    address: Option<String>,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    remote: Remote,
}

/// The arguments of `tenure session list`.
#[derive(Debug, Args)]
pub struct SessionList {
    /// Show at most this many
    #[arg(long, value_name = "N", default_value = "1000")]
    pub(crate) limit: usize,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// `tenure session`.
pub(crate) async fn run(verb: &Session) -> Result<(), Failure> {
    match verb {
        Session::List(asked) => print(&sessions::list(&cluster(&asked.remote)?, asked.limit).await?, asked.remote.output),
        Session::End(asked) => end(asked).await,
    }
}

async fn end(SessionEnd { user, address, consent, remote }: &SessionEnd) -> Result<(), Failure> {
    confirmed(consent, &format!("This disconnects {}, who loses the changes that are only cached.", quoted(user)))?;
    let request = pb::EndUserSessionsRequest {
        user: user.clone(),
        address: address.clone().unwrap_or_default(),
        reason: consent.reason.clone(),
    };
    let cluster = cluster(remote)?;
    let patient = cluster.clone().within(CHANGE_WITHIN);
    let ended = EndedSessions::from(cluster.repeating(|endpoint| patient.end_user_sessions(endpoint, request.clone())).await?);
    print(&ended, remote.output)?;
    Failure::if_incomplete(ended.problems)
}
