//! What all parts of a simulation share.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raft::{Coordinator, NodeId};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::judge::Judge;
use super::marks::Mark;
use super::net::{Life, Net};
use super::node::Node;
use super::options::Options;
use crate::check::Violation;

/// How far a simulation is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// Things go wrong.
    Faults,
    /// Nothing goes wrong any more; the clients finish what they are at.
    Healing,
    /// The clients answer what they are asked, and ask for nothing.
    Quiet,
}

/// What all parts of a simulation share.
#[derive(Debug)]
pub struct World {
    /// The options.
    pub options: Options,
    /// The network between the nodes.
    pub net: Net,
    /// Woken when something must not be.
    pub alarm: Notify,
    begun: Instant,
    judge: Mutex<Judge>,
    running: Mutex<BTreeMap<NodeId, (u64, Coordinator)>>,
    phase: tokio::sync::watch::Sender<Phase>,
    traced: bool,
}

impl World {
    /// A world in which nothing has happened yet.
    pub fn new(options: Options, traced: bool) -> Arc<World> {
        Arc::new(World {
            net: Net::new(&options),
            alarm: Notify::new(),
            begun: Instant::now(),
            judge: Mutex::new(Judge::new(&options)),
            running: Mutex::default(),
            phase: tokio::sync::watch::Sender::new(Phase::Faults),
            options,
            traced,
        })
    }

    /// Simulated time since the beginning.
    pub fn now(&self) -> Duration {
        self.begun.elapsed()
    }

    /// Tells the checkers something, and raises the alarm if it must not be.
    pub fn tell<T>(&self, tell: impl FnOnce(&mut Judge) -> T) -> T {
        let mut judge = self.judge.lock();
        let told = tell(&mut judge);
        if judge.violation.is_some() {
            self.alarm.notify_one();
        }
        told
    }

    /// Something happened that is counted.
    pub fn mark(&self, mark: Mark) {
        self.judge.lock().marks.add(mark, 1);
    }

    /// Writes down what happens, if anybody wants to read it.
    pub fn trace(&self, who: impl Display, what: impl FnOnce() -> String) {
        if self.traced {
            let line = format!("{:10.6} {who:<10} {}\n", self.now().as_secs_f64(), what());
            // Nobody reads on: then nothing is lost.
            std::io::stdout().lock().write_all(line.as_bytes()).ok();
        }
    }

    /// A node runs from now on.
    pub fn seat(&self, (node, life): Life, coordinator: Coordinator) {
        self.running.lock().insert(node, (life, coordinator));
    }

    /// A node does not run any more.
    pub fn unseat(&self, node: NodeId) -> Option<Coordinator> {
        self.running.lock().remove(&node).map(|(_, coordinator)| coordinator)
    }

    /// The nodes that run.
    pub fn running(&self) -> Vec<(Life, Coordinator)> {
        let running = self.running.lock();
        running.iter().map(|(node, (life, coordinator))| ((*node, *life), coordinator.clone())).collect()
    }

    /// Has the first node that runs form the cluster with the other first members.
    ///
    /// # Errors
    ///
    /// When there is one already, or no node runs.
    pub async fn form(&self) -> Result<(), Violation> {
        let (_, first) = self.running().into_iter().next().ok_or("start: no node runs")?;
        let members = (1..=self.options.nodes).map(NodeId::new).map(|id| (id, Node::member(id))).collect();
        first.form(members).await.map_err(|error| format!("start: {error}"))
    }

    /// The node that says that it leads, if one does.
    pub fn leader(&self) -> Option<(Life, Coordinator)> {
        let leads = |coordinator: &Coordinator| {
            coordinator.leader().borrow().as_ref().is_some_and(|(leader, _)| *leader == coordinator.node())
        };
        self.running().into_iter().find(|(_, coordinator)| leads(coordinator))
    }

    /// How far the simulation is.
    pub fn phase(&self) -> Phase {
        *self.phase.borrow()
    }

    /// The next phase begins.
    pub fn enter(&self, phase: Phase) {
        self.trace("world", || format!("{phase:?}"));
        self.phase.send_replace(phase);
    }

    /// Waits for a phase.
    pub async fn reached(&self, phase: Phase) {
        // The sender lives as long as the world does.
        drop(self.phase.subscribe().wait_for(|now| *now >= phase).await);
    }
}
