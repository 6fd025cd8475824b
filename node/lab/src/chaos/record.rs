//! What is written down of the cluster, beside what its clients see.

use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::history::{Event, Moment, Recorder};

/// Something that happened to the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Happening {
    /// When.
    pub(super) at: Moment,
    /// What.
    #[serde(flatten)]
    pub(super) what: Happened,
}

/// What can happen to a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "cluster", rename_all = "snake_case")]
pub(super) enum Happened {
    /// A run on files begins.
    Run {
        seed: u64,
        /// The cluster is somebody else's.
        attached: bool,
        /// The rule level of the other build, if the nodes start as one.
        old_rule_level: Option<u32>,
    },
    /// All nodes run this build, and follow its rule level.
    Upgraded,
    /// A node is in another condition now.
    Node {
        /// The node.
        node: u64,
        /// How it is.
        condition: Condition,
    },
    /// A fault begins.
    Fault {
        /// Which one, to find its end.
        fault: usize,
        /// What it is, in two words.
        name: String,
        /// The same in a sentence.
        what: String,
        /// Whom it concerns.
        nodes: Vec<u64>,
    },
    /// A fault is over.
    Over {
        /// Which one.
        fault: usize,
    },
    /// A node leads.
    Leads {
        /// The node.
        node: u64,
        /// Its term.
        term: u64,
        /// Until when it was seen to.
        until: Moment,
    },
}

/// How a node is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Condition {
    /// It runs.
    Up,
    /// It does not.
    Down,
    /// It stands still.
    Paused,
}

/// Writes down what happens to the cluster, on the clock of its clients' history. Clones write into the same list.
#[derive(Debug, Clone)]
pub(super) struct Happenings {
    pub(super) recorder: Recorder,
    list: Arc<Mutex<Vec<Happening>>>,
}

/// Everything that was written down.
#[derive(Debug, Default)]
pub(super) struct History {
    /// What clients saw.
    pub(super) events: Vec<Event>,
    /// What happened to the cluster.
    pub(super) happenings: Vec<Happening>,
}

impl Happenings {
    /// Nothing yet; the time begins now.
    pub(super) fn begin() -> Happenings {
        Happenings { recorder: Recorder::begin(), list: Arc::default() }
    }

    /// Begins with all nodes of the target up.
    pub(super) fn begin_with(target: &super::Target) -> Happenings {
        let happenings = Happenings::begin();
        for node in target.addresses.keys() {
            happenings.now(Happened::Node { node: *node, condition: Condition::Up });
        }
        happenings
    }

    /// Something happened.
    pub(super) fn add(&self, at: Moment, what: Happened) {
        self.list.lock().push(Happening { at, what });
    }

    /// Something happens now.
    pub(super) fn now(&self, what: Happened) {
        self.add(self.recorder.now(), what);
    }

    /// A copy of what has happened to the cluster so far.
    pub(super) fn so_far(&self) -> Vec<Happening> {
        self.list.lock().clone()
    }

    /// Everything so far, with what clients saw.
    pub(super) fn take(&self) -> History {
        History { events: self.recorder.take(), happenings: std::mem::take(&mut *self.list.lock()) }
    }
}
