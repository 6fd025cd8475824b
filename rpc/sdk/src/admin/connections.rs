//! The connections of an [`Admin`]: a new one for each call, or one for each node.

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::Admin;
use super::call::broke;
use crate::connect::endpoint;
use crate::dialer;
use crate::status::reason;

/// How long a connection may take, with looking up the host's name. An SMB server waits less,
/// because it asks no other node meanwhile.
const CONNECT_WITHIN: Duration = Duration::from_secs(2);
/// How long a node may leave a ping on a kept connection unanswered. Many calls fail with that
/// connection, so it outlasts a short stall.
const PING_WITHIN: Duration = Duration::from_millis(1500);
const TOO_SLOW: &str = "no connection in time";

type Connecting = BoxFuture<'static, Result<Connection, String>>;

/// The connection to each node, or the attempt that is under way, by the node's address.
pub(super) type Kept = Arc<Mutex<BTreeMap<String, Shared<Connecting>>>>;

#[derive(Debug, Clone)]
pub(super) struct Connection {
    channel: Channel,
    is_retired: Arc<AtomicBool>,
}

impl Connection {
    pub(super) fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Makes later calls use a new connection. The calls that are under way go on.
    pub(super) fn retire(&self) {
        self.is_retired.store(true, Ordering::Relaxed);
    }

    /// Retires the connection if a new one may do better. A node judges a caller's certificate
    /// once for each connection.
    pub(super) fn note_failure(&self, status: &Status) {
        if broke(status) || matches!(status.code(), Code::DeadlineExceeded | Code::PermissionDenied) {
            self.retire();
        }
    }
}

fn is_usable(connecting: &Shared<Connecting>) -> bool {
    connecting.peek().is_none_or(|ended| ended.as_ref().is_ok_and(|connection| !connection.is_retired.load(Ordering::Relaxed)))
}

/// Says why a connection has failed.
fn why_unreachable(error: tonic::transport::Error) -> String {
    usual_cause(&error).map_or_else(|| reason(&Status::from_error(error.into())), str::to_owned)
}

/// The cause of a failure to connect in an operator's words, if it is a usual one.
pub(super) fn usual_cause(error: &dyn Error) -> Option<&'static str> {
    let mut causes = std::iter::successors(error.source(), |cause| (*cause).source());
    match causes.find_map(|cause| cause.downcast_ref::<io::Error>()).map(io::Error::kind) {
        Some(io::ErrorKind::ConnectionRefused) => Some("no node runs there (connection refused)"),
        Some(io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable) => Some("the machine is unreachable"),
        Some(_) | None => None,
    }
}

impl Admin {
    /// Makes this client and its clones share one connection to each node, so that a burst of calls
    /// costs one TLS handshake. Use it for calls that may be repeated: a kept connection can have
    /// broken, and the outcome of the call is unknown then.
    #[must_use]
    pub fn keeping_connections(self) -> Admin {
        Admin { kept: Some(Kept::default()), ..self }
    }

    /// The kept connection to a node, or a new one.
    pub(super) async fn connection(&self, address: &str, deadline: Instant) -> Result<Connection, String> {
        let connecting = self.kept.as_ref().map_or_else(|| self.connect(address), |kept| self.shared(kept, address));
        timeout_at(deadline, connecting).await.map_err(|_| TOO_SLOW)?
    }

    fn shared(&self, kept: &Kept, address: &str) -> Connecting {
        let mut kept = kept.lock();
        kept.retain(|_, connecting| is_usable(connecting));
        let connecting = kept.entry(address.to_owned()).or_insert_with(|| {
            let connecting = self.connect(address).shared();
            // An attempt has to end even if its callers give up, or a later call would inherit it.
            tokio::spawn(connecting.clone());
            connecting
        });
        connecting.clone().boxed()
    }

    fn connect(&self, address: &str) -> Connecting {
        let (endpoint, dialer, is_kept) = (endpoint(address), self.dialer.clone(), self.kept.is_some());
        async move {
            let endpoint = endpoint.map_err(why_unreachable)?.connect_timeout(CONNECT_WITHIN);
            let endpoint = if is_kept { endpoint.keep_alive_timeout(PING_WITHIN) } else { endpoint };
            let connected = timeout(CONNECT_WITHIN, dialer::connect(&endpoint, dialer.as_ref())).await;
            Ok(Connection { channel: connected.map_err(|_| TOO_SLOW)?.map_err(why_unreachable)?, is_retired: Arc::default() })
        }
        .boxed()
    }
}
