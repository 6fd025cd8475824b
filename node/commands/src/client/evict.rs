//! `tenure client evict`.

use clap::Args;
use lease::ClientGuid;
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::{Report, count};
use tenure_sdk::Admin;

use super::ClientReport;
use crate::consent::{Consent, confirmed};
use crate::remote::Remote;
use crate::value::client;

/// The arguments of `tenure client evict`.
#[derive(Debug, Args)]
pub struct ClientEvict {
    /// The client (32 hexadecimal digits)
    #[arg(value_name = "GUID", value_parser = client)]
    pub(crate) client: ClientGuid,
    #[command(flatten)]
    pub(crate) consent: Consent,
    #[command(flatten)]
    pub(crate) remote: Remote,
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
pub(crate) async fn evict(cluster: &Admin, asked: &ClientEvict) -> Result<Evicted, Failure> {
    let client = asked.client;
    if !asked.consent.yes {
        let had = find(cluster, asked).await?;
        let what = format!("Client {client} will lose {}, unwritten data included, and its connections.", has(&had));
        confirmed(&asked.consent, &what)?;
    }
    let done = cluster.evict(client, &asked.consent.reason).await?;
    let had = done.had.map(|entry| ClientReport::new(&entry, 0));
    let lost = had.as_ref().map(has);
    let mut message = format!("client {client} has lost {}", lost.unwrap_or_default());
    if had.as_ref().is_some_and(|had| had.sessions + had.opens > 0) {
        message += "; its SMB servers are told to drop its connections";
    }
    Ok(Evicted { had: had.map(|had| ClientReport { barred_ms: None, ..had }), index: done.index, message })
}

fn has(client: &ClientReport) -> String {
    let locks = if client.locks > 0 { format!("{}, ", count(client.locks, "lock")) } else { String::new() };
    format!("{locks}{}, {} and {}", count(client.opens, "open"), count(client.leases, "lease"), count(client.sessions, "session"))
}

/// What a client has.
async fn find(cluster: &Admin, asked: &ClientEvict) -> Result<ClientReport, Failure> {
    let list = super::ClientList { limit: usize::MAX, stale: false, remote: asked.remote.clone() };
    let client = asked.client.to_string();
    let found = crate::client::list(cluster, &list).await?.clients.into_iter().find(|report| report.client == client);
    found.ok_or_else(|| Failure::Refused(format!("no client {client} is known")))
}
