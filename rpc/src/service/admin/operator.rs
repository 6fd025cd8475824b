//! What operators do to clients and their leases.

use lease::Caching;
use raft::{Consistency, Coordinator, Unavailable};
use tonic::{Code, Status};

use super::audit::AuditedCommand;
use super::{clients, list};
use crate::convert::{self, BadField};
use crate::events::Events;
use crate::proto::v1 as pb;
use crate::readiness::require_serving_level;
use crate::status as table;

/// Whether it is certain that nothing was entered.
fn not_taken(why: &Unavailable) -> bool {
    matches!(why, Unavailable::NotLeader { .. } | Unavailable::NoLeader | Unavailable::Busy | Unavailable::Stopping)
}

/// Tells the audit log, unless it is certain that nothing was entered: then another node is asked.
pub(super) fn entered(asked: &AuditedCommand<'_>, what: &str, outcome: Result<u64, Unavailable>) -> Result<u64, Status> {
    match outcome {
        Ok(index) => {
            asked.done(what, Some(index));
            Ok(index)
        }
        Err(why) => {
            let refusal = table::unavailable(&why);
            if !not_taken(&why) {
                asked.failed(what, &refusal);
            }
            Err(refusal)
        }
    }
}

/// Breaks a lease.
pub(super) async fn break_lease(
    coordinator: &Coordinator,
    events: &Events,
    request: &pb::BreakLeaseRequest,
) -> Result<pb::BreakLeaseResponse, Status> {
    let pb::BreakLeaseRequest { client, key, state, reason } = request;
    let (client, key) = (convert::client_guid(client)?, convert::lease_key("key", key)?);
    let into = Caching::from_bits(*state).ok_or_else(|| BadField::new("state", format!("{state} is not a lease state")))?;
    let asked = AuditedCommand::new(events, reason)?;
    let look = move |state: &lease::State| state.lease(client, key).map(|info| list::entry(state, &info));
    let before = read(coordinator, Consistency::Linearizable, look).await?;
    let before = before.ok_or_else(|| Status::new(Code::NotFound, format!("client {client} has no lease with the key {key}")))?;
    let outcome = coordinator.break_lease(client, key, into).await;
    let index = entered(&asked, &format!("break lease {key} of client {client} to {into}"), outcome)?;
    let look = move |state: &lease::State| (look(state), state.now().as_millis());
    let (lease, log_time_ms) = read(coordinator, Consistency::Stale, look).await?;
    Ok(pb::BreakLeaseResponse { lease, before: before.state, index, log_time_ms })
}

/// Throws a client out.
pub(super) async fn evict(
    coordinator: &Coordinator,
    events: &Events,
    request: &pb::EvictClientRequest,
) -> Result<pb::EvictClientResponse, Status> {
    let pb::EvictClientRequest { client, reason } = request;
    let client = convert::client_guid(client)?;
    let asked = AuditedCommand::new(events, reason)?;
    let had = read(coordinator, Consistency::Linearizable, move |state| state.client_info(client)).await?;
    let had = had.ok_or_else(|| Status::new(Code::NotFound, format!("no client {client} is known")))?;
    // Older rules would leave the client its NFS locks.
    require_serving_level(coordinator)?;
    let outcome = coordinator.evict(client).await;
    let locks = if had.locks > 0 { format!(", locks {}", had.locks) } else { String::new() };
    let what = format!("evict client {client} (sessions {}, opens {}{locks})", had.sessions, had.opens);
    let index = entered(&asked, &what, outcome)?;
    Ok(pb::EvictClientResponse { had: Some(clients::entry(&had)), index })
}

pub(super) async fn read<T: Send + 'static>(
    coordinator: &Coordinator,
    consistency: Consistency,
    look: impl FnOnce(&lease::State) -> T + Send + 'static,
) -> Result<T, Status> {
    coordinator.read(consistency, look).await.map_err(|why| table::unavailable(&why))
}
