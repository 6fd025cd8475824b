//! Accepts the connections of browsers and probes, within limits that protect the cluster.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;

/// The connections of one listener. Further clients wait.
const CONNECTIONS_MAX: usize = 256;
/// The memory for one request's path and headers.
const HEADER_BYTES_MAX: usize = 64 << 10;
/// How long a client may take for each of the handshake, the headers and the body.
pub(super) const SENT_WITHIN: Duration = Duration::from_secs(10);
/// The pause after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Serves each connection in a task of its own, for at most `within`. Runs until it is dropped.
pub(super) async fn accept<F: Future<Output = ()> + Send + 'static>(
    listener: &TcpListener,
    within: Duration,
    serve: impl Fn(TcpStream, SocketAddr) -> F,
) {
    // Browsers must not use up the descriptors that the node keeps for the cluster.
    let affordable = getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit / 32).ok());
    let most = affordable.unwrap_or(CONNECTIONS_MAX).clamp(1, CONNECTIONS_MAX);
    let places = Arc::new(Semaphore::new(most));
    let connected = Arc::new(Mutex::new(files::budget::Parts::default()));
    while let Ok(place) = Arc::clone(&places).acquire_owned().await {
        let Ok((stream, peer)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        // One client with all places would fail the probes, and a supervisor would end the node.
        if !connected.lock().has_room(peer.ip(), most, most.div_ceil(2)) {
            continue;
        }
        connected.lock().add(peer.ip(), 1);
        let connected = Arc::clone(&connected);
        let serving = serve(stream, peer);
        tokio::spawn(async move {
            if tokio::time::timeout(within, serving).await.is_err() {
                tracing::debug!(%peer, "an HTTP connection has taken too long");
            }
            connected.lock().subtract(peer.ip(), 1);
            drop(place);
        });
    }
}

/// Answers the one request of a connection.
pub(super) async fn answer(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, routes: Router) {
    let mut server = auto::Builder::new(TokioExecutor::new()).http1_only();
    server.http1().keep_alive(false).max_buf_size(HEADER_BYTES_MAX).timer(TokioTimer::new()).header_read_timeout(SENT_WITHIN);
    if let Err(error) = server.serve_connection(TokioIo::new(stream), TowerToHyperService::new(routes)).await {
        tracing::debug!(%error, "an HTTP connection has broken");
    }
}
