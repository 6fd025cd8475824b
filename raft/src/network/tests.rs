use std::collections::BTreeMap;

use lease::Command;
use openraft::metrics::RaftMetrics;
use openraft::vote::RaftLeaderId as _;
use parking_lot::Mutex;

use super::*;
use crate::store::{DataDir, Identity, LogConfig, MemoryDisk};
use crate::testing::{TestCluster, TestServer};
use crate::types::LogId;
use crate::{Config, PeerEndpoint, Store};

type Requests = BoxStream<'static, Bytes>;

/// One connection. It keeps the requests, as one does that has not noticed yet that nobody waits for the responses.
struct Connection {
    requests: Arc<Mutex<Option<Requests>>>,
    responses: Mutex<Option<Responses>>,
}

impl Transport for Connection {
    fn call(
        &self,
        _to: NodeId,
        _member: &Member,
        _verb: Verb,
        _message: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        let answer = async {
            tokio::time::sleep(ANSWERS_AFTER).await;
            AppendResult::<TypeConfig>::Ok(None).encode()
        };
        Box::pin(async move { tokio::time::timeout(timeout, answer).await.map_err(|_| TransportError::Timeout) })
    }

    fn append(&self, _to: NodeId, _member: &Member, requests: Requests) -> BoxFuture<'static, Result<Responses, TransportError>> {
        self.requests.lock().replace(requests);
        let responses = self.responses.lock().take();
        Box::pin(std::future::ready(responses.ok_or(TransportError::Timeout)))
    }

    fn forward(&self, _to: NodeId, _member: &Member, _batches: BoxStream<'static, Bytes>) -> BoxFuture<'static, TransportError> {
        Box::pin(std::future::ready(TransportError::Timeout))
    }

    fn snapshot(
        &self,
        _to: NodeId,
        _member: &Member,
        _chunks: BoxStream<'static, Bytes>,
        _timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        Box::pin(std::future::ready(Err(TransportError::Timeout)))
    }
}

fn request() -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest { vote: Vote::new(1, NodeId::new(1)), prev_log_id: None, entries: Vec::new(), leader_commit: None }
}

const SECOND: Duration = Duration::from_secs(1);
const ANSWERS_AFTER: Duration = Duration::from_millis(130);

/// A link over a connection that gives these responses; and the requests that the connection was given.
async fn link(responses: Responses) -> (Link, Arc<Mutex<Option<Requests>>>) {
    link_to_laggard(responses, Arc::default()).await
}

/// The same, where who has not got the entry `left_behind` gets a snapshot.
async fn link_to_laggard(responses: Responses, left_behind: Arc<AtomicU64>) -> (Link, Arc<Mutex<Option<Requests>>>) {
    let requests = Arc::default();
    let connection = Connection { requests: Arc::clone(&requests), responses: Mutex::new(Some(responses)) };
    let mut links = Links::new(NodeId::new(1), Arc::new(connection), SECOND, SECOND, left_behind, Pace::default());
    (links.new_client(NodeId::new(2), &Member::default()).await, requests)
}

#[tokio::test]
async fn nobody_is_asked_for_requests_whose_responses_were_given_up() {
    let (mut link, requests) = link(futures::stream::pending().boxed()).await;
    let asked = futures::stream::repeat_with(request);
    let responses = link.stream_append(asked.boxed(), RPCOption::new(SECOND)).await.expect("it is opened");
    let mut requests = requests.lock().take().expect("it was opened");
    assert!(requests.next().await.is_some());
    assert!(requests.next().await.is_some());
    drop(responses);
    assert_eq!(requests.next().await, None);
}

#[tokio::test]
async fn a_stream_that_ends_has_failed_only_if_a_request_has_no_answer() {
    let answer = || Ok(AppendResult::<TypeConfig>::Ok(None).encode());
    let failure = || Err(TransportError::Unreachable("gone".to_owned()));
    // What comes over the connection, and whether consensus hears of an error after the answers.
    for (responses, answers, fails) in
        [(vec![], 0, true), (vec![failure()], 0, true), (vec![answer()], 1, false), (vec![answer(), failure()], 1, false)]
    {
        let (mut link, _requests) = link(futures::stream::iter(responses).boxed()).await;
        let asked = futures::stream::iter([request()]).chain(futures::stream::pending());
        let results = link.stream_append(asked.boxed(), RPCOption::new(SECOND)).await.expect("it is opened");
        let results: Vec<_> = results.collect().await;
        assert_eq!(results.iter().filter(|result| result.is_ok()).count(), answers, "{results:?}");
        assert_eq!(results.last().is_some_and(Result::is_err), fails, "{results:?}");
    }
}

#[tokio::test]
async fn a_follower_that_only_falls_behind_is_given_up_for_a_snapshot() {
    let left_behind = Arc::new(AtomicU64::new(5));
    let leader = openraft::type_config::alias::LeaderIdOf::<TypeConfig>::new(1, NodeId::new(1)).to_committed();
    let matched = |index| Ok(AppendResult::<TypeConfig>::Ok(Some(LogId::new(leader, index))).encode());
    let (mut link, _requests) = link_to_laggard(futures::stream::iter([matched(5), matched(4)]).boxed(), left_behind).await;
    let asked = futures::stream::repeat_with(request).take(2).chain(futures::stream::pending());
    let results = link.stream_append(asked.boxed(), RPCOption::new(SECOND)).await.expect("it is opened");
    let results: Vec<_> = results.collect().await;
    assert!(matches!(results[..], [Ok(_), Err(_)]), "{results:?}");
}

#[tokio::test(start_paused = true)]
async fn the_leader_hears_a_follower_that_answers_later_than_the_next_heartbeat_is_due() {
    use openraft_rt::AsyncRuntime as _;
    let ((mut link, _requests), interval) = (link(futures::stream::pending().boxed()).await, Duration::from_millis(50));
    let mut answered = Vec::new();
    for _ in 0..5 {
        let heartbeat = crate::runtime::Runtime::timeout(interval, link.append_entries(request(), RPCOption::new(interval)));
        answered.push(matches!(heartbeat.await, Ok(Ok(Ok(None)))));
    }
    assert_eq!(answered, [false, false, true, true, true]);
}

/// Without the pauses, a node that is down would keep one of the leader's processors busy.
#[tokio::test(start_paused = true)]
async fn a_leader_pauses_between_streams_to_a_node_that_it_cannot_reach() {
    let cluster = TestCluster::in_memory(3).await;
    let (leader, away) = (cluster.node(cluster.leader().await), cluster.follower().await);
    cluster.network.disconnect(away);
    TestServer::new(1, 1).ask(leader, Command::StartServer { ttl: SECOND * 10 }).await.unwrap().unwrap();
    // The paused clock advances only while every task waits.
    let (slept, woke) = std::sync::mpsc::channel();
    let watchdog = std::thread::spawn(move || {
        if woke.recv_timeout(SECOND * 60).is_err() {
            eprintln!("a task of the leader never pauses");
            std::process::abort();
        }
    });
    tokio::time::sleep(SECOND * 5).await;
    slept.send(()).unwrap();
    watchdog.join().unwrap();
}

/// Holds a disk's syncs until it is dropped, because a node cannot end while its log hangs.
struct HeldSyncs<'a>(&'a MemoryDisk);

impl HeldSyncs<'_> {
    fn of(disk: &MemoryDisk) -> HeldSyncs<'_> {
        disk.hold_syncs(true);
        HeldSyncs(disk)
    }
}

impl Drop for HeldSyncs<'_> {
    fn drop(&mut self) {
        self.0.hold_syncs(false);
    }
}

/// The leader counts a snapshot's entries as durable. If the follower crashed without them, it would never get them again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_whose_entries_are_in_the_log_is_answered_once_they_are_on_the_disk() {
    let folder = tempfile::tempdir().unwrap();
    let disks: BTreeMap<NodeId, MemoryDisk> = (1..=3).map(|node| (NodeId::new(node), MemoryDisk::new())).collect();
    let (path, of_nodes) = (folder.path().to_owned(), disks.clone());
    let open = move |node: NodeId| {
        let identity = Identity { cluster: TestCluster::CLUSTER, node };
        let dir = DataDir::open_simulated(Arc::new(of_nodes[&node].clone()), &path.join(node.to_string()), identity)?;
        Store::open_in(dir, &LogConfig { segment_bytes: 1 << 20, ..LogConfig::default() })
    };
    let configure = |config: &mut Config| {
        config.sync_timeout = SECOND * 60;
        config.checkpoint_interval = SECOND / 10;
        config.snapshot_entries = 1;
    };
    let mut cluster = TestCluster::on_stores(3, open, configure).await;
    let (leader, slow) = (cluster.leader().await, cluster.follower().await);
    let [leading, following] = [leader, slow].map(|node| cluster.node(node).peer());
    let patience = Some(SECOND * 30);
    // A follower that still has to store its vote would take no entries while its syncs are held.
    let is_following = |metrics: &RaftMetrics<TypeConfig>| {
        let matched = metrics.replication.as_ref().and_then(|all| *all.get(&slow)?);
        matched.is_some_and(|id| id.index > 0)
    };
    leading.raft.wait(patience).metrics(is_following, "the follower has stored an entry of the leader").await.unwrap();

    let held = HeldSyncs::of(&disks[&slow]);
    TestServer::new(1, 1).ask(cluster.node(leader), Command::StartServer { ttl: SECOND * 10 }).await.unwrap().unwrap();
    let last = cluster.node(leader).progress().borrow().applied;
    leading.raft.wait(patience).metrics(|metrics| metrics.snapshot >= last, "a snapshot").await.unwrap();
    let snapshot = leading.raft.get_snapshot().await.unwrap().expect("it was built");
    let has_entries = |metrics: &RaftMetrics<TypeConfig>| metrics.local_committed >= snapshot.meta.last_log_id;
    following.raft.wait(patience).metrics(has_entries, "the follower has the entries").await.unwrap();

    // The file arrives on a disk that works, so that only the log can delay the answer.
    let following = PeerEndpoint { snapshots: leading.snapshots.clone(), ..following };
    let vote = leading.raft.server_metrics().borrow_watched().vote;
    let mut answer = Box::pin(following.snapshot(leader, snapshot_chunks(&vote, &snapshot.snapshot).map(Ok).boxed()));
    let early = tokio::time::timeout(SECOND / 2, &mut answer).await;
    drop(held);
    assert!(early.is_err(), "the follower has answered while its log was not on the disk: {early:?}");
    answer.await.unwrap();
    cluster.stop_all().await;
}
