//! `tenure lease`.

mod forced_break;

use std::time::Duration;

use clap::{Args, Subcommand};
use lease::{Caching, ClientGuid, LeaseKey, ServerId};
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_sdk::{Admin, LeaseFilter};

use self::forced_break::LeaseBreak;
use super::remote::{Remote, cluster};
use super::value::{self, FileName, client, key, server};
use crate::config::Period;
use crate::exit::Failure;
use crate::output::{Report, count, print, roughly, table};
use crate::status::file_path::file_key;

/// Leases that are asked for at a time.
pub(super) const PAGE: u32 = 1000;

/// The subcommands of `tenure lease`.
#[derive(Debug, Subcommand)]
pub(crate) enum Lease {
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
pub(crate) struct LeaseList {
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
pub(crate) struct LeaseShow {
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

/// One lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct LeaseReport {
    /// The client, 32 hexadecimal digits.
    pub(crate) client: String,
    /// The lease key, 32 hexadecimal digits.
    pub(crate) key: String,
    /// The file, as `vol1/<id>`.
    pub(crate) file: String,
    /// Its path, for display.
    pub(crate) name: String,
    /// The caching state, as `RWH`.
    pub(crate) state: String,
    /// For how long it has been held, in milliseconds; absent if the rules of that time did not note it.
    pub(crate) held_for_ms: Option<u64>,
    /// The epoch of a v2 lease.
    pub(crate) epoch: Option<u32>,
    /// How often it was broken.
    pub(crate) generation: u64,
    /// The break in flight.
    pub(crate) breaking: Option<BreakReport>,
    /// Opens that hold it.
    pub(crate) opens: u32,
    /// Opens that wait on the file.
    pub(crate) parked: u32,
    /// The SMB server through which the client is reached, as `srv4`.
    pub(crate) server: Option<String>,
}

/// A break in flight.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct BreakReport {
    /// What the client is asked to come down to now.
    pub(crate) to: String,
    /// What it has to come down to in the end.
    pub(crate) required: String,
    /// How long it has left, in milliseconds. None while it waits for the client of a persistent open to come back.
    pub(crate) left_ms: Option<u64>,
}

/// See `tenure lease list`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct LeasesReport {
    /// The leases.
    pub(crate) leases: Vec<LeaseReport>,
    /// Whether there are more than were asked for.
    pub(crate) more: bool,
    /// The position in the log that the answer is as new as, at least.
    pub(crate) applied_index: u64,
    /// Whether only some were asked for.
    #[serde(skip)]
    pub(crate) chosen: bool,
}

fn caching(bits: u32) -> String {
    Caching::from_bits(bits).map_or_else(|| format!("{bits:#x}"), |state| state.to_string())
}

/// Sixteen bytes of the wire as the id that they are; other lengths as they come, in hexadecimal.
pub(super) fn id16(bytes: &[u8]) -> String {
    use std::fmt::Write;
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("a text takes what is written");
        text
    })
}

impl LeaseReport {
    /// The lease of the wire; `now` is log time in milliseconds.
    pub(crate) fn new(entry: &pb::LeaseEntry, now: u64) -> LeaseReport {
        LeaseReport {
            client: id16(&entry.client),
            key: id16(&entry.key),
            file: entry.file.as_ref().map(file_name).unwrap_or_default(),
            name: entry.name.clone(),
            state: caching(entry.state),
            held_for_ms: entry.since_ms.map(|since| now.saturating_sub(since)),
            epoch: entry.epoch,
            generation: entry.generation,
            breaking: entry.breaking.as_ref().map(|breaking| BreakReport {
                to: caching(breaking.requested_state),
                required: caching(breaking.required_state),
                left_ms: (breaking.ack_by_ms > 0).then(|| breaking.ack_by_ms.saturating_sub(now)),
            }),
            opens: entry.opens,
            parked: entry.parked,
            server: entry.connection.as_ref().map(|connection| ServerId::new(connection.server).to_string()),
        }
    }
}

pub(super) fn file_name(file: &pb::FileKey) -> String {
    file_key(file).to_string()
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

/// All leases that a filter lets through, at most `limit`.
pub(crate) async fn pages(cluster: &Admin, filter: &LeaseFilter, limit: usize) -> Result<LeasesReport, Failure> {
    chosen(cluster, filter, |_| true, limit).await
}

/// The same of those that are chosen here.
async fn chosen(
    cluster: &Admin,
    filter: &LeaseFilter,
    choose: impl Fn(&LeaseReport) -> bool,
    limit: usize,
) -> Result<LeasesReport, Failure> {
    let chosen = *filter != LeaseFilter { stale: filter.stale, ..LeaseFilter::default() };
    let mut report = LeasesReport { leases: Vec::new(), more: false, applied_index: 0, chosen };
    let mut token = String::new();
    loop {
        let page = cluster.leases(filter, PAGE, &token).await.map_err(Failure::unanswered)?;
        report.applied_index = page.applied_index;
        report.leases.extend(page.leases.iter().map(|entry| LeaseReport::new(entry, page.log_time_ms)).filter(&choose));
        token = page.next_page_token;
        if token.is_empty() || report.leases.len() > limit {
            report.more = !token.is_empty() || report.leases.len() > limit;
            report.leases.truncate(limit);
            return Ok(report);
        }
    }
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

impl LeaseReport {
    /// `RWH`, or `RWH -> RH in 31.2s` while a break runs.
    pub(super) fn state_for_people(&self) -> String {
        match &self.breaking {
            None => self.state.clone(),
            Some(breaking) => {
                let left = breaking.left_ms.map(|left| format!("in {}.{}s", left / 1000, left % 1000 / 100));
                format!("{} -> {} {}", self.state, breaking.to, left.as_deref().unwrap_or("when its client is back"))
            }
        }
    }
}

impl Report for LeasesReport {
    fn for_people(&self) -> String {
        let rows = self.leases.iter().map(|lease| {
            vec![
                lease.name.clone(),
                lease.state_for_people(),
                lease.opens.to_string(),
                lease.parked.to_string(),
                lease.server.clone().unwrap_or_else(|| "-".to_owned()),
                lease.client.clone(),
                lease.key.clone(),
            ]
        });
        let shown = table(&["FILE", "LEASE", "OPENS#", "WAITING#", "SERVER", "CLIENT", "KEY"], rows);
        let number = count(u64::try_from(self.leases.len()).unwrap_or(u64::MAX), "lease");
        match (self.leases.is_empty(), self.more) {
            (true, _) if self.chosen => "No such leases".to_owned(),
            (true, _) => "No leases".to_owned(),
            (false, true) => format!("{shown}\n\n{number} shown, and there are more (--limit)"),
            (false, false) => format!("{shown}\n\n{number}"),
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
