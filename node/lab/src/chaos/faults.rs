//! Faults as they are drawn and told of, whoever's cluster it is.

use std::ops::Range;
use std::time::{Duration, Instant};

use raft::types::NodeId;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use tenure_sdk::Admin;
use tokio_util::sync::CancellationToken;

use super::args::Fault;
use super::record::{Happened, Happenings};
use super::watch::Watch;
use crate::timeline::{Mood, Timeline};

/// What can go wrong, and what has.
pub(super) struct Faults {
    pub(super) watch: Watch,
    pub(super) happenings: Happenings,
    timeline: Timeline,
    pub(super) dice: StdRng,
    possible: Vec<Fault>,
    /// All that were drawn, in order.
    pub(super) made: Vec<Fault>,
}

impl Faults {
    /// Those that are possible, drawn by a seed, and who sees them and is told.
    pub(super) fn new((watch, happenings, timeline): (&Watch, &Happenings, &Timeline), seed: u64, possible: Vec<Fault>) -> Faults {
        let (watch, happenings, timeline) = (watch.clone(), happenings.clone(), timeline.clone());
        Faults { watch, happenings, timeline, dice: StdRng::seed_from_u64(seed), possible, made: Vec::new() }
    }

    /// Leaves the cluster alone for some milliseconds. Whether the time is over then, or somebody has had enough.
    pub(super) async fn rest(&mut self, millis: Range<u64>, until: Instant, enough: &CancellationToken) -> bool {
        let calm = Duration::from_millis(self.dice.random_range(millis));
        enough.run_until_cancelled(tokio::time::sleep(calm)).await.is_none() || Instant::now() >= until
    }

    /// Draws the next fault.
    pub(super) fn draw(&mut self) -> Fault {
        let fault = *self.possible.choose(&mut self.dice).expect("there is something that can go wrong");
        self.made.push(fault);
        fault
    }

    /// What a node is to the cluster now, for people.
    pub(super) fn role(&self, node: NodeId) -> &'static str {
        if self.watch.leader() == Some(node.get()) { ", which leads," } else { "" }
    }

    /// The fault that was drawn last begins. Returns its number.
    pub(super) fn begin(&self, name: String, what: String, nodes: &[NodeId]) -> usize {
        let fault = self.made.len();
        self.timeline.say(Mood::Bad, "fault", &what);
        let nodes = nodes.iter().map(|node| node.get()).collect();
        self.happenings.now(Happened::Fault { fault, name, what, nodes });
        fault
    }

    /// Another node is told to lead.
    pub(super) async fn transfer(&self, cluster: &Admin) {
        let leader: Vec<NodeId> = self.watch.leader().map(NodeId::new).into_iter().collect();
        let fault = self.begin("transfer".to_owned(), "another node is told to lead".to_owned(), &leader);
        // Whether it came to that is seen by who watches; a cluster without a leader has nobody to tell.
        let _handed_over = cluster.transfer(None).await;
        self.over(fault);
    }

    /// A fault is mended.
    pub(super) fn over(&self, fault: usize) {
        self.happenings.now(Happened::Over { fault });
    }
}
