//! What goes wrong, and how it is repaired.

mod machines;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use raft::NodeId;

use super::dice::Dice;
use super::disk::Speed;
use super::node::Node;
use super::options::{Cut, Fault, Trouble};
use super::server::Server;
use super::world::{Phase, World};

/// A repair that is to come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Repair {
    Start(NodeId),
    Thaw(NodeId),
    Mend,
    Disk(NodeId),
    Empty(NodeId),
    SetGoing(NodeId),
}

/// Has things go wrong, and repairs them.
pub struct Faults {
    world: Arc<World>,
    dice: Dice,
    nodes: BTreeMap<NodeId, Node>,
    servers: Vec<Arc<Server>>,
    repairs: Vec<(Duration, Repair)>,
    /// Members to be, and members no more.
    next_node: u64,
}

impl Faults {
    /// Of these nodes and servers.
    pub fn new(world: &Arc<World>, nodes: BTreeMap<NodeId, Node>, servers: &[Arc<Server>]) -> Faults {
        let next_node = world.options.nodes + 1;
        let dice = Dice::new(world.options.seed, 2);
        Faults { world: Arc::clone(world), dice, nodes, servers: servers.to_vec(), repairs: Vec::new(), next_node }
    }

    /// The machines, those that are down included.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes.values()
    }

    /// Has things go wrong for as long as the options say, then repairs everything.
    pub async fn run(&mut self) {
        // A simulation with NFS clients has spent seconds waiting for its rule level.
        let begun = if self.world.options.nfs_clients > 0 { self.world.now() } else { Duration::ZERO };
        let end = begun + self.world.options.faults_for;
        let mut next = self.dice.around(self.world.options.fault_every);
        while self.world.now() < end {
            self.tend().await;
            if self.world.now() >= next {
                next = self.world.now() + self.dice.around(self.world.options.fault_every);
                if let Some(fault) = self.dice.any(&self.world.options.faults.clone()) {
                    self.world.trace("faults", || format!("{fault:?}"));
                    self.happens(fault).await;
                }
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        self.heal().await;
    }

    /// Sees to machines that have died or stopped, and to what is to be repaired by now.
    pub async fn tend(&mut self) {
        self.find_dead();
        let now = self.world.now();
        let due: Vec<Repair> = self.repairs.extract_if(.., |(at, _)| *at <= now).map(|(_, repair)| repair).collect();
        for repair in due {
            self.repair(repair).await;
        }
    }

    async fn repair(&mut self, repair: Repair) {
        self.world.trace("faults", || format!("repairs: {repair:?}"));
        match repair {
            Repair::Start(node) => self.start(node).await,
            Repair::Thaw(node) => {
                self.world.net.freeze(node, false);
                self.with(node, |node| node.disk.set_speed(Speed::Normal));
            }
            Repair::Mend => self.world.net.mend(),
            Repair::Disk(node) => self.with(node, |node| node.disk.mend()),
            Repair::Empty(node) => self.with(node, |node| node.disk.fill(false)),
            Repair::SetGoing(node) => self.with(node, |node| node.clock.freeze(false)),
        }
    }

    fn with(&self, node: NodeId, change: impl FnOnce(&Node)) {
        if let Some(node) = self.nodes.get(&node) {
            change(node);
        }
    }

    fn later(&mut self, most: Duration, repair: Repair) {
        let at = self.world.now() + self.dice.time(Duration::from_millis(10), most);
        self.repairs.push((at, repair));
    }

    /// Repairs everything, at once.
    async fn heal(&mut self) {
        self.world.enter(Phase::Healing);
        self.world.net.heal();
        self.nodes.values().for_each(|node| node.disk.spare());
        for (_, repair) in std::mem::take(&mut self.repairs) {
            self.repair(repair).await;
        }
        self.tend().await;
    }

    async fn happens(&mut self, fault: Fault) {
        let Some(node) = self.dice.any(&self.nodes.keys().copied().collect::<Vec<_>>()) else { return };
        // Half of the time it hits whoever leads.
        let leader = self.world.leader().map(|((node, _), _)| node).filter(|_| self.dice.chance(0.5));
        let node = leader.unwrap_or(node);
        match fault {
            Fault::End(ending) => self.end(node, ending),
            Fault::Freeze => {
                self.world.mark("freezes");
                self.world.net.freeze(node, true);
                self.with(node, |node| node.disk.set_speed(Speed::Hanging));
                self.later(Duration::from_secs(4), Repair::Thaw(node));
            }
            Fault::Cut(cut) => self.cut(node, cut),
            Fault::Disk(trouble) => self.spoil_disk(node, trouble),
            Fault::Misread => self.misread(node),
            Fault::ClockJump => {
                self.world.mark("clock jumps");
                let by = self.dice.pick(&[Duration::from_millis(300), Duration::from_secs(3600)]);
                self.with(node, |node| node.clock.jump(by));
            }
            Fault::ClockFreeze => {
                self.world.mark("clock freezes");
                self.with(node, |node| node.clock.freeze(true));
                self.later(Duration::from_secs(3), Repair::SetGoing(node));
            }
            Fault::Transfer => self.hand_over(),
            Fault::Replace => self.replace(node).await,
            Fault::ServerCrash => {
                self.world.mark("server crashes");
                self.dice.pick(&self.servers).crash();
            }
            Fault::Storm => {
                self.world.mark("reconnect storms");
                self.servers.iter().for_each(|server| server.move_on());
            }
        }
    }

    /// Cuts links.
    fn cut(&mut self, node: NodeId, cut: Cut) {
        self.world.mark(match cut {
            Cut::Isolate => "nodes cut off",
            Cut::Split => "clusters split",
            Cut::OneWay => "nodes cut off in one direction",
            Cut::Bridge => "clusters held together by one node",
        });
        let all: Vec<NodeId> = self.nodes.keys().copied().collect();
        let others: Vec<NodeId> = all.iter().copied().filter(|other| *other != node).collect();
        let links = match cut {
            Cut::Isolate => between(&[node], &others),
            Cut::OneWay => {
                let out = self.dice.chance(0.5);
                others.iter().map(|other| if out { (node, *other) } else { (*other, node) }).collect()
            }
            Cut::Split => self.apart(&all),
            // What is left of the two parts see each other through the node alone.
            Cut::Bridge => self.apart(&others),
        };
        self.world.net.cut(links);
        self.later(Duration::from_secs(4), Repair::Mend);
    }

    /// The links between two parts of these nodes.
    fn apart(&mut self, nodes: &[NodeId]) -> Vec<(NodeId, NodeId)> {
        let (one, other): (Vec<NodeId>, Vec<NodeId>) = nodes.iter().partition(|_| self.dice.chance(0.5));
        between(&one, &other)
    }

    fn spoil_disk(&mut self, node: NodeId, trouble: Trouble) {
        let Some(disk) = self.nodes.get(&node).map(|node| node.disk.clone()) else { return };
        let mark = match trouble {
            Trouble::Slow => {
                disk.set_speed(Speed::Slow(self.dice.pick(&[5, 20, 50])));
                "slow disks"
            }
            Trouble::Hanging => {
                disk.set_speed(Speed::Hanging);
                "hanging disks"
            }
            Trouble::Failing => {
                disk.fail();
                "failing disks"
            }
            Trouble::Full => {
                disk.fill(true);
                "full disks"
            }
        };
        self.world.mark(mark);
        self.later(Duration::from_secs(3), if trouble == Trouble::Full { Repair::Empty(node) } else { Repair::Disk(node) });
    }

    /// Leadership goes to somebody else, if anybody leads.
    fn hand_over(&mut self) {
        let Some((_, leader)) = self.world.leader() else { return };
        let to = self.dice.any(&self.nodes.keys().copied().collect::<Vec<_>>()).filter(|_| self.dice.chance(0.5));
        let world = Arc::clone(&self.world);
        tokio::spawn(async move {
            if leader.transfer_leadership(to).await.is_ok() {
                world.mark("leadership handed over");
            }
        });
    }
}

/// The links from each of some nodes to each of others, in both directions.
fn between(some: &[NodeId], others: &[NodeId]) -> Vec<(NodeId, NodeId)> {
    some.iter().flat_map(|one| others.iter().flat_map(move |other| [(*one, *other), (*other, *one)])).collect()
}
