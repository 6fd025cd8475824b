//! `tenure server`.

use std::time::Duration;

use clap::{Args, Subcommand};
use lease::ServerId;
use rpc::proto::v1::CatalogSetting;
use serde::Serialize;
use tenure_catalog::Kind;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, count, print, table};
use tenure_common::status::survey::survey;
use tenure_sdk::Admin;

use super::catalog::{self, Changing, records, setting};
use super::remote::{Remote, cluster};

/// The subcommands of `tenure server`.
#[derive(Debug, Subcommand)]
pub enum Server {
    /// List SMB servers, and the nodes that they are attached to
    #[command(alias = "ls")]
    List(Remote),
    /// Change the settings that hold for all shares, as in: tenure server set encrypt=true
    Set(ServerSet),
    /// Show those settings
    Show(Remote),
}

/// New values for keys of the server.
#[derive(Debug, Args)]
pub struct ServerSet {
    /// encrypt, min_dialect or unknown_users_as_guests, as in encrypt=true
    #[arg(value_name = "KEY=VALUE", value_parser = setting, required = true)]
    pub(crate) settings: Vec<CatalogSetting>,
    #[command(flatten)]
    pub(crate) how: Changing,
}

/// An SMB server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct ServerReport {
    /// Its id, as `srv4`.
    pub(crate) server: String,
    /// How long its life lasts unless it is renewed, in milliseconds; absent if it has ended.
    pub(crate) left_ms: Option<u64>,
    /// Its sessions.
    pub(crate) sessions: u64,
    /// The node that it is attached to, as `n2`; absent if none says so.
    pub(crate) node: Option<String>,
}

/// See `tenure server list`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct ServersReport {
    /// The servers.
    pub(crate) servers: Vec<ServerReport>,
    /// The position in the log that the answer is as new as, at least.
    pub(crate) applied_index: u64,
}

/// See `tenure server list`.
pub(super) async fn list(cluster: &Admin, timeout: Duration) -> Result<ServersReport, Failure> {
    let known = cluster.servers(false).await.map_err(Failure::unanswered)?;
    let nodes = survey(cluster, timeout).await?.members;
    let servers = known.servers.iter().map(|entry| {
        let server = ServerId::new(entry.server).to_string();
        ServerReport {
            left_ms: entry.until_ms.and_then(|until| until.checked_sub(known.log_time_ms)),
            sessions: entry.sessions,
            node: nodes.iter().find(|node| node.attached.contains(&server)).map(|node| node.node.clone()),
            server,
        }
    });
    Ok(ServersReport { servers: servers.collect(), applied_index: known.applied_index })
}

impl Report for ServersReport {
    fn for_people(&self) -> String {
        if self.servers.is_empty() {
            return "No SMB servers".to_owned();
        }
        let rows = self.servers.iter().map(|server| {
            let state = if server.left_ms.is_some() { "alive" } else { "gone" };
            let node = server.node.clone().unwrap_or_else(|| "-".to_owned());
            vec![server.server.clone(), state.to_owned(), node, server.sessions.to_string()]
        });
        let shown = table(&["SERVER", "STATE", "ATTACHED TO", "SESSIONS#"], rows);
        format!("{shown}\n\n{}", count(self.servers.len() as u64, "SMB server"))
    }
}

/// `tenure server`.
pub(crate) async fn run(verb: Server) -> Result<(), Failure> {
    match verb {
        Server::List(remote) => print(&list(&cluster(&remote)?, remote.timeout.0).await?, remote.output),
        Server::Set(asked) => catalog::set(Kind::Server, "", asked.settings, &asked.how).await,
        Server::Show(remote) => records::show(Kind::Server, "", &remote).await,
    }
}
