//! The leases of a cluster, as the commands and the lab read them.

use lease::{Caching, ServerId};
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_sdk::{Admin, LeaseFilter};

use super::file_path::file_key;
use crate::exit::Failure;
use crate::output::{Report, count, table};

/// Leases that are asked for at a time.
pub const PAGE: u32 = 1000;

/// One lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct LeaseReport {
    /// The client, 32 hexadecimal digits.
    pub client: String,
    /// The lease key, 32 hexadecimal digits.
    pub key: String,
    /// The file, as `vol1/<id>`.
    pub file: String,
    /// Its path, for display.
    pub name: String,
    /// The caching state, as `RWH`.
    pub state: String,
    /// For how long it has been held, in milliseconds; absent if the rules of that time did not note it.
    pub held_for_ms: Option<u64>,
    /// The epoch of a v2 lease.
    pub epoch: Option<u32>,
    /// How often it was broken.
    pub generation: u64,
    /// The break in flight.
    pub breaking: Option<BreakReport>,
    /// Opens that hold it.
    pub opens: u32,
    /// Opens that wait on the file.
    pub parked: u32,
    /// The SMB server through which the client is reached, as `srv4`.
    pub server: Option<String>,
}

/// A break in flight.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct BreakReport {
    /// What the client is asked to come down to now.
    pub to: String,
    /// What it has to come down to in the end.
    pub required: String,
    /// How long it has left, in milliseconds. None while it waits for the client of a persistent open to come back.
    pub left_ms: Option<u64>,
}

/// See `tenure lease list`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct LeasesReport {
    /// The leases.
    pub leases: Vec<LeaseReport>,
    /// Whether there are more than were asked for.
    pub more: bool,
    /// The position in the log that the answer is as new as, at least.
    pub applied_index: u64,
    /// Whether only some were asked for.
    #[serde(skip)]
    pub chosen: bool,
}

fn caching(bits: u32) -> String {
    Caching::from_bits(bits).map_or_else(|| format!("{bits:#x}"), |state| state.to_string())
}

impl LeaseReport {
    /// The lease of the wire; `now` is log time in milliseconds.
    pub fn new(entry: &pb::LeaseEntry, now: u64) -> LeaseReport {
        LeaseReport {
            client: tenure_catalog::hex(&entry.client),
            key: tenure_catalog::hex(&entry.key),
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

pub fn file_name(file: &pb::FileKey) -> String {
    file_key(file).to_string()
}

/// All leases that a filter lets through, at most `limit`.
pub async fn pages(cluster: &Admin, filter: &LeaseFilter, limit: usize) -> Result<LeasesReport, Failure> {
    chosen(cluster, filter, |_| true, limit).await
}

/// The same of those that are chosen here.
pub async fn chosen(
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

impl LeaseReport {
    /// `RWH`, or `RWH -> RH in 31.2s` while a break runs.
    pub fn state_for_people(&self) -> String {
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
