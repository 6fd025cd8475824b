//! Follows a client whose own address changes, as after a new DHCP lease.
//!
//! A client is known by its name and verifier, and any connection can join its session (RFC 8881,
//! 2.4 and 2.10.3.1). The rules of an export go by the address from which each request comes.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use files::Shares;

use crate::client::{Client, Principal};
use crate::life::Life;
use crate::state::Part;

/// Linux renews a lease at most every 5 s, so a shorter lease would leave it no margin.
const ANNOUNCED_LEASE_MIN: Duration = Duration::from_secs(10);

pub(crate) fn is_exported(shares: &Shares, share: u64, address: IpAddr) -> bool {
    shares.with_id(share).is_some_and(|slot| slot.config().exports_to(address))
}

impl Life {
    /// The lease time that clients are told: half of the time for which the node keeps their state.
    ///
    /// Linux is silent for up to two thirds of a lease. It then waits a whole lease before it gives
    /// up a connection from an address that it has lost. Its state has to outlast both.
    pub(crate) fn announced_lease(&self) -> Duration {
        (self.config.lease_time / 2).max(ANNOUNCED_LEASE_MIN).min(self.config.lease_time)
    }

    /// Moves a client to the sender of a request that has the client's id, but no session.
    /// An id is no secret, so the sender needs access to each share on which the client has state.
    pub(crate) fn follow_if_admitted(self: &Arc<Self>, client: &Arc<Client>, sender: Principal) {
        let is_admitted = || {
            let states = client.states.lock();
            let opens = states.opens.values().flat_map(|state| &state.parts);
            let mut parts = opens.chain(states.delegations.iter().map(|held| &held.part));
            parts.all(|part| is_exported(&self.shares, part.share, sender.address))
        };
        if client.address() != sender.address && client.principal().uid == sender.uid && is_admitted() {
            self.follow(client, sender.address);
        }
    }

    /// Moves a client to an address. The client loses its state on shares that refuse that address.
    pub(crate) fn follow(self: &Arc<Self>, client: &Arc<Client>, address: IpAddr) {
        let former = client.replace_address(address);
        if former == address {
            return;
        }
        tracing::info!(%former, %address, "an NFS client has a new address");
        for session in self.sessions_of(client) {
            session.back.unbind_from(former);
        }
        let (life, client) = (Arc::clone(self), Arc::clone(client));
        tokio::spawn(self.ended.clone().run_until_cancelled_owned(async move {
            life.close_unexported(&client).await;
            life.close_opens_without_rights(&client).await;
            life.recall_if_users_changed(client).await;
        }));
    }

    /// Closes a client's opens on the shares that are not exported to its address.
    ///
    /// The state on a removed share stays while the client renews it, as on Linux' server. A
    /// program then keeps its lock if the operator adds the share again.
    pub(crate) async fn close_unexported(&self, client: &Client) {
        let address = client.address();
        client.shares.lock().retain(|share| is_exported(&self.shares, *share, address));
        let is_refused = |part: &Part| self.shares.with_id(part.share).is_some_and(|slot| !slot.config().exports_to(address));
        self.revoke(client, is_refused).await;

        // A descriptor would keep the removed share's mount busy, so each open there drops its
        // descriptor. The open stays in the table, and its next use opens the file again.
        // `sweep_delegations` drops the descriptor of a delegation once that is idle.
        for part in client.states.lock().opens.values_mut().flat_map(|state| &mut state.parts) {
            if self.shares.with_id(part.share).is_none() {
                part.open = None;
            }
        }
    }
}
