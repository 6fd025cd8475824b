//! The folder of a stopped node, damaged in every part of it: the node does not start and says why, or nothing is missing that it had
//! answered, its vote included. It is alone, so that nobody could make up for what it lost.
//!
//! `DAMAGES=1000 cargo test -p raft --test damage -- --nocapture` tries as many, and prints what became of them.

use std::path::Path;
use std::time::Duration;

use lease::{
    Access, Caching, ClientGuid, Command, ConnectionId, FileId, FileKey, LeaseKey, LeaseRequest, Open, Outcome, SessionId, Share,
    StateHash, VolumeId,
};
use raft::testing::damage::{Damage, Tally, Verdict, copy_folder};
use raft::testing::{TestCluster, TestServer};
use raft::{Config, Consistency, Coordinator, NodeId};

const NODE: NodeId = NodeId::new(1);
/// How many are tried unless `DAMAGES` says otherwise: each part several times.
const DAMAGES: u64 = 56;

/// Checkpoints all the time, snapshots after few entries, elections at once.
fn busy(config: &mut Config) {
    config.checkpoint_interval = Duration::from_millis(50);
    config.snapshot_entries = 20;
    config.keep_entries = 10;
    // Ticks are rare here, because each changes the log time, which is part of the table's hash.
    config.scan_interval = Duration::from_secs(30);
    config.heartbeat = Duration::from_millis(10);
    config.election_timeout_min = Duration::from_millis(30);
    config.election_timeout_max = Duration::from_millis(60);
}

/// Grants RWH on a file.
async fn grant(server: &TestServer, node: &Coordinator, session: SessionId, file: u128) {
    let open = Open {
        session,
        file: FileKey { volume: VolumeId::new(1), file: FileId::from_u128(file), stream: None },
        access: Access(Access::READ_DATA | Access::WRITE_DATA),
        share: Share(7),
        lease: Some(LeaseRequest { key: LeaseKey::from_u128(file), state: Caching::RWH, v2: None }),
        ..Open::default()
    };
    let answer = server.ask(node, Command::Open(open)).await.expect("an answer");
    assert!(matches!(answer, Ok(Outcome::Opened { lease: Some(_), .. })), "{answer:?}");
}

/// A node's term and the hash of its table.
async fn standing(node: &Coordinator) -> (u64, StateHash) {
    // A node becomes leader before it has applied its whole log. This read waits for the rest.
    node.read(Consistency::Linearizable, |_| ()).await.expect("the node leads");
    let status = node.status().await.expect("the node runs");
    (status.term, node.state_hash().await.expect("the node runs").1)
}

/// A node that has granted leases, some of them since its last snapshot; its term and the hash of its table.
async fn stopped(folder: &Path) -> (TestCluster, u64, StateHash) {
    let mut cluster = TestCluster::durable_with(1, folder, busy).await;
    let node = cluster.node(NODE);
    // The rule level has to be final. Otherwise a restarted node would raise it, and so change its
    // table.
    let mut progress = node.progress();
    let raised = progress.wait_for(|now| now.rule_level == node.config().rule_level);
    drop(tokio::time::timeout(Duration::from_secs(30), raised).await.expect("the rules are raised").expect("it runs"));
    let server = TestServer::new(1, 1);
    server.ask(node, Command::StartServer { ttl: Duration::from_secs(600) }).await.expect("an answer").expect("a first life");
    let (client, connection) = (ClientGuid::from_u128(1), ConnectionId::new(1));
    let start = Command::StartSession { client, connection, user: None, previous: None, id: None };
    let Ok(Outcome::SessionStarted { session }) = server.ask(node, start).await.expect("an answer") else { panic!("no session") };
    for file in 1..=60 {
        grant(&server, node, session, file).await;
    }
    let kept = progress.wait_for(|now| now.kept.purged.is_some_and(|index| index > 20) && now.kept.checkpoint >= Some(60));
    drop(tokio::time::timeout(Duration::from_secs(30), kept).await.expect("it is kept").expect("it runs"));
    for file in 61..=70 {
        grant(&server, node, session, file).await;
    }
    let (term, hash) = standing(node).await;
    cluster.stop_all().await;
    (cluster, term, hash)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_folder_is_refused_or_nothing_of_it_is_missing() {
    let count = std::env::var("DAMAGES").map_or(DAMAGES, |count| count.parse().expect("DAMAGES is a number"));
    let folder = tempfile::tempdir().unwrap();
    let (mut cluster, term, hash) = stopped(folder.path()).await;
    let (whole, place) = (folder.path().join("whole"), folder.path().join(NODE.to_string()));
    copy_folder(&place, &whole).unwrap();
    let mut tally = Tally::default();
    for number in 0..count {
        copy_folder(&whole, &place).unwrap();
        let damage = Damage::inflict(&place, number).unwrap();
        let verdict = if let Err(refused) = cluster.start(NODE).await {
            assert!(!refused.to_string().is_empty());
            Verdict::Refused
        } else {
            cluster.leader().await;
            let (now, found) = standing(cluster.node(NODE)).await;
            assert!(now > term, "number {number}, {damage}: the vote is forgotten");
            assert_eq!(found, hash, "number {number}, {damage}: something is missing");
            cluster.stop_all().await;
            Verdict::of_started(&place).expect("its folder can be read")
        };
        tally.add(damage.part, verdict);
    }
    println!("{tally}");
    for verdict in [Verdict::Refused, Verdict::Repaired, Verdict::Harmless] {
        assert!(tally.count(verdict) > 0, "none was {verdict:?}:\n{tally}");
    }
}
