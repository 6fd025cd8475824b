//! One seed, from the beginning to the end.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use raft::NodeId;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::client::Client;
use super::custody::{CUSTODIANS, EarlyServer};
use super::faults::Faults;
use super::marks::Marks;
use super::names::{RENAMERS, Renamer};
use super::nfs::NfsClient;
use super::node::Node;
use super::options::Options;
use super::server::Server;
use super::world::{Phase, World};
use crate::check::Violation;

/// How long whatever should happen in a healthy cluster may take, beyond the timeouts of the protocol.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long a new cluster may take to raise its rule level, on a network that loses messages.
const RAISED_WITHIN: Duration = Duration::from_secs(60);

/// What came of a seed.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// What must not have been, if anything was.
    pub violation: Option<Violation>,
    /// What it came across.
    pub marks: Marks,
    /// How long it took in simulated time.
    pub simulated: Duration,
}

/// Runs one seed on a runtime of its own. To be called once in a process, whose randomness has to come from the seed too.
///
/// # Errors
///
/// When there can be no runtime.
pub fn run(options: Options, traced: bool) -> std::io::Result<Report> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).on_thread_unpark(pass_time).build()?;
    let report = runtime.block_on(async {
        let world = World::new(options, traced);
        world.trace("world", || world.options.to_string());
        let play = play(&world);
        tokio::select! {
            biased;
            () = world.alarm.notified() => {}
            () = play => {}
        }
        let (violation, marks) = world.tell(|judge| (judge.violation.clone(), judge.marks.clone()));
        Report { seed: world.options.seed, violation, marks, simulated: world.now() }
    });
    // What is left need not end in order.
    std::mem::forget(runtime);
    Ok(report)
}

/// Whoever asks the machine for the time, and not the runtime, is to get the same: the machine's clock goes on while somebody sleeps
/// (`sim/clock.c`).
fn pass_time() {
    let now = tokio::time::Instant::now().into_std();
    std::thread::sleep(now.saturating_duration_since(std::time::Instant::now()));
}

async fn play(world: &Arc<World>) {
    if let Err(violation) = play_through(world).await {
        world.tell(|judge| judge.rule(Err(violation)));
    }
}

async fn play_through(world: &Arc<World>) -> Result<(), Violation> {
    let nodes = form(world).await?;
    if world.options.nfs_clients > 0 {
        timeout(RAISED_WITHIN, raise(world)).await.map_err(|_| "start: the cluster does not reach the rules that NFS needs")?;
    }
    let servers: Vec<Arc<Server>> = (1..=world.options.servers).map(|id| Server::new(world, id)).collect();
    for server in &servers {
        tokio::spawn(Arc::clone(server).run());
    }
    let (done, mut finished) = mpsc::channel(64);
    for number in 0..world.options.clients {
        tokio::spawn(Client::new(world, number, &servers).run(done.clone()));
    }
    let mut clients = world.options.clients + world.options.nfs_clients;
    for number in world.options.clients..clients {
        tokio::spawn(NfsClient::new(world, number, &servers).run(done.clone()));
    }
    if world.options.grpc && world.options.nfs_clients > 0 {
        let storage = Arc::default();
        for number in 0..RENAMERS {
            tokio::spawn(Renamer::new(world, number, &storage).run(done.clone()));
        }
        let folders = Arc::default();
        for number in 0..CUSTODIANS {
            tokio::spawn(EarlyServer::new(world, number, &folders).run(done.clone()));
        }
        clients += RENAMERS + CUSTODIANS;
    }
    let mut faults = Faults::new(world, nodes, &servers);
    faults.run().await;
    // Whoever waits for somebody that never answers waits as long as a break does, and then for the next one. And each thinks before he closes
    // what he has.
    let patience = (world.options.break_timeout + world.options.durable_timeout) * 2 + world.options.think * 20 + PATIENCE;
    let all = async {
        for _ in 0..clients {
            let client = finished.recv().await;
            world.trace("world", || format!("client {client:?} is done"));
        }
    };
    tend_while(&mut faults, patience, all).await.ok_or("liveness: not everybody was answered")?;
    let settled = tend_while(&mut faults, patience, settle(world)).await;
    settled.ok_or_else(|| format!("liveness: something is left: {:?}", world.tell(|judge| judge.witness.state().counts())))?;
    world.enter(Phase::Quiet);
    tend_while(&mut faults, PATIENCE, agree(world))
        .await
        .ok_or("liveness: the nodes do not come to the same state")
        .map_err(str::to_owned)?;
    world.tell(|judge| judge.beliefs.settled(judge.witness.state()))
}

/// Waits for something while machines that stop are started again. None if it takes too long.
async fn tend_while<T>(faults: &mut Faults, patience: Duration, happens: impl Future<Output = T>) -> Option<T> {
    let tending = async {
        loop {
            faults.tend().await;
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        biased;
        happened = timeout(patience, happens) => happened.ok(),
        () = tending => None,
    }
}

async fn form(world: &Arc<World>) -> Result<BTreeMap<NodeId, Node>, Violation> {
    let mut nodes = BTreeMap::new();
    for id in (1..=world.options.nodes).map(NodeId::new) {
        let node = Node::new(world, id);
        node.start().await.map_err(|error| format!("start: {error}"))?;
        nodes.insert(id, node);
    }
    world.form().await?;
    Ok(nodes)
}

/// Waits until the table knows lasting opens, intents, and promises beside custody. A cluster raises its rule level only while all nodes answer, so the faults must not
/// have begun.
async fn raise(world: &Arc<World>) {
    while world.tell(|judge| judge.witness.state().rule_level()) < lease::SERVING_SINCE {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until the table is as empty as nobody having anything leaves it.
async fn settle(world: &Arc<World>) {
    loop {
        let counts = world.tell(|judge| judge.witness.state().counts());
        let intends = world.tell(|judge| judge.witness.state().intents().next().is_some());
        if counts.opens + counts.leases + counts.locks + counts.parked + counts.breaking == 0 && !intends {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until every member has carried out all that any node has.
async fn agree(world: &Arc<World>) {
    loop {
        if let Some((_, leader)) = world.leader()
            && let Ok(status) = leader.status().await
        {
            let last = world.tell(|judge| judge.replicas.last());
            let there = |node: NodeId| world.tell(|judge| judge.replicas.position(node.get())) >= last;
            if status.members.iter().all(|member| there(member.node)) {
                return;
            }
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
