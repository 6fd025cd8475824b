//! One fault after the other, drawn by a seed, on a cluster of this machine.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use raft::types::NodeId;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use tenure_common::exit::Failure;
use tenure_sdk::Admin;
use tokio_util::sync::CancellationToken;

use super::args::Fault;
use super::faults::Faults;
use super::links::{Link, Links, Passage};
use super::partition::Partition;
use super::record::{Condition, Happened};
use crate::testbed::Testbed;
use crate::testbed::watch::caught_up;

/// Between two faults, in milliseconds.
const CALM: std::ops::Range<u64> = 300..1800;
/// How long a killed node stays away.
const AWAY: std::ops::Range<u64> = 100..1500;
/// How long a node stands still: some times are over before anybody notices.
pub(super) const STILL: std::ops::Range<u64> = 100..3000;
/// How long nodes are parted.
const PARTED: std::ops::Range<u64> = 300..3500;
/// The pause or partition that outlasts the life of a node's SMB server in the table, which is 5 s.
const LONG: std::ops::Range<u64> = 5500..7500;
/// How long a node stays drained.
const DRAINED: std::ops::Range<u64> = 500..3000;
/// How long everything is late, and by how much.
const LATE: std::ops::Range<u64> = 1000..4000;
/// See [`LATE`].
const DELAY: std::ops::Range<u64> = 2..60;
/// How long a node may take to catch up, and leadership to be handed over.
const PATIENCE: Duration = Duration::from_secs(30);

/// How a node goes down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Down {
    Killed,
    Full,
    Restarted,
    Replaced,
}

/// Whoever makes it.
pub(super) struct Trouble<'a> {
    pub(super) testbed: &'a Testbed,
    pub(super) links: Option<Links>,
    pub(super) faults: Faults,
    /// What all nodes run at first, if not this program.
    pub(super) other_build: Option<PathBuf>,
    /// How many nodes have changed their build.
    pub(super) upgrades: usize,
    /// The nodes serve files, so some pauses and partitions are to be [`LONG`].
    pub(super) serves_files: bool,
}

impl Trouble<'_> {
    /// Makes trouble until the time is over or somebody has had enough; afterwards everything is whole again.
    pub(super) async fn make(&mut self, until: Instant, enough: &CancellationToken) -> Result<(), Failure> {
        loop {
            let over = self.faults.rest(CALM, until, enough).await;
            // Before a node is taken down on purpose, or its own end would pass for that.
            self.testbed.none_fell()?;
            if over {
                return Ok(());
            }
            match self.faults.draw() {
                Fault::Kill => self.down(Down::Killed, enough).await?,
                Fault::Pause => self.pause(enough).await?,
                Fault::Partition => self.part(enough).await,
                Fault::Delay => self.delay(enough).await,
                Fault::Restart => self.down(Down::Restarted, enough).await?,
                Fault::DiskFull => self.down(Down::Full, enough).await?,
                Fault::Transfer => {
                    let cluster = Admin::new(self.testbed.addresses().into_values(), PATIENCE);
                    self.faults.transfer(&cluster).await;
                }
                Fault::Drain => self.drain(enough).await?,
                Fault::Upgrade => self.down(Down::Replaced, enough).await?,
            }
        }
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.testbed.addresses().into_keys().collect()
    }

    fn any(&mut self) -> NodeId {
        *self.nodes().choose(&mut self.faults.dice).expect("there are nodes")
    }

    fn is(&self, node: NodeId, condition: Condition) {
        self.faults.happenings.now(Happened::Node { node: node.get(), condition });
    }

    async fn wait(&mut self, range: std::ops::Range<u64>, enough: &CancellationToken) {
        let time = Duration::from_millis(self.faults.dice.random_range(range));
        enough.run_until_cancelled(tokio::time::sleep(time)).await;
    }

    async fn outage(&mut self, usual: std::ops::Range<u64>, enough: &CancellationToken) {
        let is_long = self.serves_files && self.faults.dice.random_ratio(1, 3);
        self.wait(if is_long { LONG } else { usual }, enough).await;
    }

    async fn drain(&mut self, enough: &CancellationToken) -> Result<(), Failure> {
        let node = self.any();
        let fault = self.faults.begin(format!("drain {node}"), format!("{node}{} is drained", self.faults.role(node)), &[node]);
        let address = self.testbed.addresses().remove(&node).expect("the node has an address");
        let cluster = Admin::new([&address], PATIENCE);
        // A node that cannot hand its leadership over at this moment says so, and has to resume all the same.
        let _drained = cluster.drain(&address, Some(node), false).await;
        self.wait(DRAINED, enough).await;
        cluster.drain(&address, Some(node), true).await?;
        self.faults.over(fault);
        Ok(())
    }

    /// Has the next node run the build that it does not run: round after round, all go over and all come back.
    fn replace(&mut self) -> (NodeId, &'static str) {
        let nodes = self.nodes();
        let (round, place) = (self.upgrades / nodes.len(), self.upgrades % nodes.len());
        self.upgrades += 1;
        let (program, what) = if round.is_multiple_of(2) {
            (None, "goes over to this build")
        } else {
            (self.other_build.clone(), "goes back to the other build")
        };
        self.testbed.run(nodes[place], program);
        (nodes[place], what)
    }

    /// A node goes down, and comes back.
    async fn down(&mut self, how: Down, enough: &CancellationToken) -> Result<(), Failure> {
        let (node, build) = if how == Down::Replaced { self.replace() } else { (self.any(), "") };
        let (name, what) = match how {
            Down::Killed => ("kill", "is killed (SIGKILL)"),
            Down::Full => ("full", "has no room left on its disk"),
            Down::Restarted => ("restart", "is restarted gracefully"),
            Down::Replaced => ("upgrade", build),
        };
        let fault = self.faults.begin(format!("{name} {node}"), format!("{node}{} {what}", self.faults.role(node)), &[node]);
        match how {
            Down::Killed => self.testbed.kill(node)?,
            Down::Full => self.testbed.fill_disk(node).await?,
            Down::Restarted | Down::Replaced => self.testbed.stop(node).await?,
        }
        self.faults.watch.fell(node.get(), Instant::now());
        self.is(node, Condition::Down);
        if matches!(how, Down::Killed | Down::Full) {
            self.wait(AWAY, enough).await;
        }
        self.returns(node).await?;
        self.faults.over(fault);
        Ok(())
    }

    /// Starts a node again, and waits until it has what it missed: only then may another go.
    async fn returns(&self, node: NodeId) -> Result<(), Failure> {
        self.testbed.start(node)?;
        self.faults.watch.recovered(node.get());
        let addresses = self.testbed.addresses();
        let caught_up = tokio::time::timeout(PATIENCE, caught_up(self.testbed, &addresses, node)).await;
        caught_up.map_err(|_| Failure::Refused(format!("{node} did not catch up within {} s", PATIENCE.as_secs())))??;
        self.is(node, Condition::Up);
        Ok(())
    }

    async fn pause(&mut self, enough: &CancellationToken) -> Result<(), Failure> {
        let node = self.any();
        let fault =
            self.faults.begin(format!("pause {node}"), format!("{node}{} is paused (SIGSTOP)", self.faults.role(node)), &[node]);
        self.testbed.pause(node)?;
        self.faults.watch.fell(node.get(), Instant::now());
        self.is(node, Condition::Paused);
        self.outage(STILL, enough).await;
        self.testbed.resume(node)?;
        self.faults.watch.recovered(node.get());
        self.is(node, Condition::Up);
        self.faults.over(fault);
        Ok(())
    }

    async fn part(&mut self, enough: &CancellationToken) {
        let nodes = self.nodes();
        let leader = self.faults.watch.leader().map(NodeId::new);
        let partition = Partition::draw(&nodes, leader, &mut self.faults.dice);
        let leads = leader.filter(|leader| partition.nodes.contains(leader));
        let leads = leads.map_or_else(String::new, |leader| format!("; {leader} leads"));
        let fault = self.faults.begin(partition.name.clone(), format!("{}{leads}", partition.what), &partition.nodes);
        let powerless = partition.powerless(&nodes);
        self.set(partition.closed.iter().copied(), Passage::Closed);
        for node in &powerless {
            self.faults.watch.fell(node.get(), Instant::now());
        }
        self.outage(PARTED, enough).await;
        self.heal();
        for node in &powerless {
            self.faults.watch.recovered(node.get());
        }
        self.faults.over(fault);
    }

    async fn delay(&mut self, enough: &CancellationToken) {
        let nodes = self.nodes();
        let slow = if self.faults.dice.random_range(0..2) == 0 { nodes.clone() } else { vec![self.any()] };
        let delay = Duration::from_millis(self.faults.dice.random_range(DELAY));
        let who = if slow.len() == 1 { slow[0].to_string() } else { "every node".to_owned() };
        let fault =
            self.faults.begin("delay".to_owned(), format!("messages from {who} arrive {} ms late", delay.as_millis()), &slow);
        let links = slow.iter().flat_map(|from| nodes.iter().map(|to| (*from, *to)));
        self.set(links, Passage::Open(delay));
        self.wait(LATE, enough).await;
        self.heal();
        self.faults.over(fault);
    }

    fn set(&self, links: impl IntoIterator<Item = Link>, passage: Passage) {
        if let Some(all) = &self.links {
            all.set(links, passage);
        }
    }

    fn heal(&self) {
        if let Some(links) = &self.links {
            links.clear();
        }
    }
}
