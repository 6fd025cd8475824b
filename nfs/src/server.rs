//! The listener, and one life of the server for each incarnation of the file service.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use files::budget::{Client, Descriptors, Kept, Parts};
use files::{NfsSecurity, Service, Shares};
use identity::auth::{ServerNames, Users};
use identity::domain::Domain;
use lease::OpenId;
use parking_lot::Mutex;
use pool::Pool;
use rpc::proto::v1 as pb;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::connection;
use crate::life::Life;
use crate::v3::Discovery;

const CONNECTIONS_MAX: usize = 65_536;
/// Linux opens up to 16 connections to a server.
const CONNECTIONS_PER_ADDRESS_MAX: usize = 16_384;
/// The pause after the host has failed to open the port, or to hand over a connection.
const RETRY: Duration = Duration::from_millis(500);

/// How often the node retries its ports and renews their warnings.
const FOLLOW_EVERY: Duration = Duration::from_secs(1);

/// The settings of the server.
#[derive(Debug, Clone)]
pub struct Config {
    /// Its address and port. It serves the addresses of the pool only if this covers them.
    pub listen: SocketAddr,
    /// A client that is silent for so long loses its opens and locks.
    pub lease_time: Duration,
    /// Clients have to use a port below 1024, which only root can.
    pub privileged_port: bool,
    /// The name of the cluster.
    pub cluster: String,
    /// The names of the SMB server.
    pub names: ServerNames,
    /// The users, which give uids their SIDs.
    pub users: Users,
}

/// The further settings that only a node has.
#[derive(Debug, Clone)]
pub struct NodeSettings {
    /// The node's shares.
    pub shares: Arc<Shares>,
    /// The domain in the node's file. The catalog's domain goes first.
    pub domain: Option<Domain>,
    /// Clients reach all nodes under one address, which a load balancer translates.
    pub is_translated: bool,
}

/// A running server. It stops when it is dropped.
#[derive(Debug)]
pub struct NfsServer {
    clients: Clients,
}

/// A handle to the clients of a server. It has none while the node has no contact with the cluster.
#[derive(Debug, Clone)]
pub struct Clients(Arc<Port>);

/// The address on which a server listens, or will.
#[derive(Debug)]
struct Port {
    address: SocketAddr,
    is_open: Mutex<bool>,
    /// The further ports of NFS 3, while a share has it.
    discovery: Mutex<Option<Discovery>>,
    lives: watch::Receiver<Option<Arc<Life>>>,
    pool: Arc<Pool>,
    stop: CancellationToken,
}

impl Port {
    fn open(self: &Arc<Self>) -> io::Result<()> {
        let mut is_open = self.is_open.lock();
        if !*is_open {
            let listener = pool::listen(self.address)?;
            tracing::info!(address = %listener.local_addr()?, "serving NFS");
            tokio::spawn(self.stop.clone().run_until_cancelled_owned(accept(listener, Arc::clone(self))));
            *is_open = true;
        }
        Ok(())
    }

    /// Listens once a share is exported. If that fails, each exported share gets a warning.
    fn follow_exports(self: &Arc<Self>) {
        let Some(life) = self.lives.borrow().clone() else { return };
        let is_wanted = life.shares.iter().any(|slot| !slot.config().nfs.is_empty());
        let failure = is_wanted.then(|| self.open().err()).flatten();
        let warning = failure.map(|error| format!("the node cannot listen on {} for its NFS clients: {error}", self.address));
        let of_nfs3 = self.follow_nfs3(&life);
        for slot in life.shares.iter() {
            let of_nfs3 = if slot.config().nfs3 { of_nfs3.clone() } else { None };
            let lacks_domain = slot.config().nfs_security > NfsSecurity::Sys && life.kerberos_domain().is_none();
            let of_domain = lacks_domain.then(|| "no NFS client can meet its nfs_security: run tenure domain join".to_owned());
            slot.warn_of_nfs(warning.clone().or(of_domain).or(of_nfs3).filter(|_| !slot.config().nfs.is_empty()));
        }
    }

    /// Opens or closes the further ports of NFS 3. Returns the reason why clients cannot find them.
    fn follow_nfs3(self: &Arc<Self>, life: &Life) -> Option<String> {
        let mut discovery = self.discovery.lock();
        if !life.shares.iter().any(|slot| slot.config().nfs3 && !slot.config().nfs.is_empty()) {
            *discovery = None;
            return None;
        }
        let start = || {
            let port = Arc::clone(self);
            Discovery::start(self.address, self.lives.clone(), &self.stop, move |listener| accept(listener, Arc::clone(&port)))
        };
        discovery.get_or_insert_with(start).problem()
    }

    /// Follows the exports until the server stops. The host can free a port at any time.
    fn keep_following(self: &Arc<Self>) {
        let port = Arc::clone(self);
        tokio::spawn(self.stop.clone().run_until_cancelled_owned(async move {
            let mut lives = port.lives.clone();
            loop {
                let is_open = *port.is_open.lock();
                // A new incarnation takes its pool addresses at once, so its ports must not wait.
                tokio::select! {
                    () = tokio::time::sleep(if is_open { FOLLOW_EVERY } else { RETRY }) => {}
                    Ok(()) = lives.changed() => {}
                }
                port.follow_exports();
            }
        }));
    }
}

impl Drop for NfsServer {
    /// The host's rpcbind would go on naming the server's port.
    fn drop(&mut self) {
        self.clients.0.stop.cancel();
        self.clients.0.discovery.lock().take();
    }
}

impl NfsServer {
    /// Listens, and serves clients while `service` has an incarnation. Call it within the runtime.
    pub fn start_on_node(
        of_node: NodeSettings,
        config: Config,
        service: watch::Receiver<Option<Arc<Service>>>,
        pool: Arc<Pool>,
    ) -> io::Result<NfsServer> {
        let server = NfsServer::closed(of_node, config, service, pool);
        server.clients.0.open()?;
        server.clients.0.keep_following();
        Ok(server)
    }

    /// Starts a server that listens from the first export of a share on.
    pub fn start_on_demand(
        of_node: NodeSettings,
        config: Config,
        service: watch::Receiver<Option<Arc<Service>>>,
        pool: Arc<Pool>,
    ) -> NfsServer {
        let server = NfsServer::closed(of_node, config, service, pool);
        server.clients.0.keep_following();
        server
    }

    fn closed(of_node: NodeSettings, config: Config, service: watch::Receiver<Option<Arc<Service>>>, pool: Arc<Pool>) -> NfsServer {
        let (address, stop, (present, lives)) = (config.listen, CancellationToken::new(), watch::channel(None));
        tokio::spawn(stop.clone().run_until_cancelled_owned(live(Arc::new(config), of_node, Arc::clone(&pool), service, present)));
        let port = Port { address, is_open: false.into(), discovery: None.into(), lives, pool, stop };
        NfsServer { clients: Clients(Arc::new(port)) }
    }

    /// Its clients.
    pub fn clients(&self) -> Clients {
        self.clients.clone()
    }
}

async fn live(
    config: Arc<Config>,
    of_node: NodeSettings,
    pool: Arc<Pool>,
    mut services: watch::Receiver<Option<Arc<Service>>>,
    present: watch::Sender<Option<Arc<Life>>>,
) {
    loop {
        let ended = CancellationToken::new();
        let life = services
            .borrow_and_update()
            .clone()
            .map(|service| Life::new(service, Arc::clone(&config), of_node.clone(), Arc::clone(&pool), ended.clone()));
        present.send_replace(life.clone());
        let _ends_connections = ended.drop_guard();
        tokio::select! {
            changed = services.changed() => if changed.is_err() {
                present.send_replace(None);
                return;
            },
            Some(()) = futures::future::OptionFuture::from(life.as_ref().map(Life::expire_clients)) => {}
            Some(()) = futures::future::OptionFuture::from(life.as_ref().map(Life::watch_delegated_files)) => {}
            Some(()) = futures::future::OptionFuture::from(life.as_ref().map(Life::follow_nlm_records)) => {}
        }
    }
}

async fn accept(listener: TcpListener, port: Arc<Port>) {
    let pool = &port.pool;
    let counts = Arc::new(Mutex::new(Parts::default()));
    loop {
        let (stream, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept an NFS connection; retrying");
                tokio::time::sleep(RETRY).await;
                continue;
            }
        };
        // Without a life the connection is dropped, and the client tries again.
        let Some(life) = port.lives.borrow().clone() else { continue };
        let Some(descriptors) = Descriptors::for_connection(pool.note_accepted(&stream), &peer) else { continue };
        let Ok(charged) = Client::at(peer.ip()).charge(Kept::Connection) else { continue };
        let mut counted = counts.lock();
        if !counted.has_room(peer.ip(), CONNECTIONS_MAX, CONNECTIONS_PER_ADDRESS_MAX) {
            tracing::debug!(%peer, "refusing an NFS connection: there are too many");
            continue;
        }
        counted.add(peer.ip(), 1);
        let (pool, counts) = (Arc::clone(pool), Arc::clone(&counts));
        tokio::spawn(async move {
            let serve = |stream, leaving| connection::serve(stream, &life, leaving);
            if let Err(error) = pool.serve(stream, &life.service, CancellationToken::new(), serve).await {
                tracing::debug!(%peer, %error, "an NFS connection could not be served");
            }
            drop((descriptors, charged));
            counts.lock().subtract(peer.ip(), 1);
        });
    }
}

impl Clients {
    fn life(&self) -> Option<Arc<Life>> {
        self.0.lives.borrow().clone()
    }

    /// An entry of `tenure session list` for each client, with the id of its session in the table.
    pub fn sessions(&self) -> Vec<pb::SessionEntry> {
        let Some(life) = self.life() else { return Vec::new() };
        let name = |share: &u64| Some(life.shares.with_id(*share)?.config().name.clone());
        let entry = |client: Arc<crate::client::Client>| {
            let security = *client.security.lock();
            let mechanism_from = |least| if security >= least { "Kerberos".to_owned() } else { String::new() };
            Some(pb::SessionEntry {
                id: client.session()?.get(),
                user: client.listed_users(),
                address: client.address().to_string(),
                client: client.id.in_table().to_bytes().to_vec(),
                shares: client.shares.lock().iter().filter_map(name).collect(),
                dialect: format!("NFSv4.{}", client.minor_version.load(Ordering::Relaxed)),
                opens: client.states.lock().opens.len() as u64,
                age_seconds: client.since.elapsed().as_secs(),
                signing: mechanism_from(NfsSecurity::Krb5i),
                cipher: mechanism_from(NfsSecurity::Krb5p),
            })
        };
        let of_nfs3 = life.machines.all().into_iter().filter_map(|machine| machine.listed(&life));
        life.all_clients().into_iter().filter_map(entry).chain(of_nfs3).collect()
    }

    /// The recent traffic of the same clients.
    pub fn traffic(&self) -> Vec<pb::SessionTraffic> {
        let Some(life) = self.life() else { return Vec::new() };
        let of_nfs4 = life.all_clients().into_iter().filter_map(|client| Some(client.traffic.report(client.session()?)));
        let of_nfs3 = life.machines.all().into_iter().filter_map(|machine| Some(machine.traffic.report(machine.session()?)));
        of_nfs4.chain(of_nfs3).collect()
    }

    /// The opens and delegations with an id above `after`, in any order.
    pub fn open_files(&self, after: u64) -> Vec<crate::ListedOpen> {
        self.life().map(|life| life.open_files(after)).unwrap_or_default()
    }

    /// The number of clients that have a session.
    pub fn count(&self) -> usize {
        let Some(life) = self.life() else { return 0 };
        let of_nfs4 = life.clients.lock().values().filter(|client| client.session().is_some()).count();
        of_nfs4 + life.machines.all().iter().filter(|machine| machine.session().is_some()).count()
    }

    /// Adds the number of clients of each share, by its id.
    pub fn count_by_share(&self, counts: &mut BTreeMap<u64, u64>) {
        for client in self.life().iter().flat_map(|life| life.all_clients()) {
            client.shares.lock().iter().for_each(|share| *counts.entry(*share).or_default() += 1);
        }
        for machine in self.life().iter().flat_map(|life| life.machines.all()) {
            machine.shares.lock().iter().for_each(|share| *counts.entry(*share).or_default() += 1);
        }
    }

    /// Listens if a share is exported now, and closes the opens on shares that are no longer exported to their clients.
    pub async fn apply_changes(&self) {
        self.0.follow_exports();
        if let Some(life) = self.life() {
            life.apply_changes().await;
        }
    }

    /// Closes an open. Returns its path, or none if no client has it.
    pub async fn close(&self, open: OpenId) -> Option<String> {
        self.life()?.close_for_operator(open).await
    }
}
