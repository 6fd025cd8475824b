//! Nodes that take calls and are no help: one that the others have left behind, one that never says a word. Whoever names them first is served all the same,
//! and no change is made twice.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use lease::{Caching, ServerId};
use raft::NodeId;
use rpc::{Connection, Dialer};
use tenure_sdk::{Admin, AdminError, LeaseFilter, Server, ServerOptions};
use tokio::io::{duplex, join};
use tokio::net::{TcpListener, TcpStream};

use crate::support::{Cluster, PATIENCE, client, connection, key, n, open};

/// The time that commands have by default.
const TIMEOUT: Duration = Duration::from_secs(5);

/// A node that has lost the others: as their leader, or as one who followed.
async fn left_behind(as_leader: bool) -> Cluster {
    let mut cluster = Cluster::form(2).await;
    let leader = cluster.leader().await;
    let other = cluster.follower().await;
    cluster.kill(if as_leader { other } else { leader }).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_left_behind_is_not_waited_for() {
    let cluster = Cluster::form(3).await;
    // The other nodes know of a later term.
    cluster.admin().transfer(None).await.expect("transferred");
    let (server, _notices) = cluster.server(1, n(1)).await;
    let session = server.start_session(client(1), connection(1)).await.expect("a session");
    server.open(open(session, 1, 7, Caching::RWH)).await.expect("granted");
    for as_leader in [true, false] {
        let behind = left_behind(as_leader).await;
        let endpoints = behind.addresses_from(n(1)).into_iter().chain(cluster.addresses_from(n(1)));
        let admin = Admin::new(endpoints, TIMEOUT);
        let leases = admin.leases(&LeaseFilter::default(), 10, "").await.expect("another node answers");
        assert_eq!(leases.leases.len(), 1, "left behind as leader: {as_leader}");
        let status = admin.status().await.expect("answered");
        let members: Vec<u64> = status.members.iter().map(|member| member.node).collect();
        assert_eq!((members, status.leader), (vec![1, 2, 3], Some(cluster.leader().await.get())), "the one that knows more counts");
        let before = cluster.leader().await;
        let leader = admin.transfer(None).await.expect("the leader is found");
        assert_ne!(leader, before);
        admin.break_lease(client(1), key(7), Caching::RWH, "").await.expect("the leader is found");
    }
}

/// A connection on which the node hears everything and is never heard.
async fn deaf(address: String) -> std::io::Result<Connection> {
    let (_, to_node) = TcpStream::connect(address).await?.into_split();
    let (from_node, never) = duplex(1);
    tokio::spawn(async move {
        let _never = never;
        std::future::pending::<()>().await;
    });
    Ok(Box::new(join(from_node, to_node)))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_is_not_made_again_when_its_answer_is_lost() {
    let cluster = Cluster::form(1).await;
    let (server, _notices) = cluster.server(1, n(1)).await;
    server.start_session(client(1), connection(1)).await.expect("a session");
    // The answers to the first question and to the change are lost.
    let connections = Arc::new(AtomicUsize::new(0));
    let dialer = Dialer::new(move |address: &str, _: Option<NodeId>| {
        let (address, number) = (address.to_owned(), connections.fetch_add(1, Ordering::Relaxed));
        async move {
            if number % 2 == 0 {
                return deaf(address).await;
            }
            let stream: Connection = Box::new(TcpStream::connect(address).await?);
            Ok(stream)
        }
        .boxed()
    });
    let admin = Admin::new([cluster.address(n(1))], PATIENCE).through(Some(dialer));
    let evicted = admin.evict(client(1), "").await;
    assert!(matches!(evicted, Err(AdminError::Unknown(_))), "{evicted:?}");
    let clients = cluster.admin().clients(false, 10, "").await.expect("answered").clients;
    assert_eq!(clients.first().map(|client| client.evicted), Some(1), "it was carried out: {clients:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_passes_by_nodes_that_say_nothing() {
    let cluster = Cluster::form(1).await;
    let mut silent = Vec::new();
    for _ in 0..6 {
        silent.push(TcpListener::bind("127.0.0.1:0").await.expect("a free port"));
    }
    let addresses = silent.iter().map(|listener| listener.local_addr().expect("it listens").to_string());
    let endpoints: Vec<String> = addresses.chain([format!("https://{}/", cluster.address(n(1)))]).collect();
    // One after the other they would take longer.
    let options = ServerOptions { call_timeout: Duration::from_millis(4500), ..ServerOptions::new(ServerId::new(1), endpoints) };
    let (server, _notices) = Server::start(options).await.expect("the last one answers");
    assert_eq!(server.attached_to().map(|attached| attached.node), Some(n(1)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_burst_of_calls_shares_one_connection_and_a_failed_attempt_is_not_kept() {
    let cluster = Cluster::form(1).await;
    let attempts = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&attempts);
    let dialer = Dialer::new(move |address, _| {
        let (is_first, address) = (counted.fetch_add(1, Ordering::SeqCst) == 0, address.to_owned());
        async move {
            if is_first {
                return Err(std::io::ErrorKind::ConnectionRefused.into());
            }
            let stream: Connection = Box::new(TcpStream::connect(address).await?);
            Ok(stream)
        }
        .boxed()
    });
    let address = cluster.address(n(1));
    let admin = Admin::new([&address], PATIENCE).through(Some(dialer)).keeping_connections();
    assert!(matches!(admin.status_of(&address).await, Err(AdminError::Unavailable(_))));
    futures::future::try_join_all((0..100).map(|_| admin.status_of(&address))).await.expect("answered");
    assert_eq!(attempts.load(Ordering::SeqCst), 2);
}
