//! One call to one node, and what can come of it.

use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::time::{Instant, timeout_at};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::connections::usual_cause;
use super::{Admin, AdminError, Asked};
use crate::limits::MESSAGE_BYTES_MAX;
use crate::proto::v1::admin_service_client::AdminServiceClient;
use crate::status::reason;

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
        let connection = match self.connection(address, deadline).await {
            Ok(connection) => connection,
            Err(why) => return Called::Unreachable(why),
        };
        let mut client = AdminServiceClient::new(connection.channel())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        match timeout_at(deadline, call(&mut client, request)).await {
            Ok(Ok(response)) => Called::Answered(response.into_inner()),
            Ok(Err(status)) => {
                connection.note_failure(&status);
                Called::Refused(status)
            }
            Err(_) => {
                connection.retire();
                Called::Silent
            }
        }
    }

    /// Makes one call of any service to one node.
    pub(super) fn on_channel<'a, A: Send + 'a>(
        &'a self,
        endpoint: &'a str,
        call: impl FnOnce(Channel) -> BoxFuture<'static, Response<A>> + Send + 'a,
    ) -> Asked<'a, A> {
        async move {
            let deadline = Instant::now() + self.timeout;
            let connection =
                self.connection(endpoint, deadline).await.map_err(|why| AdminError::Unavailable(format!("{endpoint}: {why}")))?;
            let answer = timeout_at(deadline, call(connection.channel())).await.inspect_err(|_| connection.retire());
            let answer = answer.map_err(|_| AdminError::Unknown(self.silence(endpoint)))?;
            let answer = answer.inspect_err(|status| connection.note_failure(status));
            answer.map(tonic::Response::into_inner).map_err(|status| self.as_error(endpoint, &status))
        }
        .boxed()
    }

    /// Describes a node that does not answer.
    pub(super) fn silence(&self, address: &str) -> String {
        format!("{address}: no answer within {:?}", self.timeout)
    }

    /// Describes what went wrong at a node. If the connection broke before an answer, the node may want TLS.
    pub(super) fn problem(&self, address: &str, status: &Status) -> String {
        // A kept connection reconnects within a call, so a call can fail to connect too.
        if let Some(cause) = usual_cause(status) {
            return format!("{address}: {cause}");
        }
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
