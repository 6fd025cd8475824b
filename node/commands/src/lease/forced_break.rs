//! `tenure lease break`.

use clap::Args;
use lease::{Caching, ClientGuid, LeaseKey};
use serde::Serialize;
use tenure_common::exit::Failure;
use tenure_common::output::Report;
use tenure_sdk::Admin;

use super::{LeaseReport, only};
use crate::consent::{Consent, confirmed};
use crate::remote::Remote;
use crate::value::{caching, client, key};

/// The arguments of `tenure lease break`.
#[derive(Debug, Args)]
pub struct LeaseBreak {
    /// The lease key (32 hexadecimal digits)
    #[arg(value_name = "KEY", value_parser = key)]
    pub(crate) key: LeaseKey,
    /// What the client may keep: none, R, RH or RW
    #[arg(long, value_name = "STATE", value_parser = caching)]
    pub(crate) to: Caching,
    /// The client; needed if two clients use the key
    #[arg(long, value_name = "GUID", value_parser = client)]
    pub(crate) client: Option<ClientGuid>,
    #[command(flatten)]
    pub(crate) consent: Consent,
    #[command(flatten)]
    pub(crate) remote: Remote,
}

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
pub(crate) async fn break_lease(cluster: &Admin, asked: &LeaseBreak) -> Result<Broken, Failure> {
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
