//! Asks a node about the shares and users of its own SMB server.

use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::time::{Instant, timeout_at};
use tonic::transport::Channel;
use tonic::{Response, Status};

use super::{Admin, AdminError, Asked};
use crate::proto::v1 as pb;
use crate::proto::v1::share_service_client::ShareServiceClient;

impl Admin {
    /// The settings and the space of one node's shares.
    pub fn describe_shares<'a>(&'a self, endpoint: &'a str) -> Asked<'a, pb::DescribeSharesResponse> {
        self.on_channel(endpoint, |channel| {
            async { ShareServiceClient::new(channel).describe_shares(pb::DescribeSharesRequest {}).await }.boxed()
        })
    }

    /// The users of one node that may differ from those of the calling node.
    pub fn compare_users<'a>(&'a self, endpoint: &'a str, request: pb::CompareUsersRequest) -> Asked<'a, pb::CompareUsersResponse> {
        self.on_channel(endpoint, |channel| async { ShareServiceClient::new(channel).compare_users(request).await }.boxed())
    }

    /// Has one node take its turn in a probe of the calling node.
    pub fn take_probe_turn<'a>(
        &'a self,
        endpoint: &'a str,
        request: pb::TakeProbeTurnRequest,
    ) -> Asked<'a, pb::TakeProbeTurnResponse> {
        self.on_channel(endpoint, move |channel| {
            async move { ShareServiceClient::new(channel).take_probe_turn(request).await }.boxed()
        })
    }

    /// Makes one call of any service, on a new connection to one node.
    pub(super) fn on_channel<'a, A: Send + 'a>(
        &'a self,
        endpoint: &'a str,
        call: impl FnOnce(Channel) -> BoxFuture<'static, Result<Response<A>, Status>> + Send + 'a,
    ) -> Asked<'a, A> {
        async move {
            let deadline = Instant::now() + self.timeout;
            let channel =
                self.connect(endpoint, deadline).await.map_err(|why| AdminError::Unavailable(format!("{endpoint}: {why}")))?;
            let answer = timeout_at(deadline, call(channel)).await.map_err(|_| AdminError::Unknown(self.silence(endpoint)))?;
            answer.map(Response::into_inner).map_err(|status| self.as_error(endpoint, &status))
        }
        .boxed()
    }
}
