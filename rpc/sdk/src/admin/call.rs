//! One call to one node, and what can come of it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::{Admin, AdminError, Asked};
use crate::connect::endpoint;
use crate::dialer;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::proto::v1::admin_service_client::AdminServiceClient;
use crate::status::reason;

/// How long a connection may take, with looking up the host's name. Longer than an SMB server grants it: other nodes are asked meanwhile.
const CONNECT_WITHIN: Duration = Duration::from_secs(2);

/// Idle connections, by the address of their node.
pub(super) type Kept = Arc<Mutex<BTreeMap<String, Channel>>>;
/// A client of one node.
type Client = AdminServiceClient<Channel>;
/// The type that the generated client returns.
type Response<T> = Result<tonic::Response<T>, Status>;
/// One of its calls.
pub(super) type Call<Q, A> = for<'c> fn(&'c mut Client, Q) -> BoxFuture<'c, Response<A>>;

/// The outcome of a call.
pub(super) enum Called<T> {
    /// An answer.
    Answered(T),
    /// An error that the node sent, or with which the connection broke.
    Refused(Status),
    /// There was no connection: the node was certainly not asked.
    Unreachable(String),
    /// The node was asked, and did not answer in time.
    Silent,
}

impl Admin {
    /// Keeps the connection to each node for the next call, which saves a TLS handshake. Use it for calls that may be repeated: a kept connection can
    /// have broken, and the outcome of the call is unknown then.
    #[must_use]
    pub fn keeping_connections(self) -> Admin {
        Admin { kept: Some(Kept::default()), ..self }
    }

    /// Asks one node, and no other.
    pub(super) fn at<'a, Q: Send + 'a, A: Send + 'a>(&'a self, address: &'a str, request: Q, call: Call<Q, A>) -> Asked<'a, A> {
        async move {
            match self.once(address, Instant::now() + self.timeout, request, call).await {
                Called::Answered(response) => Ok(response),
                Called::Refused(status) => Err(self.as_error(address, &status)),
                Called::Unreachable(why) => Err(AdminError::Unavailable(format!("{address}: {why}"))),
                Called::Silent => Err(AdminError::Unknown(self.silence(address))),
            }
        }
        .boxed()
    }

    /// One call to one node.
    pub(super) async fn once<Q, A>(&self, address: &str, deadline: Instant, request: Q, call: Call<Q, A>) -> Called<A> {
        let channel = match self.channel(address, deadline).await {
            Ok(channel) => channel,
            Err(why) => return Called::Unreachable(why),
        };
        let mut client = AdminServiceClient::new(channel.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        match timeout_at(deadline, call(&mut client, request)).await {
            Ok(Ok(response)) => {
                self.keep(address, channel);
                Called::Answered(response.into_inner())
            }
            Ok(Err(status)) => Called::Refused(status),
            Err(_) => Called::Silent,
        }
    }

    /// Makes one call of any service, on a new connection to one node.
    pub(super) fn on_channel<'a, A: Send + 'a>(
        &'a self,
        endpoint: &'a str,
        call: impl FnOnce(Channel) -> BoxFuture<'static, Response<A>> + Send + 'a,
    ) -> Asked<'a, A> {
        async move {
            let deadline = Instant::now() + self.timeout;
            let channel =
                self.channel(endpoint, deadline).await.map_err(|why| AdminError::Unavailable(format!("{endpoint}: {why}")))?;
            let answer = timeout_at(deadline, call(channel.clone())).await;
            let answer = answer.map_err(|_| AdminError::Unknown(self.silence(endpoint)))?.inspect(|_| self.keep(endpoint, channel));
            answer.map(tonic::Response::into_inner).map_err(|status| self.as_error(endpoint, &status))
        }
        .boxed()
    }

    /// Keeps a connection that has worked, if this client keeps any.
    fn keep(&self, address: &str, channel: Channel) {
        if let Some(kept) = &self.kept {
            kept.lock().insert(address.to_owned(), channel);
        }
    }

    /// Takes the kept connection to a node, or makes one.
    async fn channel(&self, address: &str, deadline: Instant) -> Result<Channel, String> {
        if let Some(kept) = self.kept.as_ref().and_then(|kept| kept.lock().remove(address)) {
            return Ok(kept);
        }
        let broken = |error: tonic::transport::Error| reason(&Status::from_error(error.into()));
        let endpoint = endpoint(address).map_err(broken)?.connect_timeout(CONNECT_WITHIN);
        let connected = timeout_at(deadline.min(Instant::now() + CONNECT_WITHIN), dialer::connect(&endpoint, self.dialer.as_ref()));
        connected.await.map_err(|_| "no connection in time")?.map_err(broken)
    }

    /// Describes a node that does not answer.
    pub(super) fn silence(&self, address: &str) -> String {
        format!("{address}: no answer within {:?}", self.timeout)
    }

    /// Describes what went wrong at a node. If the connection broke before an answer, the node may want TLS.
    pub(super) fn problem(&self, address: &str, status: &Status) -> String {
        let plain = self.dialer.is_none() && broke(status);
        format!("{address}{}: {}", if plain { ", asked without TLS" } else { "" }, reason(status))
    }

    /// Converts the status of a refused call to an error for operators.
    pub(super) fn as_error(&self, address: &str, status: &Status) -> AdminError {
        match status.code() {
            Code::InvalidArgument | Code::OutOfRange => AdminError::Invalid(status.message().to_owned()),
            Code::DeadlineExceeded | Code::Cancelled => AdminError::Unknown(self.problem(address, status)),
            Code::Unavailable | Code::ResourceExhausted | Code::Unknown | Code::Internal => {
                AdminError::Unavailable(self.problem(address, status))
            }
            Code::Unimplemented => AdminError::Refused("the node does not know this call: it runs another version".to_owned()),
            Code::Ok
            | Code::NotFound
            | Code::AlreadyExists
            | Code::PermissionDenied
            | Code::FailedPrecondition
            | Code::Aborted
            | Code::DataLoss
            | Code::Unauthenticated => AdminError::Refused(reason(status)),
        }
    }
}

/// Whether the connection broke before the node had answered.
pub(super) fn broke(status: &Status) -> bool {
    std::error::Error::source(status).is_some()
}
