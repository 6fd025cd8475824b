//! The service that compares the shares and users of the nodes' own SMB servers.

use std::sync::Arc;

use tonic::{Request, Response, Status};

use crate::NearShares;
use crate::proto::v1 as pb;
use crate::proto::v1::share_service_server::ShareService;

/// A node without an SMB server has no shares.
pub(crate) struct Shares(pub(crate) Option<Arc<dyn NearShares>>);

impl Shares {
    fn served(&self) -> Result<&dyn NearShares, Status> {
        self.0.as_deref().ok_or_else(|| Status::failed_precondition("the node runs no SMB server"))
    }
}

#[tonic::async_trait]
impl ShareService for Shares {
    async fn describe_shares(&self, _: Request<pb::DescribeSharesRequest>) -> Result<Response<pb::DescribeSharesResponse>, Status> {
        let Some(shares) = &self.0 else { return Ok(Response::new(pb::DescribeSharesResponse::default())) };
        Ok(Response::new(shares.describe().await))
    }

    async fn compare_users(&self, request: Request<pb::CompareUsersRequest>) -> Result<Response<pb::CompareUsersResponse>, Status> {
        self.served()?.compare_users(request.into_inner()).await.map(Response::new).map_err(Status::unavailable)
    }

    async fn take_probe_turn(
        &self,
        request: Request<pb::TakeProbeTurnRequest>,
    ) -> Result<Response<pb::TakeProbeTurnResponse>, Status> {
        self.served()?.take_probe_turn(request.into_inner()).await.map(Response::new).map_err(Status::unavailable)
    }
}
