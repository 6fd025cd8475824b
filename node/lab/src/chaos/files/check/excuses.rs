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
    /// A node is lost before it can record the handles that it has granted early.
    Outage,
    /// A node can be fenced, or reset its mount's connections. Its clients are then told that writes may be lost.
    CutOff,
    /// No majority hears the watchers, so a node that restarts late is fenced. That damages its
    /// durable handles, although the watcher has stored their writes.
    UnreportedCrash,
    /// No node can serve, so every client waits.
    StopsAll,
    /// A node's disk is full.
    NoRoom,
    /// The node that stops runs the other build.
    OtherBuild,
}

/// Each kind of fault, by the first word of its name.
const KINDS: [(&str, &[Effect]); 24] = [
    ("kill", &[Effect::Outage]),
    ("kill-all", &[Effect::Outage, Effect::UnreportedCrash, Effect::StopsAll]),
    ("full", &[Effect::Outage, Effect::NoRoom]),
    ("pause", &[Effect::Outage, Effect::CutOff]),
    ("pause-mount", &[Effect::Outage, Effect::CutOff]),
    ("partition", &[Effect::Outage, Effect::CutOff]),
    ("one-way", &[Effect::Outage, Effect::CutOff]),
    ("cable", &[Effect::Outage, Effect::CutOff]),
    ("storage-cable", &[Effect::Outage, Effect::CutOff]),
    ("reboot", &[Effect::Outage, Effect::CutOff]),
    ("reboot-all", &[Effect::Outage, Effect::CutOff, Effect::StopsAll]),
    ("unknown", &[Effect::Outage, Effect::CutOff, Effect::StopsAll]),
    ("stop", &[Effect::Orderly]),
    ("restart", &[Effect::Orderly]),
    ("drain", &[Effect::Orderly]),
    ("catalog", &[Effect::Orderly]),
    ("osd-away", &[Effect::Orderly, Effect::StopsAll]),
    ("mds-away", &[Effect::Orderly, Effect::StopsAll]),
    ("monitors-away", &[Effect::Orderly, Effect::StopsAll]),
    ("upgrade", &[Effect::Orderly]),
    ("upgrade-older", &[Effect::Orderly, Effect::OtherBuild]),
    ("reset", &[]),
    ("delay", &[]),
    ("transfer", &[]),
];

/// The statuses of a write through a node whose disk is full.
const NO_ROOM: [&str; 3] = ["DISK_FULL", "NOSPC", "FBIG"];
/// Below rule level 22, the longest time for which a node keeps an early handle that the log lacks.
const UNRECORDED_MAX: Duration = Duration::from_millis(1400);
/// How long after the cluster has recovered a client may notice the effect of a fault.
const AFTERMATH: Duration = Duration::from_secs(6);
/// How long after a race a client may report it, because it waits for a break first.
const REPORTED_WITHIN: Duration = Duration::from_secs(20);
/// A build of this rule level or a later one keeps a writer's own lease when it stops.
const OWN_LEASE_SINCE: u32 = 18;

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
    old_rule_level: Option<u32>,
    /// When the cluster has reached this build's rule level.
    upgraded: Option<Moment>,
    /// The bound for [`Circumstances::unexcused_wait`].
    pub(super) wait_max: Duration,
}

impl Circumstances {
    pub(in super::super) fn of(happenings: &[Happening], wait_max: Duration) -> Circumstances {
        let mut own = Circumstances { wait_max, ..Circumstances::default() };
        for Happening { at, what } in happenings {
            match what {
                Happened::Run { attached, old_rule_level, .. } => {
                    (own.is_attached, own.old_rule_level) = (*attached, *old_rule_level);
                }
                Happened::Upgraded => own.upgraded = Some(*at),
                Happened::Fault { fault, name, nodes, .. } => {
                    let end = happenings.iter().find(|end| end.what == Happened::Over { fault: *fault });
                    let kind = name.split(' ').next().unwrap_or_default().to_owned();
                    // A partition of this command's own cluster has the name of its shape.
                    let effects =
                        KINDS.iter().find(|(name, _)| *name == kind).map_or(&[Effect::Outage][..], |(_, effects)| effects);
                    let ended = end.map_or(Moment::END, |end| end.at);
                    own.faults.push(Fault { kind, effects, nodes: nodes.clone(), begun: *at, ended });
                }
                Happened::Node { .. } | Happened::Over { .. } | Happened::Leads { .. } => {}
            }
        }
        own
    }

    /// True if the manual does not promise the rule that `event` breaks, given the `earlier` events.
    pub(super) fn excuses(&self, rule: Rule, earlier: &[&Event], event: &Event) -> bool {
        let is_allowed = match (rule, &event.what) {
            (Rule::UnexpectedError, What::Request { request, status: Some(status), .. }) => {
                let is_io_error = ["UNEXPECTED_IO_ERROR", "IO"].contains(&status.as_str());
                NO_ROOM.contains(&status.as_str()) && self.meets(Effect::NoRoom, event.begun, event.ended)
                    || is_io_error && self.may_have_lost_writes(request, earlier.first().copied(), event)
            }
            // A lock goes through the log, so the handle of a granted lock is no longer an early one.
            (Rule::LostHandle, What::Reconnected { opened, locked: false, .. }) => {
                event.share == Some(ShareKind::Early)
                    && self.starts_below(lease::FIRM_CUSTODY_SINCE)
                    && !event.client.starts_with("nfs")
                    && self.meets(Effect::Outage, *opened, *opened + UNRECORDED_MAX)
            }
            // A reader can see a cached write that is then lost with the mount's cache.
            (Rule::StaleRead | Rule::LostWrite, What::Read { .. }) => earlier.get(1).is_some_and(|newer| {
                matches!(newer.what, What::Wrote { outcome: Outcome::Unknown, .. })
                    && self.is_attached
                    && self.meets(Effect::CutOff, newer.begun, newer.ended)
            }),
            // Below this level, an SMB deletion and an NFS REMOVE of one file can both succeed.
            (Rule::Race, What::Raced { leaves: None, .. }) if self.is_below(lease::OUTAGES_SINCE, event.ended) => {
                earlier.first().is_some_and(|rival| {
                    matches!(rival.what, What::Raced { leaves: None, .. })
                        && rival.client.starts_with("nfs") != event.client.starts_with("nfs")
                })
            }
            (Rule::OwnLease, _) => self.may_land_late(event.ended),
            _ => false,
        };
        is_allowed || (self.is_below(lease::INTENTS_SINCE, event.ended) && needs_transactions(rule, earlier, event))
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

    fn starts_below(&self, rule_level: u32) -> bool {
        self.old_rule_level.is_some_and(|old| old < rule_level)
    }

    /// True if a write can land after its client has moved, on a node that cannot read the table.
    /// Such a write has to break all leases.
    fn may_land_late(&self, at: Moment) -> bool {
        let is_old = self.starts_below(OWN_LEASE_SINCE);
        if self.is_attached {
            let has = |fault: &Fault, effect| fault.effects.contains(&effect);
            return self
                .near(at)
                .last()
                .is_some_and(|fault| has(fault, Effect::CutOff) || is_old && has(fault, Effect::OtherBuild));
        }
        // This command's own faults overlap, so any abrupt one may have cost a node the majority.
        is_old || self.near(at).next().is_none() || self.near(at).any(|fault| !fault.effects.contains(&Effect::Orderly))
    }

    /// True if a request that has ended at this moment may have run below the rule level.
    fn is_below(&self, rule_level: u32, at: Moment) -> bool {
        self.is_attached && self.starts_below(rule_level) && at < self.upgraded.unwrap_or(Moment::END) + REPORTED_WITHIN
    }
}

/// True for a finding that only a cluster rules out in which each change of names is one transaction.
fn needs_transactions(rule: Rule, earlier: &[&Event], event: &Event) -> bool {
    match (rule, &event.what) {
        (Rule::OpenFileReplaced | Rule::MissingDocument | Rule::SaveRefused | Rule::StreamDeleted | Rule::FolderLease, _) => true,
        (Rule::LostHandle, What::Reconnected { renaming, .. }) => *renaming,
        (Rule::Race, What::Raced { creates, .. }) => !creates,
        // A rival without an answer may be the second winner.
        (Rule::Race, What::Left { before: Some(_), .. }) => {
            earlier.iter().any(|attempt| matches!(attempt.what, What::Raced { outcome: Outcome::Unknown, .. }))
        }
        // The table has another path for a handle whose rename was interrupted. The rule for lost
        // handles judges the same answer.
        (Rule::UnexpectedError, What::Request { request, status: Some(status), .. }) if request == "reconnect" => {
            status == "INVALID_PARAMETER"
        }
        // The opens with which a node guards a change of names are in the way of other clients.
        (Rule::UnexpectedError, What::Request { status: Some(status), .. }) => {
            ["saves/", "jobs/", "streams/"].iter().any(|folder| event.path.starts_with(folder))
                && ["SHARING_VIOLATION", "ACCESS_DENIED", "SHARE_DENIED", "ACCESS"].contains(&status.as_str())
        }
        _ => false,
    }
}
