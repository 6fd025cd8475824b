//! The machines of the cluster: the real coordinator on a simulated disk, with a clock of its own.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use lease::State;
use raft::store::{DataDir, Identity, LogConfig, MemoryDisk};
use raft::{Applied, ClusterId, Config, Coordinator, Host, Member, Monotonic, NodeId, Observer, StartError, Store, Transport};
use rpc::{PeerOptions, PeerTransport, ServeOptions, serve_connections};
use tokio_util::sync::CancellationToken;

use super::clock::Clock;
use super::dice::Dice;
use super::disk::SimDisk;
use super::net::Life;
use super::world::World;

/// The cluster that all simulations have.
const CLUSTER: ClusterId = ClusterId::from_bytes([5; 16]);
/// How often the leader looks for what has expired.
pub const SCAN_INTERVAL: Duration = Duration::from_millis(250);
/// How long a sync may hang before its node stops.
const SYNC_TIMEOUT: Duration = Duration::from_secs(2);

/// A machine of the cluster.
#[derive(Debug)]
pub struct Node {
    world: Arc<World>,
    /// Which node it is.
    pub id: NodeId,
    /// Counts the lives of its process.
    life: u64,
    /// Its disk, in this life.
    pub disk: SimDisk,
    /// After how many reads its next life gets a wrong bit, if it does.
    pub misreads: Option<u64>,
    /// Its clock.
    pub clock: Clock,
}

/// Tells the checkers what one life of a node does.
struct Watch {
    world: Arc<World>,
    node: NodeId,
    disk: SimDisk,
}

impl Observer for Watch {
    fn member_set(&self, index: u64, node: NodeId, is_member: bool) {
        if !self.disk.is_dead() {
            self.world.tell(|judge| judge.witness.set_member(index, node, is_member));
        }
    }

    fn applied(&self, entry: Applied<'_>, state: &State) {
        if !self.disk.is_dead() {
            self.world.trace(self.node, || format!("applied {} of term {}: {}", entry.index, entry.term, state.hash()));
            self.world.tell(|judge| judge.applied(self.world.now(), self.node, entry, state));
        }
    }

    fn loaded(&self, index: u64, state: &State) {
        if !self.disk.is_dead() {
            self.world.trace(self.node, || format!("loaded {index}: {}", state.hash()));
            let breaking = state.counts().breaking > 0;
            self.world.tell(|judge| {
                let installs = judge.replicas.position(self.node.get()) > 0 && judge.replicas.position(self.node.get()) < index;
                judge.marks.add("snapshots installed", u64::from(installs));
                judge.marks.add("snapshots installed with a break pending", u64::from(installs && breaking));
                judge.loaded(self.node, index, state);
            });
        }
    }
}

/// A node that stops by itself ends its process. It may only do so if its disk gave it a reason.
async fn watch_end(world: Arc<World>, node: NodeId, disk: SimDisk, fatal: impl Future<Output = String>) {
    let reason = fatal.await;
    if disk.is_dead() {
        return;
    }
    world.trace(node, || format!("stops: {reason}"));
    if !disk.is_spoiled() {
        world.tell(|judge| judge.rule(Err(format!("end: {node} stopped by itself: {reason}"))));
    }
    disk.kill();
}

impl Node {
    /// A machine with an empty disk.
    pub fn new(world: &Arc<World>, id: NodeId) -> Node {
        let mut dice = Dice::new(world.options.seed, 100 + id.get());
        let drift = world.options.drift;
        let rate = dice.pick(&[1.0 - drift, 1.0, 1.0 + drift]);
        let clock = Clock::new(Duration::from_secs(dice.between(0, 1_000_000)), rate);
        let disk = Node::disk(world, id, 1, MemoryDisk::new());
        Node { world: Arc::clone(world), id, life: 1, disk, misreads: None, clock }
    }

    fn disk(world: &Arc<World>, id: NodeId, life: u64, platter: MemoryDisk) -> SimDisk {
        let dice = Dice::new(world.options.seed, (life << 16) + id.get());
        let net = world.net.clone();
        SimDisk::new(platter, world.options.disk, world.options.kept, dice, move || net.disconnect((id, life)))
    }

    /// A member's address in this network.
    pub fn member(id: NodeId) -> Member {
        Member { address: format!("{id}.sim:1") }
    }

    fn config(&self) -> Config {
        let options = &self.world.options;
        let settings = lease::Settings {
            break_timeout: options.break_timeout,
            durable_timeout: options.durable_timeout,
            barred_for: Duration::from_secs(5),
            ..lease::Settings::default()
        };
        Config {
            scan_interval: SCAN_INTERVAL,
            settings,
            request_timeout: Duration::from_secs(2),
            checkpoint_interval: Duration::from_millis(500),
            snapshot_entries: options.snapshot_entries,
            keep_entries: options.keep_entries,
            hash_interval_entries: 16,
            snapshot_timeout: Duration::from_secs(3),
            sync_timeout: SYNC_TIMEOUT,
            ..Config::new(self.id, CLUSTER)
        }
    }

    fn store(&self) -> Result<Store, StartError> {
        let log = LogConfig { segment_bytes: 64 << 10, cache_bytes: 64 << 10, ..LogConfig::default() };
        let identity = Identity { cluster: CLUSTER, node: self.id };
        let dir = DataDir::open_simulated(Arc::new(self.disk.clone()), Path::new("/data"), identity)?;
        Store::open_paced(dir, &log, self.disk.pace())
    }

    fn transport(&self, life: Life) -> Arc<dyn Transport> {
        let net = &self.world.net;
        if !self.world.options.grpc {
            return net.transport(life);
        }
        Arc::new(PeerTransport::new(PeerOptions { dialer: Some(net.dialer(life)), ..PeerOptions::new(CLUSTER, self.id) }))
    }

    /// Serves what a node serves.
    fn serve(&self, life: Life, coordinator: Coordinator) {
        let shutdown = CancellationToken::new();
        let connections = self.world.net.listen(life, Node::member(self.id).address, shutdown.clone().drop_guard());
        tokio::spawn(serve_connections(connections, coordinator, ServeOptions::new(CLUSTER, self.id), shutdown));
    }

    /// Starts the node's process on what its disk has.
    ///
    /// # Errors
    ///
    /// When it refuses.
    pub async fn start(&self) -> Result<(), StartError> {
        let life = (self.id, self.life);
        let watch = Watch { world: Arc::clone(&self.world), node: self.id, disk: self.disk.clone() };
        let clock = self.clock.clone();
        let host = Host { clock: Monotonic::new(move || clock.now()), observer: Some(Arc::new(watch)) };
        let coordinator = Coordinator::start_on(host, self.config(), self.store()?, self.transport(life)).await?;
        if self.disk.is_dead() {
            tokio::spawn(coordinator.stop(false));
            return Ok(());
        }
        tokio::spawn(watch_end(Arc::clone(&self.world), self.id, self.disk.clone(), coordinator.fatal()));
        self.world.net.connect(life, coordinator.peer());
        if self.world.options.grpc {
            self.serve(life, coordinator.clone());
        }
        self.world.seat(life, coordinator);
        Ok(())
    }

    /// What is left of a process that has died ends in the background: nobody hears of it any more.
    pub fn bury(&mut self) {
        if let Some(coordinator) = self.world.unseat(self.id) {
            tokio::spawn(coordinator.stop(false));
        }
        let (platter, marks) = self.disk.found();
        for mark in marks {
            self.world.mark(mark);
        }
        self.life += 1;
        self.disk = Node::disk(&self.world, self.id, self.life, platter);
        if let Some(reads) = self.misreads.take() {
            self.disk.misread_after(reads);
        }
    }
}
