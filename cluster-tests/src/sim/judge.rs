//! Tells the checkers what happens, and keeps the first thing that must not.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use lease::{Action, Effect, RequestId, State};
use raft::codec::entry::decode_batch;
use raft::{Answer, Applied, NodeId};

use super::marks::Marks;
use super::options::{Fault, Options};
use crate::check::beliefs::Beliefs;
use crate::check::deadlines::Deadlines;
use crate::check::epochs::Epochs;
use crate::check::replicas::{Replicas, Step};
use crate::check::search::Windows;
use crate::check::witness::Witness;
use crate::check::{Verdict, Violation};

/// Batches that a leader may have stamped before the one at hand was carried out.
const STAMPED_AHEAD_MAX: usize = 8;

/// All checkers.
#[derive(Debug)]
pub struct Judge {
    pub(super) witness: Witness,
    windows: Windows,
    pub(super) replicas: Replicas,
    pub(super) beliefs: Beliefs,
    pub(super) epochs: Epochs,
    deadlines: Deadlines,
    /// When each request was first sent.
    sent: BTreeMap<RequestId, Duration>,
    /// When the last entries were first carried out.
    recent: VecDeque<Duration>,
    /// Whether what depends on clocks that keep time is checked.
    timely: bool,
    /// Whether each client has one connection.
    orderly: bool,
    term: u64,
    pub(super) marks: Marks,
    pub(super) violation: Option<Violation>,
}

impl Judge {
    /// The checkers of a simulation with these options.
    pub fn new(options: &Options) -> Judge {
        let timely = !options.faults.contains(&Fault::ClockJump);
        Judge {
            witness: Witness::default(),
            windows: Windows::default(),
            replicas: Replicas::default(),
            beliefs: Beliefs::default(),
            epochs: Epochs::default(),
            deadlines: Deadlines::new(options.break_timeout, options.drift * 2.0, super::node::SCAN_INTERVAL * 4),
            sent: BTreeMap::new(),
            recent: VecDeque::new(),
            timely,
            orderly: options.guids == options.clients,
            term: 0,
            marks: Marks::default(),
            violation: None,
        }
    }

    /// Keeps the first violation.
    pub fn rule(&mut self, verdict: Verdict) {
        if let Err(violation) = verdict {
            self.violation.get_or_insert(violation);
        }
    }

    /// The same of what only holds while clocks keep time.
    pub fn rule_timely(&mut self, verdict: Verdict) {
        if self.timely {
            self.rule(verdict);
        }
    }

    /// The same of what only holds where each client has one connection, so that it hears everything in order.
    pub fn rule_orderly(&mut self, verdict: Verdict) {
        if self.orderly {
            self.rule(verdict);
        }
    }

    /// A request is sent, perhaps again.
    pub fn sent(&mut self, now: Duration, id: RequestId) {
        self.sent.entry(id).or_insert(now);
        self.witness.sent(id);
    }

    /// A server has an answer, and may have been told its place in the log.
    pub fn answered(&mut self, now: Duration, id: RequestId, index: Option<u64>, answer: &Answer) {
        self.windows.told(now, id, answer);
        let verdict = self.witness.told(id, index, answer);
        self.rule(verdict);
    }

    /// A node has loaded its state.
    pub fn loaded(&mut self, node: NodeId, index: u64, state: &State) {
        let verdict = self.replicas.loaded(node.get(), index, state.hash().0);
        self.rule(verdict);
    }

    /// A node has carried out an entry.
    pub fn applied(&mut self, now: Duration, node: NodeId, entry: Applied<'_>, state: &State) {
        let mut hasher = DefaultHasher::new();
        entry.batch.map(|batch| &batch.0).hash(&mut hasher);
        let step = Step { term: entry.term, content: hasher.finish(), state: state.hash().0 };
        match self.replicas.applied(node.get(), entry.index, step) {
            Ok(true) => {
                let verdict = self.entered(now, entry, step.state);
                self.rule(verdict);
            }
            Ok(false) => {}
            Err(violation) => self.rule(Err(violation)),
        }
    }

    /// An entry was carried out for the first time.
    fn entered(&mut self, now: Duration, entry: Applied<'_>, state: u128) -> Verdict {
        let breaking = self.witness.state().counts().breaking > 0;
        if entry.term != self.term {
            self.term = entry.term;
            self.marks.add("leader changes", 1);
            self.marks.add("leader changes with a break pending", u64::from(breaking));
        }
        let entries = match entry.batch {
            Some(batch) => decode_batch(batch).map_err(|error| format!("witness: entry {}: {error}", entry.index))?.entries,
            None => Vec::new(),
        };
        if entries.iter().all(|entry| matches!(entry.action, Action::Command(_))) {
            self.windows.enter(entry.index, self.witness.state(), &entries, |id| self.sent.get(&id).copied())?;
        } else {
            // The search knows only commands, so its window ends at an intent.
            self.windows = Windows::default();
        }
        let before = self.witness.state().now();
        let effects = self.witness.enter(entry.index, &entries)?;
        self.marks.add("NFS locks expired", self.witness.lasting().take_expired_bytes().min(1));
        let (log, most) = (self.witness.state().now(), super::node::SCAN_INTERVAL * 2);
        // A leader that stood still, or whose clock jumped, does not let everything expire at once.
        if log.since(before) > most {
            return Err(format!("deadlines: log time went from {before} to {log} with entry {}", entry.index));
        }
        if self.witness.state().hash().0 != state {
            return Err(format!("witness: carrying entry {} out again comes to another state", entry.index));
        }
        let sent = entries.iter().map(|entry| entry.request.and_then(|request| self.sent.get(&request.id).copied()));
        let stamped = self.recent.front().copied().unwrap_or_default();
        let asked = sent.map(|sent| sent.unwrap_or(stamped)).min().unwrap_or(now);
        self.recent.push_back(now);
        if self.recent.len() > STAMPED_AHEAD_MAX {
            self.recent.pop_front();
        }
        let verdict = self.deadlines.caused(&effects, now, asked, log);
        self.rule_timely(verdict);
        for effect in &effects {
            if let Effect::Revoked { client, key, generation, .. } = effect {
                self.marks.add("breaks timed out", 1);
                self.beliefs.revoked((*client, *key), *generation);
            }
        }
        Ok(())
    }
}
