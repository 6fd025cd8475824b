//! A lease table of one node, and NFS servers on it, in this process.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use files::{CONTENDED_PAUSE, Service, ShareConfig, ShareSpec, Shares};
use identity::auth::{ServerNames, Users};
use identity::domain::Domain;
use lease::{ServerId, ShareId, VolumeId};
use nfs::NfsServer;
use pool::Pool;
use raft::{ClusterId, Coordinator, Member, NodeId, Store};
use rpc::{NearTable, PeerOptions, PeerTransport, Ready, ServeOptions};
use tempfile::TempDir;
use tenure_sdk::ServerOptions;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::client::{Client, Connection, TERMS, Terms};

/// How long a test waits for anything that should happen.
pub(crate) const PATIENCE: Duration = Duration::from_secs(30);
pub(crate) const LEASE_TIME: Duration = Duration::from_secs(90);
/// The two shares. Each has a folder of its own.
pub(crate) const SHARE: &str = "share";
pub(crate) const OTHER: &str = "other";
const CLUSTER: ClusterId = ClusterId::from_bytes([5; 16]);

/// Waits until a condition holds.
#[track_caller]
pub(crate) fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !holds() {
        assert!(begun.elapsed() < PATIENCE, "waited in vain until {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// The fields are dropped in this order, so the folder outlasts all tasks.
pub(crate) struct Stage {
    runtime: Runtime,
    table: NearTable,
    endpoint: String,
    /// The shares of the next server.
    pub(crate) shares: Vec<ShareSpec>,
    domain: Option<Domain>,
    servers: Vec<Server>,
    /// The server that new clients use.
    pub(crate) address: SocketAddr,
    folder: TempDir,
}

struct Server {
    _nfs: NfsServer,
    service: watch::Sender<Option<Arc<Service>>>,
}

fn share(folder: &TempDir, name: &str, id: u64) -> ShareSpec {
    let path = folder.path().join(name);
    std::fs::create_dir(&path).expect("a new folder");
    let mut share = ShareSpec::from(ShareConfig {
        name: name.to_owned(),
        path,
        volume: VolumeId::new(id),
        share: ShareId::new(id),
        anonymous: false,
        read_only: false,
        follow_symlinks: false,
        hide_if_denied: false,
        early_answers: false,
        scale_out: false,
        continuously_available: false,
    });
    share.nfs = vec!["127.0.0.1/32".parse().expect("a network")];
    share
}

async fn start_table() -> (NearTable, String) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let (node, address) = (NodeId::new(1), listener.local_addr().expect("a bound listener").to_string());
    let (config, transport) = (raft::Config::new(node, CLUSTER), Arc::new(PeerTransport::new(PeerOptions::new(CLUSTER, node))));
    let coordinator = Coordinator::start(config, Store::in_memory(CLUSTER), transport).await.expect("a new node starts");
    let serving = rpc::serve(listener, coordinator.clone(), ServeOptions::new(CLUSTER, node), CancellationToken::new());
    tokio::spawn(async move { serving.await.expect("the node serves") });
    coordinator.form([(node, Member { address: address.clone() })].into()).await.expect("a cluster of one is formed");
    let table = NearTable::new(coordinator);
    table.await_serving_level().await;
    (table, address)
}

impl Stage {
    pub(crate) fn new() -> Stage {
        Stage::with(LEASE_TIME, |_| ())
    }

    /// Starts a server whose share [`OTHER`] has other settings.
    pub(crate) fn with_other(change: impl FnOnce(&mut ShareSpec)) -> Stage {
        Stage::with(LEASE_TIME, |shares| change(&mut shares[1]))
    }

    pub(crate) fn with(lease_time: Duration, change: impl FnOnce(&mut [ShareSpec])) -> Stage {
        Stage::start(None, lease_time, change)
    }

    /// Starts a server that accepts tickets, and whose [`SHARE`] has other settings.
    pub(crate) fn in_domain(change: impl FnOnce(&mut ShareSpec)) -> Stage {
        Stage::start(Some(identity::fuzz::domain()), LEASE_TIME, |shares| change(&mut shares[0]))
    }

    fn start(domain: Option<Domain>, lease_time: Duration, change: impl FnOnce(&mut [ShareSpec])) -> Stage {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime");
        let folder = TempDir::with_prefix("tenure-nfs-").expect("a folder");
        let mut shares = vec![share(&folder, SHARE, 1), share(&folder, OTHER, 2)];
        change(&mut shares);
        let ((table, endpoint), address) = (runtime.block_on(start_table()), SocketAddr::from(([127, 0, 0, 1], 0)));
        let mut stage = Stage { runtime, table, endpoint, shares, domain, servers: Vec::new(), address, folder };
        stage.address = stage.add_server(lease_time);
        stage
    }

    /// Starts a server with a file service of its own, as a further node has.
    pub(crate) fn add_server(&mut self, lease_time: Duration) -> SocketAddr {
        let (server, address) = self.runtime.block_on(self.start_server(lease_time));
        self.servers.push(server);
        // The server drops connections until it has seen its file service.
        until("the server answers", || {
            let mut connection = Connection::to(address);
            let call = connection.pack(&[]);
            connection.send_record(&call).and_then(|()| connection.read_record()).is_ok()
        });
        address
    }

    /// Ends the first server's incarnation. Its connections stay, as they do for a moment on a node.
    pub(crate) fn end_first_incarnation(&self) {
        let service = self.servers[0].service.borrow().clone().expect("the server has a file service");
        self.runtime.block_on(service.stop());
    }

    async fn start_server(&self, lease_time: Duration) -> (Server, SocketAddr) {
        let (id, shares) = (ServerId::new(self.servers.len() as u64 + 1), Arc::new(Shares::new(&[])));
        shares.replace(self.shares.clone());
        shares.serve_alone().expect("the folders can be served");
        let options = ServerOptions { ttl: PATIENCE, ..ServerOptions::new(id, [self.endpoint.clone()]) };
        let started = Arc::clone(&shares).start_service(self.table.clone(), options, CONTENDED_PAUSE).await;
        let (service, mut notices) = started.expect("the file service registers");
        let (present, service) = watch::channel(Some(service));
        // The file service passes recalls on while somebody receives its notices.
        tokio::spawn(async move { while notices.recv().await.is_some() {} });
        let pool = Arc::new(Pool::new(Vec::new(), id, watch::channel(Ready::Yes).1));
        loop {
            let listen = TcpListener::bind("127.0.0.1:0").and_then(|free| free.local_addr()).expect("a free port");
            let (cluster, names, users) = ("test".to_owned(), ServerNames::new("tenure"), Users::default());
            let config = nfs::Config { listen, lease_time, privileged_port: false, cluster, names, users };
            let of_node = nfs::NodeSettings { shares: Arc::clone(&shares), domain: self.domain.clone(), is_translated: false };
            match NfsServer::start_on_node(of_node, config, service.clone(), Arc::clone(&pool)) {
                // Another test has taken the port meanwhile.
                Err(error) if error.kind() == ErrorKind::AddrInUse => {}
                started => return (Server { _nfs: started.expect("the server starts"), service: present }, listen),
            }
        }
    }

    /// A client that has mounted [`SHARE`].
    pub(crate) fn client(&self, name: &str) -> Client {
        self.client_with(name, TERMS)
    }

    pub(crate) fn client_with(&self, name: &str, terms: Terms) -> Client {
        Client::register(self.address, name, 1, terms).mount()
    }

    /// The host's path of an entry of [`SHARE`].
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(SHARE).join(name)
    }

    /// Makes a file in [`SHARE`] on the host.
    pub(crate) fn put(&self, name: &str, content: impl AsRef<[u8]>) {
        std::fs::write(self.path(name), content).expect("the file is written");
    }

    /// Reads a file of [`SHARE`] on the host.
    pub(crate) fn get(&self, name: &str) -> Vec<u8> {
        std::fs::read(self.path(name)).expect("the file is there")
    }
}
