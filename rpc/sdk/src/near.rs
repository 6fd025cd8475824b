//! A node in the same process as the SMB server: messages are handed to it as they are, without a connection and without being encoded.

use std::fmt;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use tonic::Status;

use crate::proto::v1 as pb;

/// Messages of the SMB server to its node.
pub type Requests = BoxStream<'static, Result<pb::AttachWithActionsRequest, Status>>;
/// Messages of the node to the SMB server.
pub type Responses = BoxStream<'static, Result<pb::AttachResponse, Status>>;

type Attach = dyn Fn(Requests) -> BoxFuture<'static, Result<Responses, Status>> + Send + Sync;

/// The node that runs in this process.
#[derive(Clone)]
pub struct NearNode {
    address: String,
    attach: Arc<Attach>,
}

impl fmt::Debug for NearNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NearNode").field("address", &self.address).finish_non_exhaustive()
    }
}

impl NearNode {
    /// The node that others reach at this address, and that this function attaches a server to.
    pub fn new(
        address: impl Into<String>,
        attach: impl Fn(Requests) -> BoxFuture<'static, Result<Responses, Status>> + Send + Sync + 'static,
    ) -> NearNode {
        NearNode { address: address.into(), attach: Arc::new(attach) }
    }

    /// True if other nodes reach it at this address.
    pub(crate) fn is_at(&self, address: &str) -> bool {
        self.address == address
    }

    /// Attaches a server to it.
    pub(crate) fn attach(&self, requests: Requests) -> BoxFuture<'static, Result<Responses, Status>> {
        (self.attach)(requests)
    }
}
