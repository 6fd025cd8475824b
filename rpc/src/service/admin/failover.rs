//! The calls by which addresses and clients go from one node to another.

use lease::{Command, NoticeNumber, Request, RequestId, Sequence};
use raft::{Consistency, Coordinator};
use tonic::Status;

use super::audit::AuditedCommand;
use super::operator::{entered, read};
use crate::convert::{self, BadField};
use crate::events::{EventKind, Events};
use crate::proto::v1 as pb;
use crate::readiness::require_serving_level;
use crate::server::{ServeOptions, access};
use crate::status as table;

/// A death is entered as the last request of the dead life, under a sequence that no life reaches. So it cannot end a later life, and is carried out once.
const DEATH: Sequence = Sequence::new(1 << 62);

pub(super) async fn move_address(
    coordinator: &Coordinator,
    events: &Events,
    request: &pb::MoveAddressRequest,
) -> Result<(), Status> {
    let (address, server) = (convert::ip_address("address", &request.address)?, convert::server_id(request.server)?);
    if !read(coordinator, Consistency::Linearizable, move |state| state.candidates_for(address)).await?.contains(&server) {
        return Err(Status::failed_precondition(format!(
            "{server} does not offer to take {address}, or serves fewer shares than another server"
        )));
    }
    entered(
        &AuditedCommand::new(events, "")?,
        &format!("move {address} to {server}"),
        coordinator.move_address(address, server).await,
    )
    .map(drop)
}

pub(super) fn note_connections(options: &ServeOptions, request: &pb::ReportConnectionsRequest) -> Result<(), Status> {
    let node = convert::node_id("node", request.node)?;
    access::speaks_for_node(node)?;
    let ends = |connection: &pb::TcpConnection| connection.local.parse().ok().zip(connection.peer.parse().ok());
    let connections = request.connections.iter().map(ends).collect::<Option<_>>();
    let connections = connections.ok_or_else(|| BadField::new("connections", "each end must be like 10.0.0.50:445".to_owned()))?;
    if let Some(pool) = &options.pool {
        pool.note_connections(node, connections);
    }
    Ok(())
}

pub(super) async fn note_death(coordinator: &Coordinator, events: &Events, request: &pb::ReportDeathRequest) -> Result<(), Status> {
    let node = convert::node_id("node", request.node)?;
    access::speaks_for_node(node)?;
    coordinator.succeed(node).await;
    if request.incarnation == 0 {
        return Ok(());
    }
    let (server, incarnation) = (convert::server_id(request.server)?, convert::incarnation(request.incarnation)?);
    let removed = convert::ip_addresses("removed", &request.removed)?;
    // An older member may not know `ServerDied`. Without the report, the dead server times out.
    require_serving_level(coordinator)?;
    let request = Request {
        id: RequestId { server, incarnation, sequence: DEATH },
        floor: Sequence::new(0),
        notices_seen: NoticeNumber::new(0),
    };
    let answered = coordinator.submit(request, Command::ServerDied { removed }).await.map_err(|why| table::unavailable(&why))?;
    // A rejection says that the life had ended before.
    if answered.answer.is_ok() {
        let text = format!("the process of {node} has died, as its watcher reports: {server} has ended");
        tracing::warn!(index = answered.index, "{text}");
        events.tell(EventKind::Server, text);
    }
    Ok(())
}
