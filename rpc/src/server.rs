//! The listening side of a node: all services on one port, or those of operators on another.

pub(crate) mod access;
mod activity;
mod health;
mod incoming;
mod tally;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt as _, Stream, StreamExt as _};
use raft::Coordinator;
use raft::types::{ClusterId, NodeId};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::{Connected, Router};
use tower::layer::util::{Identity, Stack};

use crate::contention::Contention;
use crate::events::Events;
use crate::limits::{HEADER_BYTES_MAX, MESSAGE_BYTES_MAX, PEER_MESSAGE_BYTES_MAX, STREAMS_PER_CONNECTION_MAX};
use crate::near::{NearNames, NearPool, NearShares};
use crate::proto::peer::peer_service_server::PeerServiceServer;
use crate::proto::v1::action_service_server::ActionServiceServer;
use crate::proto::v1::admin_service_server::AdminServiceServer;
use crate::proto::v1::change_service_server::ChangeServiceServer;
use crate::proto::v1::file_service_server::FileServiceServer;
use crate::proto::v1::intent_service_server::IntentServiceServer;
use crate::proto::v1::lease_service_server::LeaseServiceServer;
use crate::proto::v1::membership_service_server::MembershipServiceServer;
use crate::proto::v1::share_service_server::ShareServiceServer;
use crate::readiness::Readiness;
use crate::service::{Admin, Breakage, Changes, Files, Leases, Peers, Shares};
use crate::tls::Tls;
use access::Access;
pub use access::{Listener, caller, for_caller};
pub use activity::Activity;
pub use incoming::{Incoming, incoming};

/// How a node serves.
#[derive(Debug, Clone)]
pub struct ServeOptions {
    /// The cluster that calls between nodes must be for.
    pub cluster: ClusterId,
    /// The node that calls between nodes must be for.
    pub node: NodeId,
    /// The program's version, for operators.
    pub version: String,
    /// How many connections may be open at a time.
    pub connections_max: usize,
    /// How many SMB servers may be attached at a time.
    pub attached_max: usize,
    /// How long a call of an operator may take.
    pub admin_timeout: Duration,
    /// How long a unary Open waits while it is parked, before it is told to ask again.
    pub parked_wait: Duration,
    /// How long open streams have to end after `shutdown`.
    pub drain: Duration,
    /// Which of the node's listeners it is.
    pub listener: Listener,
    /// Who may connect, and who he is. Without it anybody may do everything.
    pub tls: Option<Tls>,
    /// Where the node says whether it can serve: one for all its listeners.
    pub readiness: Readiness,
    /// Where it counts what it does: likewise.
    pub activity: Activity,
    /// Where it tells what happens: likewise.
    pub events: Events,
    /// Where it counts breaks: likewise.
    pub contention: Contention,
    /// The node's data folder, of which operators are told how full its disk is.
    pub data: Option<PathBuf>,
    /// Who breaks this node when an operator asks for it; none unless the node has consented.
    pub breaker: Option<mpsc::Sender<Breakage>>,
    /// The shares of the node's own SMB server, if it has one.
    pub shares: Option<Arc<dyn NearShares>>,
    /// Its address pool.
    pub pool: Option<Arc<dyn NearPool>>,
    /// Its domain.
    pub names: Option<Arc<dyn NearNames>>,
    /// Its witness.
    pub witness: Option<crate::proto::v1::WitnessStatus>,
}

impl ServeOptions {
    /// The defaults.
    pub fn new(cluster: ClusterId, node: NodeId) -> ServeOptions {
        ServeOptions {
            cluster,
            node,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            connections_max: crate::limits::CONNECTIONS_MAX,
            attached_max: crate::limits::ATTACHED_MAX,
            admin_timeout: Duration::from_secs(30),
            parked_wait: Duration::from_secs(60),
            drain: Duration::from_secs(2),
            listener: Listener::default(),
            tls: None,
            readiness: Readiness::default(),
            activity: Activity::default(),
            events: Events::default(),
            contention: Contention::default(),
            data: None,
            breaker: None,
            shares: None,
            pool: None,
            names: None,
            witness: None,
        }
    }

    /// How much of the disk under the data folder is free, and how large it is, in bytes; none if it does not say.
    pub fn disk(&self) -> Option<(u64, u64)> {
        let disk = rustix::fs::statvfs(self.data.as_deref()?).ok()?;
        Some((disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize))
    }
}

/// Why a node stopped serving before it was told to.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The listener or the protocol stack failed.
    #[error("cannot serve: {0}")]
    Transport(#[from] tonic::transport::Error),
    /// The descriptors for reflection are damaged: the program was built wrongly.
    #[error("cannot serve reflection: {0}")]
    Reflection(#[from] tonic_reflection::server::Error),
}

/// Serves every service of a node on this listener until `shutdown`: open streams end then, and whoever used them goes to another
/// node.
///
/// # Errors
/// [`ServeError`]
pub fn serve(
    listener: TcpListener,
    coordinator: Coordinator,
    options: ServeOptions,
    shutdown: CancellationToken,
) -> BoxFuture<'static, Result<(), ServeError>> {
    serve_with(Routes::default(), listener, coordinator, options, shutdown)
}

/// Serves as [`serve`] does, and also these routes: the program's own implementations of the services in `catalog.proto`.
///
/// # Errors
/// [`ServeError`]
pub fn serve_with(
    routes: Routes,
    listener: TcpListener,
    coordinator: Coordinator,
    options: ServeOptions,
    shutdown: CancellationToken,
) -> BoxFuture<'static, Result<(), ServeError>> {
    async move {
        let incoming = incoming(listener, options.connections_max, options.tls.clone()).boxed();
        serve_routes(routes, incoming, coordinator, options, shutdown).await
    }
    .boxed()
}

/// Serves every service of a node on these connections until `shutdown`, wherever they come from.
///
/// # Errors
/// [`ServeError`]
pub async fn serve_connections<C>(
    incoming: impl Stream<Item = io::Result<C>>,
    coordinator: Coordinator,
    options: ServeOptions,
    shutdown: CancellationToken,
) -> Result<(), ServeError>
where
    C: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static,
{
    serve_routes(Routes::default(), incoming, coordinator, options, shutdown).await
}

async fn serve_routes<C: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static>(
    further: Routes,
    incoming: impl Stream<Item = io::Result<C>>,
    coordinator: Coordinator,
    options: ServeOptions,
    shutdown: CancellationToken,
) -> Result<(), ServeError> {
    let drain = options.drain;
    let router = router(further, &coordinator, &options, &shutdown).await?;
    let proving = prove(&coordinator, &options, &shutdown);
    let mut serving = std::pin::pin!(router.serve_with_incoming_shutdown(incoming, shutdown.clone().cancelled_owned()));
    tokio::select! {
        ended = &mut serving => return Ok(ended?),
        () = proving => {}
    }
    // A connection whose other end has gone silent would keep the node from stopping.
    match tokio::time::timeout(drain, serving).await {
        Ok(ended) => Ok(ended?),
        Err(_) => Ok(()),
    }
}

/// Keeps the readiness up to date until `shutdown`. One listener does it for all.
async fn prove(coordinator: &Coordinator, options: &ServeOptions, shutdown: &CancellationToken) {
    if options.listener != Listener::Operators {
        shutdown.run_until_cancelled(options.readiness.prove(coordinator)).await;
    }
    shutdown.cancelled().await;
    options.readiness.stopping();
}

/// All services with their limits.
fn router<'a>(
    routes: Routes,
    coordinator: &'a Coordinator,
    options: &'a ServeOptions,
    shutdown: &'a CancellationToken,
) -> BoxFuture<'a, Result<Router<Stack<Access, Identity>>, ServeError>> {
    async move {
        let health = health::service(&options.readiness, shutdown.clone()).await;
        let reflection = tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(crate::proto::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
            .build_v1()?;
        let leases = Arc::new(Leases::new(coordinator.clone(), options, shutdown.clone()));
        let intents = IntentServiceServer::from_arc(Arc::clone(&leases))
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let actions = ActionServiceServer::from_arc(Arc::clone(&leases))
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let leases = LeaseServiceServer::from_arc(leases)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let admin = Admin::new(coordinator.clone(), options, shutdown.clone());
        let membership = MembershipServiceServer::new(admin.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let admin = AdminServiceServer::new(admin)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let peers = PeerServiceServer::new(Peers::new(coordinator.peer(), options, shutdown.clone()))
            .max_decoding_message_size(PEER_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(PEER_MESSAGE_BYTES_MAX);
        Ok(Server::builder()
            .tcp_nodelay(true)
            .max_concurrent_streams(STREAMS_PER_CONNECTION_MAX)
            .concurrency_limit_per_connection(STREAMS_PER_CONNECTION_MAX as usize)
            .load_shed(true)
            .http2_max_header_list_size(HEADER_BYTES_MAX)
            .http2_max_pending_accept_reset_streams(Some(32))
            .http2_keepalive_interval(Some(Duration::from_secs(2)))
            .http2_keepalive_timeout(Some(Duration::from_secs(3)))
            .initial_stream_window_size(1 << 20)
            .initial_connection_window_size(4 << 20)
            .layer(Access { listener: options.listener, activity: options.activity.clone() })
            .add_routes(routes)
            .add_service(health)
            .add_service(reflection)
            .add_service(ShareServiceServer::new(Shares(options.shares.clone())).max_decoding_message_size(MESSAGE_BYTES_MAX))
            .add_service(leases)
            .add_service(intents)
            .add_service(actions)
            .add_service(admin)
            .add_service(membership)
            .add_service(FileServiceServer::new(Files(options.shares.clone())).max_decoding_message_size(MESSAGE_BYTES_MAX))
            .add_service(ChangeServiceServer::new(Changes(options.shares.clone(), shutdown.clone())))
            .add_service(peers))
    }
    .boxed()
}
