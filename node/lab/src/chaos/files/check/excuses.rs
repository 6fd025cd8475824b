//! The faults of a run, and what the manual does not promise during them. A new kind of fault is a row in [`KINDS`].

use std::collections::BTreeMap;
use std::time::Duration;

use super::super::event::{Event, Outcome, What};
use super::Rule;
use crate::chaos::args::ShareKind;
use crate::chaos::record::{Happened, Happening};
use crate::history::Moment;

/// What a fault does, as far as the rules care.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Effect {
    /// A node finishes its requests before its clients move.
    Orderly,
    /// A node can be fenced, or reset its mount's connections. Its clients are then told that writes may be lost.
    CutOff,
    /// No majority hears the watchers, so a node that restarts late is fenced. That damages its
    /// durable handles, although the watcher has stored their writes.
    UnreportedCrash,
    /// No node can serve, so every client waits.
    StopsAll,
    /// A node's disk is full.
    NoRoom,
}

/// Each kind of fault, by the first word of its name.
const KINDS: [(&str, &[Effect]); 24] = [
    ("kill", &[]),
    ("kill-all", &[Effect::UnreportedCrash, Effect::StopsAll]),
    ("full", &[Effect::NoRoom]),
    ("pause", &[Effect::CutOff]),
    ("pause-mount", &[Effect::CutOff]),
    ("partition", &[Effect::CutOff]),
    ("one-way", &[Effect::CutOff]),
    ("cable", &[Effect::CutOff]),
    ("storage-cable", &[Effect::CutOff]),
    ("reboot", &[Effect::CutOff]),
    ("reboot-all", &[Effect::CutOff, Effect::StopsAll]),
    ("unknown", &[Effect::CutOff, Effect::StopsAll]),
    ("stop", &[Effect::Orderly]),
    ("restart", &[Effect::Orderly]),
    ("drain", &[Effect::Orderly]),
    ("catalog", &[Effect::Orderly]),
    ("osd-away", &[Effect::Orderly, Effect::StopsAll]),
    ("mds-away", &[Effect::Orderly, Effect::StopsAll]),
    ("monitors-away", &[Effect::Orderly, Effect::StopsAll]),
    ("upgrade", &[Effect::Orderly]),
    ("upgrade-older", &[Effect::Orderly]),
    ("reset", &[]),
    ("delay", &[]),
    ("transfer", &[]),
];

/// The statuses of a write through a node whose disk is full.
const NO_ROOM: [&str; 3] = ["DISK_FULL", "NOSPC", "FBIG"];
/// How long after the cluster has recovered a client may notice the effect of a fault.
const AFTERMATH: Duration = Duration::from_secs(6);

pub(in super::super) fn is_known_fault(kind: &str) -> bool {
    KINDS.iter().any(|(name, _)| *name == kind)
}

#[derive(Debug)]
struct Fault {
    kind: String,
    effects: &'static [Effect],
    nodes: Vec<u64>,
    begun: Moment,
    ended: Moment,
}

/// What the rules depend on besides the clients' events.
#[derive(Debug, Default)]
pub(in super::super) struct Circumstances {
    faults: Vec<Fault>,
    /// The cluster is somebody else's. It may have mounts and fences, and its faults come one at a time.
    is_attached: bool,
    /// The bound for [`Circumstances::unexcused_wait`].
    pub(super) wait_max: Duration,
}

impl Circumstances {
    pub(in super::super) fn of(happenings: &[Happening], wait_max: Duration) -> Circumstances {
        let mut own = Circumstances { wait_max, ..Circumstances::default() };
        for Happening { at, what } in happenings {
            match what {
                Happened::Run { attached, .. } => own.is_attached = *attached,
                Happened::Fault { fault, name, nodes, .. } => {
                    let end = happenings.iter().find(|end| end.what == Happened::Over { fault: *fault });
                    let kind = name.split(' ').next().unwrap_or_default().to_owned();
                    // A partition of this command's own cluster has the name of its shape.
                    let effects = KINDS.iter().find(|(name, _)| *name == kind).map_or(&[][..], |(_, effects)| effects);
                    let ended = end.map_or(Moment::END, |end| end.at);
                    own.faults.push(Fault { kind, effects, nodes: nodes.clone(), begun: *at, ended });
                }
                Happened::Node { .. } | Happened::Over { .. } | Happened::Leads { .. } | Happened::Upgraded => {}
            }
        }
        own
    }

    /// True if the manual does not promise the rule that `event` breaks, given the `earlier` events.
    pub(super) fn excuses(&self, rule: Rule, earlier: &[&Event], event: &Event) -> bool {
        match (rule, &event.what) {
            (Rule::UnexpectedError, What::Request { request, status: Some(status), .. }) => {
                let is_io_error = ["UNEXPECTED_IO_ERROR", "IO"].contains(&status.as_str());
                NO_ROOM.contains(&status.as_str()) && self.meets(Effect::NoRoom, event.begun, event.ended)
                    || is_io_error && self.may_have_lost_writes(request, earlier.first().copied(), event)
            }
            // A reader can see a cached write that is then lost with the mount's cache.
            (Rule::StaleRead | Rule::LostWrite, What::Read { .. }) => earlier.get(1).is_some_and(|newer| {
                matches!(newer.what, What::Wrote { outcome: Outcome::Unknown, .. })
                    && self.is_attached
                    && self.meets(Effect::CutOff, newer.begun, newer.ended)
            }),
            (Rule::OwnLease, _) => self.may_land_late(event.ended),
            _ => false,
        }
    }

    /// The part of a client's wait during which the cluster could have served that client.
    pub(in super::super) fn unexcused_wait(&self, wait: &Event) -> Duration {
        // This command's own faults overlap, so any of them may have cost the majority.
        let excuses = |fault: &&Fault| {
            !self.is_attached
                || fault.effects.contains(&Effect::StopsAll)
                || fault.nodes.is_empty()
                || fault.nodes.contains(&wait.node)
        };
        let (mut counted_until, mut unexcused) = (wait.begun, Duration::ZERO);
        for fault in self.faults.iter().filter(excuses) {
            unexcused += fault.begun.min(wait.ended).since(counted_until);
            counted_until = counted_until.max(fault.ended);
        }
        unexcused + wait.ended.since(counted_until)
    }

    /// Counts the answers `FILE_NOT_AVAILABLE` of nodes that no fault has hit, by the latest fault.
    pub(in super::super) fn not_available(&self, events: &[Event]) -> BTreeMap<String, usize> {
        let mut counts = BTreeMap::new();
        for event in events.iter().filter(|event| event.node > 0) {
            if matches!(&event.what, What::Request { status: Some(status), .. } if status == "FILE_NOT_AVAILABLE")
                && !self.near(event.ended).any(|fault| fault.nodes.contains(&event.node))
            {
                *counts.entry(self.near(event.ended).last().map_or("no fault", |fault| &fault.kind).to_owned()).or_default() += 1;
            }
        }
        counts
    }

    /// True if a fence may have taken the unstored writes of the open that `create` has made.
    fn may_have_lost_writes(&self, request: &str, create: Option<&Event>, event: &Event) -> bool {
        // Only these workloads have durable handles on shares that do not sync each write.
        let is_durable = ["kept/", "copies/"].iter().any(|folder| event.path.starts_with(folder));
        let may_be_damaged =
            is_durable && event.share != Some(ShareKind::Available) && ["WRITE", "FLUSH", "CLOSE"].contains(&request);
        // The check does not know the node behind an address of the pool.
        let is_hit = |fault: &Fault, node| {
            self.is_attached
                && fault.effects.contains(&Effect::CutOff)
                && (node == 0 || fault.nodes.is_empty() || fault.nodes.contains(&node))
        };
        // A damaged handle fails on every node, however late its client comes back.
        let was_open =
            |fault: &Fault| create.is_some_and(|create| fault.begun <= event.ended && create.begun <= fault.ended + AFTERMATH);
        let may_fence = |fault: &Fault| is_hit(fault, 0) || self.is_attached && fault.effects.contains(&Effect::UnreportedCrash);
        may_be_damaged && self.faults.iter().any(|fault| was_open(fault) && may_fence(fault))
            || ["FLUSH", "CLOSE"].contains(&request) && self.near(event.ended).any(|fault| is_hit(fault, event.node))
    }

    fn meets(&self, effect: Effect, from: Moment, until: Moment) -> bool {
        self.faults.iter().any(|fault| fault.effects.contains(&effect) && fault.begun <= until && from <= fault.ended)
    }

    /// The faults whose effects a client may notice at a moment, in order.
    fn near(&self, at: Moment) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(move |fault| fault.begun <= at && at <= fault.ended + AFTERMATH)
    }

    /// True if a write can land after its client has moved, on a node that cannot read the table.
    /// Such a write has to break all leases.
    fn may_land_late(&self, at: Moment) -> bool {
        if self.is_attached {
            return self.near(at).last().is_some_and(|fault| fault.effects.contains(&Effect::CutOff));
        }
        // This command's own faults overlap, so any abrupt one may have cost a node the majority.
        self.near(at).any(|fault| !fault.effects.contains(&Effect::Orderly))
    }
}
