//! The plan of a change: who gains a right, who loses one, and what will be deleted
//! (docs/changes.md).
//!
//! The plan depends only on the old and the new catalog, and on the slips in the operator's
//! settings. It knows nothing of the files' own permissions.

mod accounts;
mod keys;
mod mounts;
mod overlaps;
mod rights;
mod users;

use std::collections::BTreeMap;

use rpc::proto::v1 as pb;
use sha2::{Digest as _, Sha256};

use super::{ChangedValues, Draft, Kind, Record, history, key};

/// The steps that one answer has.
const STEPS_MAX: usize = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    Gain,
    Loss,
    Deletion,
    /// The change may not do what its operator expects.
    Caution,
}

impl Effect {
    fn name(self) -> &'static str {
        match self {
            Effect::Gain => "gain",
            Effect::Loss => "loss",
            Effect::Deletion => "deletion",
            Effect::Caution => "caution",
        }
    }
}

/// The consequences of a change. A *risk* exposes files, deletes data or looks like a slip, so a
/// person has to agree to it.
#[derive(Debug, Default)]
pub struct Plan {
    steps: Vec<Ranked>,
    /// The number of steps by their effect, and by whether they are risks.
    counts: BTreeMap<(Effect, bool), usize>,
    /// The hash of all risks, also of those beyond [`STEPS_MAX`].
    risks_hash: Sha256,
}

#[derive(Debug)]
struct Ranked {
    step: pb::PlanStep,
    /// The step's place in the whole plan.
    place: usize,
    /// The step's place among those with the same effect.
    rank: usize,
}

impl Plan {
    pub fn of(draft: &Draft) -> Plan {
        let mut plan = Plan::default();
        for slip in &draft.slips {
            plan.risk(Effect::Caution, slip.clone());
        }
        let mut changed: Vec<_> = draft.changed().collect();
        // The shares come first, so a cut plan still has their steps.
        changed.sort_by_cached_key(|(before, after)| after.or(before.as_ref()).map(|record| (record.kind, record.name.clone())));
        for (before, after) in changed {
            plan.add_record(before.as_ref(), after, draft);
        }
        rights::add_steps(&mut plan, draft);
        overlaps::add_steps(&mut plan, draft);
        plan
    }

    fn add_record(&mut self, before: Option<&Record>, after: Option<&Record>, draft: &Draft) {
        let Some(kind) = after.or(before).map(|record| record.kind) else { return };
        if kind == Kind::Share {
            keys::add_share(self, before, after, draft);
        } else if [Kind::User, Kind::Group].contains(&kind) {
            accounts::add_account(self, before, after, draft);
        } else if [Kind::Server, Kind::Domain, Kind::Idmap].contains(&kind) {
            accounts::add_settings(self, kind, before, after);
        } else if kind == Kind::Address {
            self.add_address(before, after);
        }
    }

    fn add_address(&mut self, before: Option<&Record>, after: Option<&Record>) {
        match (before, after) {
            (Some(address), None) => {
                self.step(Effect::Loss, format!("{address} leaves the pool, and any client of it is disconnected"));
            }
            (_, Some(address)) if !address.flag(key::PROBE) && before.is_none_or(|before| before.flag(key::PROBE)) => {
                self.risk(Effect::Caution, format!("a node takes {address} even if another machine has it"));
            }
            (_, Some(_)) | (None, None) => {}
        }
    }

    fn step(&mut self, effect: Effect, text: String) {
        self.add(effect, false, text);
    }

    fn risk(&mut self, effect: Effect, text: String) {
        self.add(effect, true, text);
    }

    fn add(&mut self, effect: Effect, is_risk: bool, text: String) {
        if is_risk {
            self.risks_hash.update(&text);
        }
        let count = self.counts.entry((effect, is_risk)).or_default();
        if *count < STEPS_MAX {
            let step = pb::PlanStep { effect: effect.name().to_owned(), text, is_risk };
            self.steps.push(Ranked { step, place: self.steps.len(), rank: *count });
        }
        *count += 1;
    }

    /// The steps, with the risks ahead of the others. A long plan is cut to the first steps of each
    /// effect, so that a thousand removed users do not hide one opened share.
    pub fn steps(&self) -> Vec<pb::PlanStep> {
        let mut shown: Vec<&Ranked> = self.steps.iter().collect();
        shown.sort_by_key(|ranked| (!ranked.step.is_risk, ranked.rank));
        shown.truncate(STEPS_MAX);
        shown.sort_by_key(|ranked| (!ranked.step.is_risk, ranked.place));
        shown.into_iter().map(|ranked| ranked.step.clone()).collect()
    }

    /// The number of all steps.
    pub fn count(&self) -> u64 {
        self.counts.values().sum::<usize>() as u64
    }

    pub fn has_risk(&self) -> bool {
        self.counts.keys().any(|(_, is_risk)| *is_risk)
    }

    /// A number that stands for these values and risks, on this version of the catalog. It is never
    /// 0. The nodes' own records do not count, because they change while a person reads the plan.
    pub fn consent(&self, draft: &Draft, values: &[ChangedValues]) -> u64 {
        let mut hash = self.risks_hash.clone();
        hash.update(history::last_number(draft.base()).to_le_bytes());
        for ChangedValues { record, values } in values {
            hash.update(format!("{record}\0{values}\0"));
        }
        u64::from_le_bytes(*hash.finalize().first_chunk().expect("SHA-256 has 32 bytes")) | 1
    }
}

/// True for a step that gives somebody a right as a side effect.
pub fn exposes(step: &pb::PlanStep) -> bool {
    step.is_risk && step.effect == Effect::Gain.name()
}

/// True for a step that exposes files or deletes data. A script has to agree to it with `--yes`.
pub fn exposes_or_deletes(step: &pb::PlanStep) -> bool {
    step.is_risk && step.effect != Effect::Caution.name()
}

/// True for a step that a script gets as a warning.
pub fn is_warning(step: &pb::PlanStep) -> bool {
    step.is_risk || step.effect == Effect::Caution.name()
}
