//! The gRPC service of `help_desk.proto`.

use std::sync::Arc;
use std::time::Duration;

use raft::MemberStatus;
use rpc::proto::v1 as pb;
use rpc::proto::v1::help_desk_service_server::HelpDeskService;
use tonic::{Request, Response, Status};

use super::status_of;
use crate::catalog::CatalogNode;
use crate::catalog::service::{Answer, Service};

/// How long a node may take for its history, which is in its memory.
const HISTORY_WITHIN: Duration = Duration::from_secs(3);

impl CatalogNode {
    /// A member's traffic of one share. An empty name asks for all shares together.
    pub(crate) async fn traffic_history_of(
        &self,
        member: &MemberStatus,
        share: &str,
    ) -> Result<pb::ReadTrafficHistoryResponse, Status> {
        if member.node == self.config.node {
            return Ok(self.traffic_history(share));
        }
        let request = pb::ReadTrafficHistoryRequest { share: share.to_owned() };
        self.others.clone().within(HISTORY_WITHIN).read_traffic_history(&member.member.address, request).await.map_err(status_of)
    }
}

#[tonic::async_trait]
impl HelpDeskService for Service {
    async fn create_share(&self, request: Request<pb::CreateShareRequest>) -> Answer<pb::CreateShareResponse> {
        self.0.create_share(request.into_inner()).await.map(Response::new)
    }

    async fn explain_access(&self, request: Request<pb::ExplainAccessRequest>) -> Answer<pb::ExplainAccessResponse> {
        Box::pin(self.0.explain_access(request.into_inner())).await.map(Response::new)
    }

    async fn search_open_files(&self, request: Request<pb::SearchOpenFilesRequest>) -> Answer<pb::SearchOpenFilesResponse> {
        let pb::SearchOpenFilesRequest { page, text, is_forwarded } = request.into_inner();
        let wanted = page.unwrap_or_default();
        let page = if is_forwarded {
            self.0.own_open_files(&self.0.search(wanted, &text)).await?
        } else {
            self.0.open_files(wanted, &text).await?
        };
        Ok(Response::new(pb::SearchOpenFilesResponse { page: Some(page) }))
    }

    async fn read_traffic_history(
        &self,
        request: Request<pb::ReadTrafficHistoryRequest>,
    ) -> Answer<pb::ReadTrafficHistoryResponse> {
        Ok(Response::new(self.0.traffic_history(request.into_inner().share.trim())))
    }

    async fn search_versions(&self, request: Request<pb::SearchVersionsRequest>) -> Answer<pb::SearchVersionsResponse> {
        Box::pin(self.0.search_versions(request.into_inner())).await.map(Response::new)
    }

    async fn restore_file(&self, request: Request<pb::RestoreFileRequest>) -> Answer<pb::RestoreFileResponse> {
        self.0.restore_file(request.into_inner()).await.map(Response::new)
    }

    async fn search_audit(&self, request: Request<pb::SearchAuditRequest>) -> Answer<pb::SearchAuditResponse> {
        Box::pin(self.0.search_audit(request.into_inner())).await.map(Response::new)
    }

    async fn read_space_use(&self, request: Request<pb::ReadSpaceUseRequest>) -> Answer<pb::ReadSpaceUseResponse> {
        Box::pin(self.0.read_space_use(request.into_inner())).await.map(Response::new)
    }

    async fn change_own_password(&self, request: Request<pb::ChangeOwnPasswordRequest>) -> Answer<pb::ChangeOwnPasswordResponse> {
        let node = Arc::clone(&self.0);
        let peer = rpc::caller().address.unwrap_or(self.0.config.listen);
        // The change goes on if the caller leaves, so that the audit log gets it.
        rpc::for_caller(async move { node.change_own_password(peer, request.get_ref()).await }).await.map(Response::new)
    }
}
