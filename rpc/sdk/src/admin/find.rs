//! Asks a node which file a path leads to.

use futures::FutureExt as _;
use tokio::time::{Instant, timeout_at};

use super::{Admin, AdminError, Asked};
use crate::proto::v1 as pb;
use crate::proto::v1::file_service_client::FileServiceClient;

impl Admin {
    /// Looks a path up in the shares of one node.
    pub fn find_file<'a>(&'a self, endpoint: &'a str, request: pb::FindFileRequest) -> Asked<'a, pb::FindFileResponse> {
        async move {
            let deadline = Instant::now() + self.timeout;
            let channel =
                self.connect(endpoint, deadline).await.map_err(|why| AdminError::Unavailable(format!("{endpoint}: {why}")))?;
            let answer = timeout_at(deadline, FileServiceClient::new(channel).find_file(request)).await;
            let answer = answer.map_err(|_| AdminError::Unknown(self.silence(endpoint)))?;
            answer.map(tonic::Response::into_inner).map_err(|status| self.as_error(endpoint, &status))
        }
        .boxed()
    }
}
