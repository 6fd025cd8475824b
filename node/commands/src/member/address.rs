//! `tenure member set-address`.

use clap::Args;
use raft::types::NodeId;
use rpc::proto::v1 as pb;
use tenure_common::config::{Id, endpoint};
use tenure_common::exit::Failure;
use tenure_sdk::{Admin, AdminError};
use tokio::time::{Instant, sleep};

use super::{ASK_EVERY, Done};
use crate::remote::Remote;

/// The arguments of `tenure member set-address`.
#[derive(Debug, Args)]
pub struct SetAddress {
    /// The node's id, such as n2
    #[arg(value_name = "ID")]
    node: Id,
    /// Where the other nodes reach it from now on, as host:port. It has to run there already
    #[arg(value_name = "HOST:PORT", value_parser = endpoint)]
    address: String,
    #[command(flatten)]
    pub(super) remote: Remote,
}

/// Has the leader store a member's new address.
pub(super) async fn set(cluster: &Admin, asked: &SetAddress) -> Result<Done, Failure> {
    let (node, address) = (asked.node, &asked.address);
    // The cluster would lose a voter to a mistyped address.
    let refused = |why: String| Failure::Refused(format!("the address of {node} stays: {why}"));
    let there = cluster.status_of(address).await.map_err(|error| {
        refused(format!(
            "no node answers at {address} ({error}). Put the address into the node's configuration, and restart it first"
        ))
    })?;
    let deadline = Instant::now() + asked.remote.timeout.0;
    loop {
        let (here, addresses) = tenure_common::status::nodes::members_at_endpoints(cluster).await.map_err(Failure::unanswered)?;
        if there.cluster != here.cluster {
            return Err(refused(format!("the node at {address} is configured for another cluster")));
        } else if there.node != node.0.get() {
            return Err(refused(format!("the node at {address} is {}", NodeId::new(there.node))));
        } else if !there.formed {
            return Err(refused(format!("the node at {address} has an empty log; it has to join under a new id")));
        }
        let stored = match here.leader.and_then(|leader| addresses.get(&leader)) {
            Some(leader) => {
                // A leader that has moved answers only at its new address.
                let leader_has_moved = here.leader == Some(there.node) && !cluster.endpoints().contains(leader);
                let request = pb::SetMemberAddressRequest { node: there.node, address: address.clone() };
                cluster.set_member_address(if leader_has_moved { address } else { leader }, request).await
            }
            None => Err(AdminError::Unavailable("no leader is known".to_owned())),
        };
        match stored {
            Err(AdminError::Unavailable(_) | AdminError::Unknown(_)) if Instant::now() < deadline => sleep(ASK_EVERY).await,
            stored => break stored.map(drop)?,
        }
    }
    Ok(Done { change: "moved", node: node.to_string(), message: format!("the cluster reaches {node} at {address}") })
}
