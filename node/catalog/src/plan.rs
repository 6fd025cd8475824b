//! The plan of a change: who gains a right, who loses one, and what will be deleted
//! (docs/changes.md).
//!
//! The plan depends only on the old and the new catalog, and on the slips in the operator's
//! settings. It knows nothing of the files' own permissions.

mod accounts;
mod keys;
mod lists;
mod overlaps;

use rpc::proto::v1 as pb;
use sha2::{Digest as _, Sha256};

use super::{Draft, Kind, Record, key};

/// The steps that one answer has.
const STEPS_MAX: usize = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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

/// The consequences of a change. A *risk* exposes files or deletes data, so a person has to agree
/// to it.
#[derive(Debug, Default)]
pub struct Plan {
    risks: Vec<pb::PlanStep>,
    others: Vec<pb::PlanStep>,
    count: u64,
    /// The hash of all risks, also of those beyond [`STEPS_MAX`].
    risks_hash: Sha256,
}

impl Plan {
    pub fn of(draft: &Draft) -> Plan {
        let mut plan = Plan::default();
        for slip in &draft.slips {
            plan.risk(Effect::Caution, slip.clone());
        }
        for (before, after) in draft.changed() {
            plan.add_record(before.as_ref(), after, draft);
        }
        lists::add_steps(&mut plan, draft);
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
                self.step(Effect::Loss, format!("{address} leaves the pool, and any client of it is disconnected"))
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
        self.count += 1;
        if is_risk {
            self.risks_hash.update(&text);
        }
        let steps = if is_risk { &mut self.risks } else { &mut self.others };
        if steps.len() < STEPS_MAX {
            steps.push(pb::PlanStep { effect: effect.name().to_owned(), text, is_risk });
        }
    }

    /// The first steps, with the risks ahead of the others.
    pub fn steps(&self) -> Vec<pb::PlanStep> {
        self.risks.iter().chain(&self.others).take(STEPS_MAX).cloned().collect()
    }

    /// The number of all steps.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// A number that stands for exactly these risks, and is never 0. None without any risk.
    pub fn consent(&self) -> Option<u64> {
        let hash = self.risks_hash.clone().finalize();
        (!self.risks.is_empty()).then(|| u64::from_le_bytes(*hash.first_chunk().expect("SHA-256 has 32 bytes")) | 1)
    }
}

/// True for a step that a script gets as a warning.
pub fn is_warning(step: &pb::PlanStep) -> bool {
    step.is_risk || step.effect == Effect::Caution.name()
}
