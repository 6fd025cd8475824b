//! What a seed comes to: one set of options, of which each seed has another.

use std::fmt;
use std::time::Duration;

use super::dice::Dice;

/// Nodes that join in the course of a simulation, at most.
pub const JOINING_MAX: u64 = 2;

/// The NFS clients of a simulation that has any.
pub const NFS_CLIENTS: u64 = 3;

/// How the process of a node ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// Its machine loses power, at any moment or at one that its disk chooses; what was not synced is lost in part.
    PowerCut,
    /// It is killed.
    Kill,
    /// It stops in order.
    Stop,
}

/// How the network is cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cut {
    /// One node is cut off from all others.
    Isolate,
    /// The cluster falls into two parts.
    Split,
    /// Nothing gets out of one node, or nothing in.
    OneWay,
    /// Two parts only see each other through one node.
    Bridge,
}

/// What is wrong with a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trouble {
    /// It is slow.
    Slow,
    /// It hangs for a while.
    Hanging,
    /// It fails a sync.
    Failing,
    /// It is full.
    Full,
}

/// What can go wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The process of a node ends, and starts again.
    End(Ending),
    /// Nothing goes in or out of a node, and its disk does nothing, for a while.
    Freeze,
    /// Links are cut for a while.
    Cut(Cut),
    /// There is something wrong with a disk.
    Disk(Trouble),
    /// A node starts again, and its disk gives a wrong bit back once.
    Misread,
    /// A clock jumps forward.
    ClockJump,
    /// A clock stands still for a while.
    ClockFreeze,
    /// Leadership is handed over.
    Transfer,
    /// A node is taken out of the cluster, and another joins under a new id.
    Replace,
    /// An SMB server dies, and begins a new life.
    ServerCrash,
    /// All SMB servers look for another node.
    Storm,
}

impl Fault {
    /// All of them.
    pub const ALL: [Fault; 19] = [
        Fault::End(Ending::PowerCut),
        Fault::End(Ending::Kill),
        Fault::End(Ending::Stop),
        Fault::Freeze,
        Fault::Cut(Cut::Isolate),
        Fault::Cut(Cut::Split),
        Fault::Cut(Cut::OneWay),
        Fault::Cut(Cut::Bridge),
        Fault::Disk(Trouble::Slow),
        Fault::Disk(Trouble::Hanging),
        Fault::Disk(Trouble::Failing),
        Fault::Disk(Trouble::Full),
        Fault::Misread,
        Fault::ClockJump,
        Fault::ClockFreeze,
        Fault::Transfer,
        Fault::Replace,
        Fault::ServerCrash,
        Fault::Storm,
    ];
}

/// The options of one simulation.
#[derive(Debug, Clone)]
pub struct Options {
    /// What all chance comes from.
    pub seed: u64,
    /// How long there are faults, in simulated time.
    pub faults_for: Duration,
    /// Whether everybody speaks gRPC over simulated connections, and SMB servers use the client SDK.
    pub grpc: bool,
    /// Nodes of the cluster.
    pub nodes: u64,
    /// SMB servers.
    pub servers: u64,
    /// SMB clients.
    pub clients: u64,
    /// NFS clients. Only `--nfs` adds any, so that a recorded seed keeps its course.
    pub nfs_clients: u64,
    /// What the clients call themselves: fewer than there are clients where some share a ClientGuid.
    pub guids: u64,
    /// Files that they fight over.
    pub files: u64,
    /// How long a client thinks between two requests, on average.
    pub think: Duration,
    /// The share of breaks that are never answered.
    pub silent: f64,
    /// True if the SMB servers ask for promises, and cache under them.
    pub promises: bool,
    /// What can go wrong.
    pub faults: Vec<Fault>,
    /// The mean time between two faults.
    pub fault_every: Duration,
    /// How long a message takes.
    pub delay: (Duration, Duration),
    /// The share of calls between nodes that get lost.
    pub loss: f64,
    /// The share of calls between nodes that arrive twice.
    pub duplicates: f64,
    /// How long a disk takes to write and sync.
    pub disk: (Duration, Duration),
    /// The share of sectors that a power cut keeps of what was not synced.
    pub kept: f64,
    /// After how many entries there is a snapshot.
    pub snapshot_entries: u64,
    /// How many entries are kept behind it.
    pub keep_entries: u64,
    /// How long an SMB server lives without renewal.
    pub ttl: Duration,
    /// How long a client has to answer a break.
    pub break_timeout: Duration,
    /// How long a durable open waits for its client.
    pub durable_timeout: Duration,
    /// By how much a clock may be fast or slow.
    pub drift: f64,
}

impl Options {
    /// The options of a seed.
    pub fn of(seed: u64, faults_for: Duration) -> Options {
        let millis = Duration::from_millis;
        let mut dice = Dice::new(seed, 0);
        let share = dice.pick(&[0.15, 0.3, 0.6]);
        let faults = Fault::ALL.into_iter().filter(|_| dice.chance(share)).collect();
        let slowest = millis(dice.pick(&[1, 5, 20]));
        let clients = dice.between(2, 6);
        let ttl = dice.pick(&[1500, 4000]);
        Options {
            seed,
            faults_for,
            grpc: false,
            nodes: dice.pick(&[3, 3, 3, 5]),
            servers: dice.between(2, 4),
            clients,
            nfs_clients: 0,
            guids: dice.between(2, clients),
            files: dice.between(1, 4),
            // Who asks often is told by the answers what he has missed.
            think: millis(dice.pick(&[20, 60, 200, 1000])),
            silent: dice.pick(&[0.0, 0.05, 0.3]),
            faults,
            fault_every: millis(dice.pick(&[600, 1500, 4000])),
            delay: (Duration::from_micros(100), slowest),
            loss: dice.pick(&[0.0, 0.0, 0.01, 0.1]),
            duplicates: dice.pick(&[0.0, 0.02, 0.1]),
            disk: (Duration::from_micros(100), millis(dice.pick(&[1, 4, 15]))),
            kept: dice.pick(&[0.0, 0.5, 0.9]),
            snapshot_entries: dice.pick(&[20, 100, 100_000]),
            keep_entries: dice.pick(&[0, 10, 50]),
            // A server whose life lasts longer than a break would leave the clients of a dead one without news.
            ttl: millis(ttl),
            break_timeout: millis(ttl * 2 + dice.pick(&[0, 1000])),
            durable_timeout: millis(dice.pick(&[2000, 6000])),
            drift: dice.pick(&[0.0, 0.01]),
            promises: dice.chance(0.5),
        }
    }
}

impl fmt::Display for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}
