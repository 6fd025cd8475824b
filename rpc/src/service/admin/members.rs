//! Checks around changes of the membership, and the service of `membership.proto`.

use std::time::Duration;

use raft::MembershipError;
use raft::types::{Member, NodeId};
use tokio::sync::watch;
use tonic::{Request, Response, Status};

use super::Admin;
use crate::convert::{self, BadField};
use crate::proto::v1 as pb;
use crate::proto::v1::membership_service_server::MembershipService;
use crate::status;

#[tonic::async_trait]
impl MembershipService for Admin {
    async fn set_member_address(
        &self,
        request: Request<pb::SetMemberAddressRequest>,
    ) -> Result<Response<pb::SetMemberAddressResponse>, Status> {
        let pb::SetMemberAddressRequest { node, address } = request.into_inner();
        let node = convert::node_id("node", node)?;
        self.check_member_address(&address).await?;
        let what = format!("set the address of {node} to {address}");
        self.to_the_end(|this| async move { this.change(what, this.coordinator.set_address(node, Member { address })).await })
            .await?;
        Ok(Response::new(pb::SetMemberAddressResponse {}))
    }
}

impl Admin {
    /// Fails unless the leader may send its log to this address.
    pub(super) async fn check_member_address(&self, address: &str) -> Result<(), Status> {
        check_address(address)?;
        if self.options.tls.is_none() && !tenure_sdk::tls::is_loopback(address) {
            check_no_secrets(&self.coordinator).await?;
        }
        Ok(())
    }
}

/// An address that other nodes can connect to: a host and a port.
fn check_address(address: &str) -> Result<(), BadField> {
    let bad = |problem: &str| Err(BadField::new("address", format!("{problem}, got '{}'", address.escape_debug())));
    if address.len() > 255 {
        return Err(BadField::new("address", "must be at most 255 bytes"));
    }
    let Some((host, port)) = address.rsplit_once(':') else {
        return bad("must be host:port");
    };
    if host.is_empty() || host.contains(|c: char| c.is_whitespace() || c.is_control() || matches!(c, '/' | '@' | '?' | '#')) {
        return bad("must name a host");
    }
    match port.parse::<u16>() {
        Ok(1..) => Ok(()),
        Ok(0) | Err(_) => bad("must end in a port"),
    }
}

/// Who leads after this node has handed leadership over.
pub(super) async fn next_leader(
    leader: &mut watch::Receiver<Option<(NodeId, Member)>>,
    from: NodeId,
    timeout: Duration,
) -> Result<NodeId, Status> {
    let other = leader.wait_for(|leader| leader.as_ref().is_some_and(|(node, _)| *node != from));
    match tokio::time::timeout(timeout, other).await {
        Ok(Ok(leader)) => leader.as_ref().map(|(node, _)| *node).ok_or_else(|| status::membership(&MembershipError::Unknown)),
        Ok(Err(_)) => Err(status::membership(&MembershipError::Stopping)),
        Err(_) => Err(status::membership(&MembershipError::Unknown)),
    }
}

/// Refuses to send the log in plain text to another machine if the catalog has secrets.
async fn check_no_secrets(coordinator: &raft::Coordinator) -> Result<(), Status> {
    if super::operator::read(coordinator, raft::Consistency::Linearizable, |state| state.catalog().has_secrets()).await? {
        return Err(Status::failed_precondition(
            "the catalog has password hashes or keys, and this member would get them in plain text over the network: set tls on all nodes",
        ));
    }
    Ok(())
}
