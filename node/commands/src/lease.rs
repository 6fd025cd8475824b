//! `tenure lease`.

mod forced_break;

use std::time::Duration;

use clap::{Args, Subcommand};
use lease::{Caching, ClientGuid, LeaseKey, ServerId};
use serde::Serialize;
use tenure_common::config::Period;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, print, roughly};
use tenure_common::status::leases::{LeaseReport, LeasesReport, chosen, pages};
use tenure_sdk::{Admin, LeaseFilter};

use self::forced_break::LeaseBreak;
use super::remote::{Remote, cluster};
use super::value::{self, FileName, client, key, server};

/// The subcommands of `tenure lease`.
#[derive(Debug, Subcommand)]
pub enum Lease {
    /// List leases
    #[command(alias = "ls")]
    List(LeaseList),
    /// Show one lease
    Show(LeaseShow),
    /// Break a lease, as a conflicting open would
    Break(LeaseBreak),
}

/// The arguments of `tenure lease list`.
#[derive(Debug, Args)]
pub struct LeaseList {
    /// Only leases of this client (32 hexadecimal digits)
    #[arg(long, value_name = "GUID", value_parser = client)]
    pub(crate) client: Option<ClientGuid>,
    /// Only leases on this file: a path as for `file who`, or vol1/<32 hexadecimal digits>
    #[arg(long, value_name = "FILE", value_parser = value::file_name)]
    pub(crate) file: Option<FileName>,
    /// Only leases whose client is reached through this SMB server, such as srv4
    #[arg(long, value_name = "ID", value_parser = server)]
    pub(crate) server: Option<ServerId>,
    /// Only leases with exactly this caching, such as RWH
    #[arg(long, value_name = "STATE", value_parser = value::caching)]
    pub(crate) state: Option<Caching>,
    /// Only leases that are being broken
    #[arg(long)]
    pub(crate) breaking: bool,
    /// Only leases that have been held for longer than this
    #[arg(long, value_name = "TIME")]
    pub(crate) older_than: Option<Period>,
    /// Show at most this many
    #[arg(long, value_name = "N", default_value = "1000")]
    pub(crate) limit: usize,
    /// Accept the answer of a single node, even if it is behind or cut off from the majority
    #[arg(long)]
    pub(crate) stale: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// The arguments of `tenure lease show`.
#[derive(Debug, Args)]
pub struct LeaseShow {
    /// The lease key (32 hexadecimal digits)
    #[arg(value_name = "KEY", value_parser = key)]
    pub(crate) key: LeaseKey,
    /// The client; needed if two clients use the key
    #[arg(long, value_name = "GUID", value_parser = client)]
    pub(crate) client: Option<ClientGuid>,
    /// Accept the answer of a single node, even if it is behind or cut off from the majority
    #[arg(long)]
    pub(crate) stale: bool,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

/// See `tenure lease list`.
pub(super) async fn list(cluster: &Admin, asked: &LeaseList) -> Result<LeasesReport, Failure> {
    let filter = LeaseFilter {
        client: asked.client,
        file: super::file::find::one(cluster, asked.file.as_ref(), asked.stale).await?,
        server: asked.server,
        breaking: asked.breaking,
        older_than: asked.older_than.map(|age| age.0),
        stale: asked.stale,
    };
    let state = asked.state.map(|state| state.to_string());
    let report = chosen(cluster, &filter, |lease| state.as_ref().is_none_or(|state| lease.state == *state), asked.limit).await?;
    Ok(LeasesReport { chosen: report.chosen || state.is_some(), ..report })
}

/// See `tenure lease show`.
pub(super) async fn show(cluster: &Admin, asked: &LeaseShow) -> Result<LeaseDetail, Failure> {
    let filter = LeaseFilter { client: asked.client, stale: asked.stale, ..LeaseFilter::default() };
    one(cluster, &filter, asked.key).await.map(LeaseDetail)
}

/// The one lease with this key, of this client if one is named.
pub(super) async fn only(cluster: &Admin, client: Option<ClientGuid>, key: LeaseKey) -> Result<LeaseReport, Failure> {
    one(cluster, &LeaseFilter { client, ..LeaseFilter::default() }, key).await
}

async fn one(cluster: &Admin, filter: &LeaseFilter, key: LeaseKey) -> Result<LeaseReport, Failure> {
    let key = key.to_string();
    let mut found = pages(cluster, filter, usize::MAX).await?.leases;
    found.retain(|lease| lease.key == key);
    match found.pop() {
        None => Err(Failure::Refused(format!("no client has a lease with the key {key}"))),
        Some(lease) if found.is_empty() => Ok(lease),
        Some(last) => {
            let clients: Vec<String> = found.into_iter().chain([last]).map(|lease| lease.client).collect();
            Err(Failure::Refused(format!("several clients use the key {key}: choose one with --client: {}", clients.join(", "))))
        }
    }
}

/// See `tenure lease show`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct LeaseDetail(LeaseReport);

impl Report for LeaseDetail {
    fn for_people(&self) -> String {
        let lease = &self.0;
        let rows = [
            ("Key", lease.key.clone()),
            ("Client", lease.client.clone()),
            ("File", lease.file.clone()),
            ("Path", lease.name.clone()),
            ("State", lease.state_for_people()),
            ("Held for", lease.held_for_ms.map_or_else(|| "-".to_owned(), |held| roughly(Duration::from_millis(held)))),
            ("Required", lease.breaking.as_ref().map_or_else(|| "-".to_owned(), |breaking| breaking.required.clone())),
            ("Epoch", lease.epoch.map_or_else(|| "- (a v1 lease)".to_owned(), |epoch| epoch.to_string())),
            ("Last break", if lease.generation == 0 { "-".to_owned() } else { format!("number {}", lease.generation) }),
            ("Opens", lease.opens.to_string()),
            ("Waiting", lease.parked.to_string()),
            ("Reached at", lease.server.clone().unwrap_or_else(|| "- (no connection)".to_owned())),
        ];
        rows.map(|(name, value)| format!("{name:<11} {value}")).join("\n")
    }
}

/// `tenure lease`.
pub(crate) async fn run(verb: &Lease) -> Result<(), Failure> {
    match verb {
        Lease::List(asked) => print(&list(&cluster(&asked.remote)?, asked).await?, asked.remote.output),
        Lease::Break(asked) => print(&forced_break::break_lease(&cluster(&asked.remote)?, asked).await?, asked.remote.output),
        Lease::Show(asked) => print(&show(&cluster(&asked.remote)?, asked).await?, asked.remote.output),
    }
}

#[cfg(test)]
#[path = "lease_tests.rs"]
mod tests;
