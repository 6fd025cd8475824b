//! Tells the other nodes which clients are connected to this node's pool addresses.
//!
//! The list is a hint and is not in the log. A client that is missing from it is reset when it next sends something.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use rpc::NearTable;
use rpc::proto::v1 as pb;
use tenure_sdk::Admin;
use tokio::time::{sleep, timeout};

use super::Pool;

/// The pause after a report, for each connection in it.
const PAUSE: Duration = Duration::from_micros(200);
/// A report is repeated so often, for nodes that have started since. The node looks for new members as often.
const REPEAT_EVERY: Duration = Duration::from_secs(1);
/// The pause after a report that has failed.
const RETRY: Duration = Duration::from_millis(200);

/// Runs until it is dropped.
pub(crate) async fn report_connections(pool: &Pool, near: &NearTable, others: Admin) {
    pool.until_in_use().await;
    loop {
        let members = near.other_members().await.unwrap_or_default();
        pool.reported().retain(|node, _| members.iter().any(|(name, _)| *name == node.to_string()));
        let changed = async {
            sleep(REPEAT_EVERY).await;
            while near.other_members().await.is_none_or(|now| now == members) {
                sleep(REPEAT_EVERY).await;
            }
        };
        // Each member by itself, so that one that hangs delays no other.
        let reports =
            members.iter().map(|(name, address)| report_to(pool, near, others.clone().keeping_connections(), name, address));
        tokio::select! {
            () = changed => {}
            _ = join_all(reports), if !members.is_empty() => {}
        }
    }
}

/// Sends each change to one member. It never returns.
async fn report_to(pool: &Pool, near: &NearTable, member: Admin, name: &str, address: &str) {
    let mut holdings = pool.holdings();
    loop {
        let mut ends: BTreeSet<_> =
            holdings.borrow_and_update().clients.values().map(|client| (client.local, client.peer)).collect();
        // A rebooted member may take its old addresses again, and has to reset their clients.
        for (_, theirs) in pool.reported().iter().filter(|(node, theirs)| theirs.is_former && node.to_string() == name) {
            ends.extend(&theirs.connections);
        }
        let connections: Vec<_> =
            ends.iter().map(|(local, peer)| pb::TcpConnection { local: local.to_string(), peer: peer.to_string() }).collect();
        let pause = PAUSE * u32::try_from(connections.len()).unwrap_or(u32::MAX);
        let sent = member.report_connections(address, pb::ReportConnectionsRequest { node: near.node().get(), connections }).await;
        sleep(pause).await;
        timeout(if sent.is_ok() { REPEAT_EVERY } else { RETRY }, holdings.changed()).await.ok();
    }
}
