//! `tenure lease break` and `tenure client evict`.

use lease::Caching;
use serde::Serialize;
use tenure_sdk::Admin;

use super::clients::ClientReport;
use super::leases::{LeaseReport, only};
use crate::cli::operator::{ClientEvict, LeaseBreak};
use crate::consent::confirmed;
use crate::exit::Failure;
use crate::output::{Report, count};

/// A lease that is being broken, or had no more than it may keep.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Broken {
    /// The lease afterwards; none if its client could not be told and lost it.
    pub(crate) lease: Option<LeaseReport>,
    /// What it was before, as `RWH`.
    pub(crate) before: String,
    /// The position in the log at which it was broken.
    pub(crate) index: u64,
    /// The same as a sentence.
    pub(crate) message: String,
}

impl Report for Broken {
    fn for_people(&self) -> String {
        self.message.clone()
    }
}

/// See `tenure lease break`.
pub(super) async fn break_lease(cluster: &Admin, asked: &LeaseBreak) -> Result<Broken, Failure> {
    let lease = only(cluster, asked.client, asked.key).await?;
    let (name, client, into) = (&lease.name, &lease.client, asked.to);
    confirmed(&asked.consent, &format!("Client {client} has {} on '{name}', and will be left with {}.", lease.state, left(into)))?;
    let guid = client.parse().map_err(|_| Failure::Refused(format!("the cluster returned an invalid client GUID: {client}")))?;
    let done = cluster.break_lease(guid, asked.key, into, &asked.consent.reason).await?;
    let before = Caching::from_bits(done.before).map_or_else(|| format!("{:#x}", done.before), |state| state.to_string());
    let lease = done.lease.map(|entry| LeaseReport::new(&entry, done.log_time_ms));
    let message = match &lease {
        None => format!("the break could not be sent to client {client}, so it lost its opens under the lease on '{name}'"),
        Some(LeaseReport { breaking: Some(_), .. }) => {
            format!(
                "the lease on '{name}' is being broken: {}",
                lease.as_ref().map(LeaseReport::state_for_people).unwrap_or_default()
            )
        }
        Some(LeaseReport { state, .. }) if *state == before => format!("the lease on '{name}' is unchanged: {state}"),
        Some(LeaseReport { state, .. }) => format!("the lease on '{name}' was {before} and is now {state}"),
    };
    Ok(Broken { lease, before, index: done.index, message })
}

fn left(into: Caching) -> String {
    if into == Caching::None { "nothing".to_owned() } else { format!("at most {into}") }
}

/// A client that was thrown out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Evicted {
    /// What it had just before.
    pub(crate) had: Option<ClientReport>,
    /// The position in the log at which it was thrown out.
    pub(crate) index: u64,
    /// The same as a sentence.
    pub(crate) message: String,
}

impl Report for Evicted {
    fn for_people(&self) -> String {
        self.message.clone()
    }
}

/// See `tenure client evict`.
pub(super) async fn evict(cluster: &Admin, asked: &ClientEvict) -> Result<Evicted, Failure> {
    let client = asked.client;
    if !asked.consent.yes {
        let had = find(cluster, asked).await?;
        let what = format!("Client {client} will lose {}, unwritten data included, and its connections.", has(&had));
        confirmed(&asked.consent, &what)?;
    }
    let done = cluster.evict(client, &asked.consent.reason).await?;
    let had = done.had.map(|entry| ClientReport::new(&entry, 0));
    // The eviction is done, so a failure of this question is no failure of the command.
    let keeps_locks =
        had.as_ref().is_some_and(|had| had.locks + had.parked > 0) && super::locks::any_of(cluster, client).await.unwrap_or(false);
    let lost = had.as_ref().map(|had| has(&ClientReport { locks: if keeps_locks { 0 } else { had.locks }, ..had.clone() }));
    let mut message = format!("client {client} has lost {}", lost.unwrap_or_default());
    if had.as_ref().is_some_and(|had| had.sessions + had.opens > 0) {
        message += "; its SMB servers are told to drop its connections";
    }
    if keeps_locks {
        message = format!("{message}; it still has locks, as NFS locks stay below rule level {}", lease::NFS_EVICTION_SINCE);
    }
    Ok(Evicted { had: had.map(|had| ClientReport { barred_ms: None, ..had }), index: done.index, message })
}

fn has(client: &ClientReport) -> String {
    let locks = if client.locks > 0 { format!("{}, ", count(client.locks, "lock")) } else { String::new() };
    format!("{locks}{}, {} and {}", count(client.opens, "open"), count(client.leases, "lease"), count(client.sessions, "session"))
}

/// What a client has.
async fn find(cluster: &Admin, asked: &ClientEvict) -> Result<ClientReport, Failure> {
    let list = crate::cli::operator::ClientList { limit: usize::MAX, stale: false, remote: asked.remote.clone() };
    let client = asked.client.to_string();
    let found = super::clients::list(cluster, &list).await?.clients.into_iter().find(|report| report.client == client);
    found.ok_or_else(|| Failure::Refused(format!("no client {client} is known")))
}
