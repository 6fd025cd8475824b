//! Asks a node about the shares and users of its own SMB server.

use futures::FutureExt as _;

use super::{Admin, Asked};
use crate::proto::v1 as pb;
use crate::proto::v1::change_service_client::ChangeServiceClient;
use crate::proto::v1::file_service_client::FileServiceClient;
use crate::proto::v1::share_service_client::ShareServiceClient;

impl Admin {
    /// Looks a path up in the shares of one node.
    pub fn find_file<'a>(&'a self, endpoint: &'a str, request: pb::FindFileRequest) -> Asked<'a, pb::FindFileResponse> {
        self.on_channel(endpoint, |channel| async { FileServiceClient::new(channel).find_file(request).await }.boxed())
    }

    /// Waits until one node has written to a change journal.
    #[doc(hidden)]
    pub fn await_changes<'a>(&'a self, endpoint: &'a str, seen: pb::AwaitChangesRequest) -> Asked<'a, pb::AwaitChangesResponse> {
        self.on_channel(endpoint, move |channel| async move { ChangeServiceClient::new(channel).await_changes(seen).await }.boxed())
    }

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
}
