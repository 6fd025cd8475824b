//! Tells the other nodes which clients have lately changed names through this one (docs/names.md).

use rpc::proto::v1 as pb;
use rpc::proto::v1::repeat_service_server::RepeatService;
use tonic::{Request, Response};

use super::service::{Answer, Service};

#[tonic::async_trait]
impl RepeatService for Service {
    async fn find_name_changes(&self, request: Request<pb::FindNameChangesRequest>) -> Answer<pb::FindNameChangesResponse> {
        let changes = self.0.front().map(|front| front.shares.recent_name_changes(&request.get_ref().keys)).unwrap_or_default();
        Ok(Response::new(pb::FindNameChangesResponse { changes }))
    }
}
