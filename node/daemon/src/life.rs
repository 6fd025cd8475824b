//! The life of a node: open, form or join, serve, hand over, stop.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use raft::store::DataDir;
use raft::types::{ClusterId, NodeId};
use raft::{Coordinator, Host};
use rpc::{Listener, NearTable, PeerOptions, PeerTransport, ServeError, ServeOptions, Tls, serve_with};
use tenure_common::cluster_id::cluster_id;
use tenure_common::config::{Config, Id};
use tenure_common::exit::Failure;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::catalog::CatalogNode;
use super::chronicle::Chronicle;
use super::fencing::{FenceNode, start_anew};
use super::lifeline::Ends;
use super::meeting::{belong, is_formed, meet};
use super::security::{self, Security};
use super::watcher::Watcher;
use super::web::{self, Web};
use super::{broken, deadline, folder, notify, reload, smb};

/// How long a connection to another node may take with TLS. A busy machine needs more than an election timeout for the handshake, and would never get one.
const HANDSHAKE_WITHIN: Duration = Duration::from_secs(2);

/// Runs the node until a signal, or until it must not go on.
pub(super) async fn live(
    (config, file): (Config, Option<PathBuf>),
    lifeline: bool,
    peer_addresses: Vec<(Id, String)>,
) -> Result<(), Failure> {
    let mut ends = Ends::listen(lifeline)?;
    deadline::watch()?;
    let cluster = cluster_id(&config.cluster, config.restore_id);
    let security = security::load(&config)?;
    let front = smb::read(&config)?;
    reload::on_hangup(security.tls.clone(), front.as_ref().map(|front| front.users.clone()))?;
    let Listeners { members, operators, web } = Listeners::bind(&config).await?;
    let (breaker, again) = broken::consented(&config);
    let mut options = ServeOptions { breaker, ..options(&config, cluster, &security) };
    let served = smb::served(front.as_ref(), &config, &mut options);
    let chronicle = Chronicle::new(options.events.clone(), options.contention.clone());
    let before = folder::Before::look(&config.data);
    let (coordinator, data) = start(&config, cluster, &security, &chronicle, peer_addresses).await?;
    options.restore_drain().await.map_err(|error| Failure::Refused(format!("cannot read the data folder: {error}")))?;
    let formed = is_formed(&coordinator).await?;
    let node = config.node;
    tracing::info!(%node, cluster = config.cluster, data = %config.data.display(), listen = %config.listen, "started");
    tokio::spawn(Arc::clone(&chronicle).follow(coordinator.clone(), options.readiness.clone(), options.activity.clone()));
    let (cluster_ways, parts) = ((options.clone(), security.others.clone()), front.as_ref().zip(served.as_ref()).map(smb::parts));
    let catalog = CatalogNode::start((config.clone(), file), coordinator.clone(), cluster_ways.clone(), parts).await?;
    let fences = FenceNode::start(&config, coordinator.clone(), cluster_ways, Arc::clone(&catalog));
    start_background(web, chronicle, &fences);
    notify::listening();
    let mut forming = None;
    if !formed {
        let listeners: Vec<&TcpListener> = std::iter::once(&members).chain(&operators).collect();
        let met = tokio::select! {
            met = meet(&config, cluster, &security, &listeners) => met.map(Some),
            why = ends.next() => {
                tracing::info!("stopping: {why}");
                Ok(None)
            }
        };
        let Ok(Some(met)) = met else {
            coordinator.stop(false).await;
            before.restore();
            return met.map(drop);
        };
        forming = met;
    }
    let left = CancellationToken::new();
    let mut serving = serve_grpc((members, operators), &coordinator, (&options, &fences), &left);
    let watcher = Watcher::start(&config, served.as_ref(), NearTable::new(coordinator.clone()));
    let smb = smb::start(front.zip(served), (&config, &catalog), &security, &coordinator, (&options, left.clone()))?;
    let ended = tokio::select! {
        Some(ended) = serving.join_next() => Err(Failure::Refused(match ended {
            Ok(Ok(())) => "the listener ended".to_owned(),
            Ok(Err(error)) => error.to_string(),
            Err(error) => format!("the listener failed: {error}"),
        })),
        why = coordinator.fatal() => Err(Failure::Refused(format!("{node} must stop: {why}"))),
        removed = belong(&coordinator, &config, cluster, &security.others, forming) => removed.map(|why| ("it was removed", Err(why))),
        why = ends.next() => Ok((why, Ok(()))),
        () = again.cancelled() => Ok(("an operator requested a restart", Err(restart_by_manager(node)))),
        () = fences.until_calls_must_end() => {
            watcher.stop().await;
            return Err(start_anew());
        }
    };
    let (why, end) = ended?;
    tokio::select! {
        () = hand_over((coordinator, data), left, serving, (smb, watcher), why) => end,
        why = ends.next() => Err(Failure::Refused(format!("stopped immediately by a second stop request ({why})"))),
    }
}

/// Starts both web listeners, the backups and the note of the other members.
fn start_background(web: Option<TcpListener>, chronicle: Arc<Chronicle>, fences: &Arc<FenceNode>) {
    let CatalogNode { config, coordinator, options, others, .. } = &*fences.catalog;
    if let Some(listener) = web {
        let pages = Web::new(coordinator.clone(), (options.clone(), others.clone()), chronicle, Arc::clone(fences));
        tokio::spawn(web::serve(listener, pages, config.http_plaintext));
    }
    tokio::spawn(super::web_admin::follow(Arc::clone(fences)));
    tokio::spawn(super::backup::keep(config.clone(), coordinator.clone(), options.events.clone()));
    tokio::spawn(super::member_note::keep(config.data.clone(), coordinator.clone()));
}

/// The exit of a node that is to restart. It is a failure, because systemd restarts only a service
/// that has failed.
fn restart_by_manager(node: NodeId) -> Failure {
    Failure::Refused(format!("{node} stopped on request; its service manager should restart it"))
}

/// Serves gRPC to the members, and to the operators if they have a listener of their own.
fn serve_grpc(
    (members, operators): (TcpListener, Option<TcpListener>),
    coordinator: &Coordinator,
    (options, fences): (&ServeOptions, &Arc<FenceNode>),
    left: &CancellationToken,
) -> JoinSet<Result<(), ServeError>> {
    let members = (members, if operators.is_some() { Listener::Members } else { Listener::Only });
    let serve = |(socket, listener)| {
        serve_with(fences.routes(), socket, coordinator.clone(), ServeOptions { listener, ..options.clone() }, left.clone())
    };
    std::iter::once(members).chain(operators.map(|operators| (operators, Listener::Operators))).map(serve).collect()
}

/// What the node listens on.
struct Listeners {
    /// Nodes and SMB servers, and operators too if they have no listener of their own.
    members: TcpListener,
    operators: Option<TcpListener>,
    web: Option<TcpListener>,
}

impl Listeners {
    async fn bind(config: &Config) -> Result<Listeners, Failure> {
        Ok(Listeners {
            members: listen("listen", config.listen).await?,
            operators: match config.admin {
                Some(address) => Some(listen("admin.listen", address).await?),
                None => None,
            },
            web: match config.http {
                Some(address) => Some(listen("http.listen", address).await?),
                None => None,
            },
        })
    }
}

async fn listen(key: &str, address: SocketAddr) -> Result<TcpListener, Failure> {
    TcpListener::bind(address).await.map_err(|error| {
        Failure::Refused(format!("cannot listen on {address}: {error}; is another node running there, or is {key} wrong?"))
    })
}

/// What all listeners have in common.
fn options(config: &Config, cluster: ClusterId, security: &Security) -> ServeOptions {
    ServeOptions {
        attached_max: config.servers_attached.get(),
        tls: security.tls.clone(),
        data: Some(config.data.clone()),
        ..ServeOptions::new(cluster, config.node)
    }
}

/// Opens the folder and starts consensus on it.
async fn start(
    config: &Config,
    cluster: ClusterId,
    security: &Security,
    chronicle: &Arc<Chronicle>,
    peer_addresses: Vec<(Id, String)>,
) -> Result<(Coordinator, DataDir), Failure> {
    let settings = raft::Config {
        heartbeat: config.heartbeat,
        election_timeout_min: config.election_min,
        election_timeout_max: config.election_max,
        scan_interval: config.scan_interval,
        settings: config.settings(),
        rule_level: config.rule_level.get(),
        request_timeout: config.request,
        checkpoint_interval: config.checkpoint_interval,
        snapshot_entries: config.snapshot_entries.get(),
        mailbox_effects_max: config.mailbox_effects.get(),
        requests_in_flight_max: config.requests_in_flight.get(),
        ..raft::Config::new(config.node, cluster)
    };
    let mut options = PeerOptions::new(cluster, config.node);
    options.connect_timeout = if security.tls.is_some() { config.election_min.max(HANDSHAKE_WITHIN) } else { config.election_min };
    options.ways = peer_addresses.into_iter().map(|(id, address)| (id.0, address)).collect();
    options.dialer = security.tls.as_ref().map(Tls::dialer);
    let transport = Arc::new(PeerTransport::new(options));
    let opened = config.clone();
    let store = tokio::task::spawn_blocking(move || folder::open(&opened, cluster)).await;
    let (store, data) = store.map_err(|error| Failure::Refused(format!("cannot open the data folder: {error}")))??;
    let host = Host { observer: Some(Arc::clone(chronicle) as _), ..Host::default() };
    let started = Coordinator::start_on(host, settings, store, transport).await;
    Ok((started.map_err(|error| folder::not_started(config, &error))?, data))
}

/// Leaves in order: leadership first, while the others can still be reached; then the listener.
async fn hand_over(
    (coordinator, data): (Coordinator, DataDir),
    left: CancellationToken,
    mut serving: JoinSet<Result<(), ServeError>>,
    (smb, watcher): (Option<smb::Servers>, Watcher),
    why: &str,
) {
    tracing::info!("stopping: {why}");
    deadline::begin();
    notify::stopping();
    crate::telemetry::note_stop();
    // Its clients go first, while the cluster can still be told of it: what they have open waits for them, or is closed.
    if let Some(servers) = smb {
        servers.stop().await;
    }
    watcher.stop().await;
    coordinator.stop(true).await;
    left.cancel();
    // How serving ended does not matter any more.
    while serving.join_next().await.is_some() {}
    // A thread that waits for a hung share keeps its handles, and keeps the exit from closing the lock's file.
    if let Err(error) = data.unlock() {
        tracing::warn!(%error, "cannot unlock the data folder; the end of the process does");
    }
    tracing::info!("stopped");
}
