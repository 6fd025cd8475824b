//! The service that looks paths up in the node's shares.

use std::sync::Arc;

use tonic::{Request, Response, Status};

use crate::NearShares;
use crate::proto::v1 as pb;
use crate::proto::v1::file_service_server::FileService;

/// A node without an SMB server has no shares.
pub(crate) struct Files(pub(crate) Option<Arc<dyn NearShares>>);

#[tonic::async_trait]
impl FileService for Files {
    async fn find_file(&self, request: Request<pb::FindFileRequest>) -> Result<Response<pb::FindFileResponse>, Status> {
        Ok(Response::new(match &self.0 {
            Some(shares) => shares.find(request.into_inner()).await,
            None => pb::FindFileResponse::default(),
        }))
    }
}
