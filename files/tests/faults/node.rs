//! The process of one node: Raft, the table and the file service, wired as in the program `tenure`, with [`front`](crate::front) in the place of SMB.

use std::os::fd::AsFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use files::{CONTENDED_PAUSE, Service, ShareConfig, ShareSpec, Shares};
use identity::auth::Users;
use lease::{ServerId, ShareId, VolumeId};
use raft::{ClusterId, Config, Coordinator, LogConfig, Member, NodeId, Store};
use rpc::{NearTable, PeerOptions, PeerTransport, ServeOptions};
use rustix::process::{Signal, set_parent_process_death_signal};
use serde::{Deserialize, Serialize};
use tenure_sdk::{Admin, ServerOptions};
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{SHARES, front};

/// The variable that makes the test program a node. It holds a [`Setup`].
pub(crate) const SETUP: &str = "FAULTS_NODE";
/// The mount point in a node's folder.
pub(crate) const MOUNT: &str = "mount";
/// The socket for clients there.
pub(crate) const SOCKET: &str = "socket";
const CLUSTER: ClusterId = ClusterId::from_bytes([7; 16]);
/// Slower than the default, because the nodes are not optimised and may share one core.
const HEARTBEAT: Duration = Duration::from_millis(200);

#[derive(Serialize, Deserialize)]
pub(crate) struct Setup {
    /// Counted from 0.
    pub(crate) node: usize,
    pub(crate) home: PathBuf,
    /// Where all nodes listen. The standard input is this node's listener.
    pub(crate) addresses: Vec<String>,
}

/// Runs until the process is killed.
pub(crate) fn run(setup: &Setup) {
    set_parent_process_death_signal(Some(Signal::KILL)).expect("Linux has it");
    tracing_subscriber::fmt().with_env_filter("warn,smb=info,openraft=off").with_ansi(false).init();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let configs = share_configs(setup);
        let shares = Arc::new(Shares::new(&configs));
        shares.replace(configs.into_iter().map(exported).collect());
        let (near, options) = start_raft(setup, &shares).await;
        let (others, (present, service)) = (Admin::new(options.endpoints.clone(), Duration::from_secs(2)), watch::channel(None));
        let socket = setup.home.join(SOCKET);
        // A node that was killed has left it.
        std::fs::remove_file(&socket).ok();
        let clients = UnixListener::bind(socket).expect("the name is free");
        let serve = async {
            near.await_serving_level().await;
            loop {
                incarnation(&shares, &near, &options, &clients, &present).await;
            }
        };
        let accounts =
            identity::Accounts { names: &identity::auth::ServerNames::new("node"), users: &Users::default(), domain: None };
        tokio::join!(shares.supervise(near.clone(), others, accounts, service), serve);
    });
}

fn share_configs(setup: &Setup) -> Vec<ShareConfig> {
    let config = |(id, share): (u64, crate::Share)| ShareConfig {
        name: share.name.to_owned(),
        path: setup.home.join(MOUNT).join(share.name),
        volume: VolumeId::new(id),
        share: ShareId::new(id),
        anonymous: true,

        early_answers: share.early_answers,
        continuously_available: share.syncs_each_write,
        ..ShareConfig::default()
    };
    (1..).zip(SHARES).map(config).collect()
}

/// A node keeps the places of files up to date only on a share that is exported to NFS clients.
fn exported(config: ShareConfig) -> ShareSpec {
    let mut spec = ShareSpec::from(config);
    spec.nfs.push("127.0.0.1/32".parse().expect("a network"));
    spec
}

/// Starts the node. Returns its table, and how its file service reaches it.
async fn start_raft(setup: &Setup, shares: &Arc<Shares>) -> (NearTable, ServerOptions) {
    let (number, address) = (setup.node as u64 + 1, &setup.addresses[setup.node]);
    let node = NodeId::new(number);
    let log = LogConfig { segment_bytes: 1 << 20, ..LogConfig::default() };
    let store = Store::open(&setup.home.join("data"), CLUSTER, node, &log).expect("the log is intact");
    let (election_timeout_min, election_timeout_max) = (3 * HEARTBEAT, 5 * HEARTBEAT);
    let config = Config { heartbeat: HEARTBEAT, election_timeout_min, election_timeout_max, ..Config::new(node, CLUSTER) };
    let transport = Arc::new(PeerTransport::new(PeerOptions::new(CLUSTER, node)));
    let coordinator = Coordinator::start(config, store, transport).await.expect("the node starts");
    let mut serving = ServeOptions::new(CLUSTER, node);
    serving.shares = Some(Arc::clone(shares) as _);
    let dialer = rpc::near_dialer(address, coordinator.clone(), &serving, CancellationToken::new(), None);
    let listener = std::net::TcpListener::from(std::io::stdin().as_fd().try_clone_to_owned().expect("a descriptor"));
    let listener = listener.set_nonblocking(true).and_then(|()| TcpListener::from_std(listener)).expect("a listener");
    tokio::spawn(rpc::serve(listener, coordinator.clone(), serving, CancellationToken::new()));
    if number == 1 {
        let members = (1..).zip(&setup.addresses).map(|(id, address)| (NodeId::new(id), Member { address: address.clone() }));
        // After a restart the cluster is formed already.
        coordinator.form(members.collect()).await.ok();
    }
    (NearTable::new(coordinator), ServerOptions { dialer: Some(dialer), ..ServerOptions::new(ServerId::new(number), [address]) })
}

/// Serves clients for one incarnation of the file service, and drops them when it ends.
async fn incarnation(
    shares: &Arc<Shares>,
    near: &NearTable,
    options: &ServerOptions,
    clients: &UnixListener,
    present: &watch::Sender<Option<Arc<Service>>>,
) {
    let Ok((service, mut notices)) = Arc::clone(shares).start_service(near.clone(), options.clone(), CONTENDED_PAUSE).await else {
        return tokio::time::sleep(HEARTBEAT).await;
    };
    present.send_replace(Some(Arc::clone(&service)));
    let ended = CancellationToken::new();
    loop {
        tokio::select! {
            // Model clients cache nothing, so they get no breaks. One whose open is lost stays, and its requests fail.
            notice = notices.recv() => if notice.is_none() { break },
            Ok((client, _)) = clients.accept() => drop(tokio::spawn(front::serve(Arc::clone(shares), Arc::clone(&service), client, ended.clone()))),
        }
    }
    present.send_replace(None);
    ended.cancel();
}
