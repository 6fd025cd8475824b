//! The service by which other nodes hear of writes to this node's change journals.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};

use crate::NearShares;
use crate::near::no_changes;
use crate::proto::v1 as pb;
use crate::proto::v1::change_service_server::ChangeService;

/// A node without an SMB server has no shares.
pub(crate) struct Changes(pub(crate) Option<Arc<dyn NearShares>>, pub(crate) CancellationToken);

#[tonic::async_trait]
impl ChangeService for Changes {
    async fn await_changes(&self, request: Request<pb::AwaitChangesRequest>) -> Result<Response<pb::AwaitChangesResponse>, Status> {
        let Changes(shares, shutdown) = self;
        let request = request.into_inner();
        let answer = shares.as_ref().map_or_else(|| no_changes(request), |shares| shares.await_changes(request));
        shutdown.run_until_cancelled(answer).await.map(Response::new).ok_or_else(|| Status::unavailable("the node is stopping"))
    }
}
