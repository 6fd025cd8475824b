//! The findings of a node about the folder that a share's path leads to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rpc::proto::v1 as pb;
use storage::{Abilities, Cache, Caches, Defect, History, Mount};

use super::slot::State;
use super::verdict::{self, Relation};
use crate::share::Share;

/// Quick probes with each other node before this node relies on its mount to cache no more than they have shown.
const QUICK_PROBES_MIN: u32 = 12;
/// After this many probes with a node, each further slow probe is followed by [`PAUSE_AFTER_SLOW`].
const PROBES_WITHOUT_PAUSE: u32 = 30;
const PAUSE_AFTER_SLOW: Duration = Duration::from_secs(30);

/// The findings of one attempt to serve the folder, and of the time for which it is then served.
pub(crate) struct Folder {
    /// The device and the inode.
    pub(super) identity: (u64, u64),
    pub(super) history: History,
    pub(super) abilities: Abilities,
    pub(super) mount: Arc<Mount>,
    pub(super) defects: BTreeSet<Defect>,
    /// The deepest caches that any probe has met.
    pub(super) caches: Caches,
    /// By the names of the members that have the same folder.
    pub(super) probes: BTreeMap<String, Probes>,
}

/// The probes with one other node.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Probes {
    all: u32,
    quick: u32,
    /// When the last probe ended, if it was slow.
    slow_at: Option<Instant>,
    pub(super) lock_refused: bool,
}

impl Probes {
    pub(super) fn note(&mut self, is_quick: bool, now: Instant) {
        self.all = self.all.saturating_add(1);
        self.quick += u32::from(is_quick);
        self.slow_at = (!is_quick).then_some(now);
    }

    /// Forgets the probes so far, because the mount has changed.
    pub(super) fn start_again(&mut self) {
        *self = Probes { lock_refused: self.lock_refused, ..Probes::default() };
    }

    /// True if the probes show what the mount caches.
    pub(super) fn are_conclusive(&self) -> bool {
        self.quick >= QUICK_PROBES_MIN
    }

    fn are_too_slow(&self) -> bool {
        !self.are_conclusive() && self.all >= PROBES_WITHOUT_PAUSE
    }

    /// Probes go on until they are conclusive. A node that has started on a busy machine would
    /// otherwise stay in its slowest mode.
    pub(super) fn is_one_due(&self, now: Instant) -> bool {
        let pauses = self.are_too_slow() && self.slow_at.is_some_and(|at| now < at + PAUSE_AFTER_SLOW);
        !self.are_conclusive() && !pauses
    }
}

impl Folder {
    pub(super) fn new(identity: (u64, u64), history: History, abilities: Abilities) -> Folder {
        let (mount, defects) = (Arc::new(abilities.mount()), abilities.defects.iter().copied().collect());
        Folder { identity, history, abilities, mount, defects, caches: Caches::default(), probes: BTreeMap::new() }
    }

    /// The state of the share while it is served.
    pub(super) fn state(&self, share: &Arc<Share>, relations: &[(&str, Relation)], space: Option<pb::ShareSpace>) -> State {
        // Nodes on one local file system cannot disagree.
        let danger = if self.abilities.remote { rpc::ENDANGERS_DATA } else { "" };
        let mut problems: Vec<String> =
            self.defects.iter().map(|defect| format!("{danger}{}", self.abilities.explain(*defect))).collect();
        let confirmed = !self.probes.is_empty();
        let others = verdict::named(relations, &[Relation::ServesOther, Relation::OtherEstablished]);
        if !others.is_empty() {
            problems.push(verdict::differs_from(&others));
        } else if !confirmed && relations.iter().any(|(_, relation)| *relation != Relation::Without) {
            problems.push(
                "no other node has confirmed the folder yet: they are down, lack it or run an older version, or the disk is full"
                    .to_owned(),
            );
        }
        State {
            served: Some(Arc::clone(share)),
            undecided: false,
            hangs: false,
            confirmed,
            established: true,
            problems,
            file_system: self.describe(),
            space,
        }
    }

    pub(super) fn describe(&self) -> String {
        let Abilities { remote, attribute_bytes, renames_without_replacing, .. } = self.abilities;
        let mut parts = vec![if remote { "remote" } else { "local" }.to_owned()];
        if self.abilities.read_only {
            return format!("{}, mounted read-only", parts.concat());
        }
        if !self.abilities.tried {
            return format!("{}, too full to be tried", parts.concat());
        }
        if self.abilities.declared.coherent {
            parts.push("data and names coherent".to_owned());
        } else if remote && self.probes.values().any(|probes| !probes.are_conclusive() && !probes.are_too_slow()) {
            parts.push("still probing its caches".to_owned());
        } else if remote && self.probes.values().any(Probes::are_too_slow) {
            parts.push("too slow for probes so far, so the node bypasses every cache and tries again".to_owned());
        } else if remote && !self.probes.is_empty() {
            for (what, cache) in [("data", self.caches.data), ("names", self.caches.names)] {
                parts.push(match cache {
                    Cache::Coherent => format!("{what} coherent"),
                    Cache::Kernel => format!("{what} cached by the kernel"),
                    Cache::Daemon => format!("{what} cached by the mount's daemon"),
                });
            }
        }
        parts.extend(self.probes.values().any(|probes| !probes.lock_refused).then(|| "flock is local".to_owned()));
        parts.extend((!renames_without_replacing).then(|| "no RENAME_NOREPLACE".to_owned()));
        parts.push(format!("attributes of {attribute_bytes} bytes fit"));
        parts.join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_that_were_too_slow_are_taken_up_again() {
        let (mut probes, begun) = (Probes::default(), Instant::now());
        while probes.is_one_due(begun) {
            probes.note(false, begun);
        }
        assert!(probes.are_too_slow());
        let later = begun + PAUSE_AFTER_SLOW;
        while probes.is_one_due(later) {
            probes.note(true, later);
        }
        assert!(probes.are_conclusive());
        assert_eq!(probes.all, PROBES_WITHOUT_PAUSE + QUICK_PROBES_MIN);
    }
}
