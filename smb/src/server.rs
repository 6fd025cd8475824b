//! The listener, and one life of the server after the other.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use files::{CONTENDED_PAUSE, OwnNode, Service, ShareSource, Shares};
use pool::{Listeners, Pool};
use rpc::{NearPool as _, NearTable, Ready};
use tenure_sdk::{Admin, ServerOptions};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::accept::Acceptor;
use crate::clients::Clients;
use crate::config::Config;
use crate::dcerpc::{self, MAPPER_PORT, Witness};
use crate::life::{Life, changes};
use crate::limits::{Refusal, Refusals};

/// How long to wait before another life is tried, when the cluster did not take the last one.
const RETRY: Duration = Duration::from_millis(500);

/// Failures to register are logged once they have lasted this long, because the nodes of a cluster start one after the other.
const QUIET_FOR: Duration = Duration::from_secs(15);

/// How long the cluster may take to be told that the server stops.
const STOP_LIMIT: Duration = Duration::from_secs(2);

/// How long connections may take to end in order.
const CLOSE_LIMIT: Duration = Duration::from_secs(1);

/// The shares and the address pool of a node.
pub type Served = (Arc<Shares>, Arc<Pool>);

/// Why the front end does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The address is taken, or is none of this machine.
    #[error("cannot listen on {address} for SMB: {error}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// Why not.
        error: io::Error,
    },
    /// A share's directory can not be served.
    #[error("share {name}: {error}")]
    Share {
        /// The share.
        name: String,
        /// Why not.
        error: storage::Error,
    },
}

/// A running front end.
#[derive(Debug)]
pub struct SmbServer {
    acceptor: Acceptor,
    service: watch::Receiver<Option<Arc<Service>>>,
    stop: CancellationToken,
    tasks: TaskTracker,
}

/// What a front end has at the moment, and how often it has refused something since it was started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Figures {
    /// Connections.
    pub connections: usize,
    /// Sessions on them.
    pub sessions: usize,
    /// Opens that requests of those sessions can find.
    pub opens: usize,
    /// Refusals of each kind.
    pub refused: BTreeMap<Refusal, u64>,
}

impl SmbServer {
    /// Starts a front end that asks no other node about its shares, for tests. It needs a runtime.
    pub fn start_alone(config: Config, options: ServerOptions, near: NearTable) -> Result<SmbServer, StartError> {
        let shares = Shares::new(&config.shares);
        shares.serve_alone().map_err(|(name, error)| StartError::Share { name, error })?;
        let pool = Pool::new(Vec::new(), options.server, watch::channel(Ready::Yes).1);
        SmbServer::listen(config, options, (Arc::new(shares), Arc::new(pool)), near)
    }

    /// Starts the front end of a node. It serves each of the shares only while the other nodes, which it asks through `others`, have the same folder.
    /// The first endpoint in `options` has to be that of the node itself.
    pub fn start_on_node(
        config: Config,
        options: ServerOptions,
        served: Served,
        (near, others): (NearTable, Admin),
    ) -> Result<SmbServer, StartError> {
        served.1.remove_leftovers();
        let started = SmbServer::listen(config, options, served.clone(), near.clone())?;
        started.start_witness(served.clone(), near.clone())?;
        started.supervise(served, near, others);
        Ok(started)
    }

    /// Starts the witness and the endpoint mapper, if the node has them. They listen on each address that SMB is served on.
    fn start_witness(&self, (shares, pool): Served, near: NearTable) -> Result<(), StartError> {
        let config = &self.acceptor.config;
        let Some(own) = config.witness else { return Ok(()) };
        let ip = match config.listen.ip() {
            ip if pool.addresses().is_empty() => ip,
            ip if ip.is_ipv4() && pool.addresses().iter().all(|address| address.ip.is_ipv4()) => Ipv4Addr::UNSPECIFIED.into(),
            std::net::IpAddr::V4(_) | std::net::IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let name = config
            .accounts()
            .domain()
            .and_then(|domain| domain.hosts().pop_first())
            .unwrap_or_else(|| config.names.dns().to_owned());
        let witness = Arc::new(Witness::new(own.ip(), name));
        for address in [MAPPER_PORT, own.port()].map(|port| SocketAddr::new(ip, port)) {
            let listener = pool::listen(address).map_err(|error| StartError::Listen { address, error })?;
            self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(dcerpc::serve(
                listener,
                Arc::clone(config),
                Arc::clone(&witness),
            )));
        }
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(async move { witness.follow(&near, &shares, &pool).await }));
        Ok(())
    }

    fn supervise(&self, (shares, pool): Served, near: NearTable, others: Admin) {
        let (acceptor, service) = (self.acceptor.clone(), self.service.clone());
        let address = acceptor.address;
        let config = Arc::clone(&acceptor.config);
        let cluster = (near.clone(), others.clone());
        let listeners = Listeners {
            address,
            accept: Arc::new(move |listener| Box::pin(acceptor.clone().run(listener))),
            shares: Arc::clone(&shares),
            service: service.clone(),
        };
        let shares = async move { shares.supervise(cluster.0, cluster.1, config.accounts(), service).await };
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(shares));
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(pool.run(near, others, listeners)));
    }

    fn listen(config: Config, options: ServerOptions, served: Served, near: NearTable) -> Result<SmbServer, StartError> {
        let address = config.listen;
        let listen = |error| StartError::Listen { address, error };
        let listener = pool::listen(address).map_err(listen)?;
        let address = listener.local_addr().map_err(listen)?;
        tracing::info!(%address, "serving SMB");
        // From here on, `served` has the only list of shares.
        Ok(SmbServer::serve((listener, address), Arc::new(Config { shares: Vec::new(), ..config }), served, options, near))
    }

    /// Starts the tasks.
    fn serve(
        (listener, address): (TcpListener, SocketAddr),
        config: Arc<Config>,
        (shares, pool): Served,
        options: ServerOptions,
        near: NearTable,
    ) -> SmbServer {
        let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
        let ((alive, life), (registered, service)) = (watch::channel(None), watch::channel(None));
        let (counts, refusals, closing, connections) = Default::default();
        let served = (Arc::clone(&config), (shares, Arc::clone(&pool)), Arc::clone(&refusals));
        let own = options.endpoints.first().map(|endpoint| OwnNode { endpoint: endpoint.clone(), ready: pool.ready.clone() });
        tasks.spawn(live(served, (options, own), near, (alive, registered), stop.clone(), tasks.clone()));
        tasks.spawn(changes::follow(config.users.clone(), life.clone(), stop.clone()));
        let acceptor = Acceptor { address, config, counts, refusals, pool, life, closing, connections };
        tasks.spawn(acceptor.closing.clone().run_until_cancelled_owned(acceptor.clone().run(listener)));
        SmbServer { acceptor, service, stop, tasks }
    }

    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        self.acceptor.address
    }

    /// The present incarnation of the file service, for the node's NFS server.
    pub fn service(&self) -> watch::Receiver<Option<Arc<Service>>> {
        self.service.clone()
    }

    /// Its clients.
    pub fn clients(&self) -> Clients {
        Clients(self.acceptor.life.clone())
    }

    /// What it has at the moment.
    pub fn figures(&self) -> Figures {
        let (sessions, opens) = self.acceptor.life.borrow().as_ref().map_or((0, 0), |life| life.counts());
        let refused = Refusal::ALL.map(|refusal| (refusal, self.acceptor.refusals.count(refusal)));
        Figures { connections: self.acceptor.counts.count(), sessions, opens, refused: BTreeMap::from(refused) }
    }

    /// Gives its addresses away, then ends every connection and the server's life in order: durable opens wait for their clients. A cluster that can not be told finds out
    /// by itself.
    pub async fn stop(self) {
        let Acceptor { pool, closing, connections, .. } = &self.acceptor;
        pool.drain(true).await;
        closing.cancel();
        connections.close();
        // The end of the life drops those that are left.
        tokio::time::timeout(CLOSE_LIMIT, connections.wait()).await.ok();
        let stores_within = self.service.borrow().as_ref().map(|service| service.stores_within()).unwrap_or_default();
        self.stop.cancel();
        self.tasks.close();
        if tokio::time::timeout(STOP_LIMIT + stores_within, self.tasks.wait()).await.is_err() {
            tracing::info!("timed out telling the cluster that this SMB server stops; its registration will expire");
        }
    }
}

/// Publishes what belongs to the present life. None between two lives.
type Present<T> = watch::Sender<Option<Arc<T>>>;

/// Registers an incarnation of a node that has caught up with the catalog.
async fn register(
    shares: &Arc<Shares>,
    near: &NearTable,
    options: &ServerOptions,
    pause: Duration,
) -> Result<(Arc<Service>, files::Notices), tenure_sdk::ClientError> {
    let catch_up = || futures::future::OptionFuture::from(shares.source().map(ShareSource::catch_up));
    catch_up().await;
    let begun = Arc::clone(shares).start_service(near.clone(), options.clone(), pause).await?;
    // A change waits only for the nodes that are registered, so one may have come in between.
    catch_up().await;
    Ok(begun)
}

/// Begins one life after the other.
async fn live(
    (config, (shares, pool), refusals): (Arc<Config>, Served, Arc<Refusals>),
    (options, mut own): (ServerOptions, Option<OwnNode>),
    near: NearTable,
    (alive, registered): (Present<Life>, Present<Service>),
    stop: CancellationToken,
    tasks: TaskTracker,
) {
    let quiet_wait = tokio::time::timeout(QUIET_FOR, near.await_serving_level());
    if let Some(Err(_elapsed)) = stop.run_until_cancelled(quiet_wait).await {
        tracing::warn!("no client is served until the cluster follows rule level {}; tenure status says why", lease::SERVING_SINCE);
        stop.run_until_cancelled(near.await_serving_level()).await;
    }
    // Under Samba's tests the server never pauses, so that folders keep moving between the nodes.
    let pause = if config.test_runner.is_some() { Duration::ZERO } else { CONTENDED_PAUSE };
    let mut trying_since = Instant::now();
    while !stop.is_cancelled() {
        let begun = tokio::select! {
            begun = register(&shares, &near, &options, pause) => begun,
            () = stop.cancelled() => break,
        };
        let (service, notices) = match begun {
            Ok(begun) => begun,
            Err(error) => {
                if trying_since.elapsed() >= QUIET_FOR {
                    tracing::warn!(%error, "no SMB client is served: this server cannot register with the cluster; retrying");
                }
                tokio::time::sleep(RETRY).await;
                continue;
            }
        };
        let life = Arc::new(Life::new(
            Arc::clone(&service),
            Arc::clone(&shares),
            Arc::clone(&config),
            Arc::clone(&pool),
            Arc::clone(&refusals),
        ));
        registered.send_replace(Some(service));
        alive.send_replace(Some(Arc::clone(&life)));
        let heeding = tasks.spawn(Arc::clone(&life).heed(notices));
        let mut is_behind = false;
        tokio::select! {
            Some(()) = futures::future::OptionFuture::from(shares.source().map(ShareSource::fall_behind)) => {
                tracing::warn!("dropping all SMB connections: the node does not follow the log, so it may miss a change of the catalog");
                is_behind = true;
            }
            ended = heeding => if let Err(error) = ended {
                tracing::error!(%error, "the task that handles breaks and other notices failed; dropping all SMB connections");
            },
            () = life.service.until_fenced_with_hung_call() => {
                tracing::warn!("dropping all connections: the node is fenced while calls to its storage hang");
            }
            // This never matches, so it only runs beside the others.
            Some(()) = async { own.as_mut()?.keep_attached(&life.service).await } => {}
            () = stop.cancelled() => {}
        }
        alive.send_replace(None);
        registered.send_replace(None);
        trying_since = Instant::now();
        if stop.is_cancelled() || is_behind {
            life.stop().await;
        } else {
            life.drop_connections();
        }
    }
}
