//! The state of each address through which clients come in, as the lease table and the other nodes show it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use files::Shares;
use lease::ServerId;
use pool::Pool;
use rpc::{NearTable, Ready};

use super::Witness;

/// How often the witness looks at the table.
const LOOK_EVERY: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Health {
    Available,
    /// Its node serves, and wants its clients to leave.
    Drained,
    Unavailable,
}

/// By address: its health, and true for a node's own address, false for one of the pool.
pub(super) type Addresses = BTreeMap<IpAddr, (Health, bool)>;

impl Witness {
    /// Keeps the addresses up to date, until it is dropped.
    pub(crate) async fn follow(&self, near: &NearTable, shares: &Shares, pool: &Pool) {
        // A node that does not answer keeps the address that it has last told.
        let mut nodes: BTreeMap<String, (IpAddr, ServerId, bool)> = BTreeMap::new();
        loop {
            tenure_sdk::aligned::sleep_until_next(LOOK_EVERY).await;
            let Some((alive, lent)) = near.live_servers_and_addresses().await else { continue };
            let members = shares.members().unwrap_or_default();
            nodes.retain(|name, _| members.iter().any(|member| member.name == *name));
            nodes.extend(members.iter().filter_map(|member| {
                let status = member.status.as_ref()?;
                let (witness, drained) = (status.witness.as_ref()?, status.serving == Ready::Drained.to_string());
                Some((member.name.clone(), (witness.address.parse().ok()?, ServerId::new(witness.server), drained)))
            }));
            nodes.insert(near.node().to_string(), (self.own, pool.server, pool.is_drained()));
            let health = |works: bool, drained: bool| match (works, drained) {
                (false, _) => Health::Unavailable,
                (true, true) => Health::Drained,
                (true, false) => Health::Available,
            };
            let of_nodes = nodes.values().map(|(ip, server, drained)| (*ip, (health(alive.contains(server), *drained), true)));
            let now: Addresses = of_nodes
                .chain(pool.addresses().iter().map(|address| (address.ip, (health(lent.contains(&address.ip), false), false))))
                .collect();
            self.addresses.send_if_modified(|before| std::mem::replace(before, now) != *before);
        }
    }
}
