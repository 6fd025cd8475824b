//! SMB servers to look at.

use lease::{ServerInfo, State};
use raft::Coordinator;
use tonic::Status;

use super::list::consistency;
use crate::proto::v1 as pb;
use crate::service::leases::applied_index;
use crate::status as table;

/// Lists them without pages, because there are never many.
pub(super) async fn list(coordinator: &Coordinator, request: pb::ListServersRequest) -> Result<pb::ListServersResponse, Status> {
    let look = |state: &State| (state.listed_servers().map(|info| entry(&info)).collect(), state.now().as_millis());
    let read = coordinator.read(consistency(request.stale), look);
    let (servers, log_time_ms) = read.await.map_err(|why| table::unavailable(&why))?;
    Ok(pb::ListServersResponse { servers, applied_index: applied_index(coordinator), log_time_ms })
}

fn entry(info: &ServerInfo) -> pb::ServerEntry {
    let ServerInfo { id, incarnation, until, floor: _, sessions, answers: _ } = *info;
    pb::ServerEntry {
        server: id.get(),
        incarnation: incarnation.get(),
        until_ms: until.map(lease::LogTime::as_millis),
        sessions: sessions as u64,
    }
}
