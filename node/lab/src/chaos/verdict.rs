//! What must hold at the end of the tables of the nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tenure_common::status::hashes::compare;
use tenure_common::status::leases::pages;
use tenure_sdk::LeaseFilter;

use super::Target;
use super::client::{Workload, key};
use super::server::Rested;
use crate::history::{Check, Event, Violation, held};
use crate::ledger::Ledger;

/// How long a look at the nodes may take.
const WITHIN: Duration = Duration::from_secs(20);

/// Compares the tables of the nodes with each other, and with what the clients believe to have; but for clients whose server has lost its life since
/// they came to rest.
pub(super) async fn tables(target: &Target, events: &[Event], workload: &Workload, rested: &[Rested]) -> Vec<Violation> {
    let at = workload.recorder.now();
    let say = |check, what| Violation { check, at, what };
    let mut found = Vec::new();
    let cluster = target.operator(WITHIN);
    let hashes = compare(&cluster, &target.addresses, WITHIN).await;
    if let Err(why) = hashes.verdict() {
        found.push(say(Check::Cluster, format!("the tables of the nodes are not the same: {why}")));
    }
    let mut ledgers: BTreeMap<u64, Ledger> = BTreeMap::new();
    for ((client, file), belief) in held(events, target.break_timeout) {
        ledgers.entry(client).or_default().holds(workload.guid(client), key(client, file), belief.state);
    }
    let clients: BTreeSet<u64> = events.iter().map(|event| event.client).collect();
    for client in clients {
        let filter = LeaseFilter { client: Some(workload.guid(client)), ..LeaseFilter::default() };
        match pages(&cluster, &filter, usize::MAX).await {
            Ok(_) if !rested.iter().any(|server| server.keeps(client)) => {}
            Ok(table) => {
                let ledger = ledgers.remove(&client).unwrap_or_default();
                found.extend(ledger.missing(&table.leases).into_iter().map(|what| say(Check::Lost, what)));
                found.extend(ledger.surplus(&table.leases).into_iter().map(|what| say(Check::Replay, what)));
            }
            Err(why) => {
                found.push(say(Check::Cluster, format!("the leases of client {client} cannot be listed: {why}")));
                // Nor can those of the others, and each would be waited for.
                break;
            }
        }
    }
    found
}
