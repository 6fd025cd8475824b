//! The log itself as a witness: it is carried out once more, in order, by a table of the checker's own, and every answer that anybody got
//! has to be what came of it there, at a place in the log that fits the order in which things happened to the askers.

use std::collections::BTreeMap;

use lease::{ActionEntry, Effect, FileKey, Incarnation, OpenId, Outcome, Rejection, RequestId, ServerId, State};

use super::Verdict;
use super::coherence::Coherence;
use super::free_use::FreeUse;
use super::lasting::Lasting;
use super::promises::Promises;

/// What the lease table said.
pub(super) type Answer = Result<Outcome, Rejection>;

/// Whether a repeat came too late to be answered as the request was.
pub(super) fn is_late(answer: &Answer) -> bool {
    matches!(answer, Err(Rejection::Forgotten | Rejection::StaleIncarnation { .. }))
}

/// Between how many entries all invariants are checked.
const CHECK_INTERVAL: u64 = 32;

/// A request, as its asker and the log know it.
#[derive(Debug, Default)]
struct Known {
    /// The last place in the log that anybody had been told of when it was first sent.
    sent_after: Option<u64>,
    /// Where it was answered first, and how.
    answered: Option<(u64, Answer)>,
    /// It was told to its asker.
    told: bool,
}

/// Carries out the log, and compares.
#[derive(Debug, Default)]
pub struct Witness {
    state: State,
    index: u64,
    coherence: Coherence,
    free_use: FreeUse,
    promises: Promises,
    lasting: Lasting,
    requests: BTreeMap<RequestId, Known>,
    /// The last place in the log that anybody was told of.
    told: u64,
}

impl Witness {
    /// The table after all entries.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// The checker of NFS clients, which tell it of their locks.
    pub fn lasting(&mut self) -> &mut Lasting {
        &mut self.lasting
    }

    /// A request is sent for the first time.
    pub fn sent(&mut self, id: RequestId) {
        let told = self.told;
        self.requests.entry(id).or_default().sent_after.get_or_insert(told);
    }

    /// The entry with this index changes the membership. Nodes that apply it later change nothing.
    pub fn set_member(&mut self, index: u64, node: lease::NodeId, is_member: bool) {
        if index > self.index {
            self.state.set_member(node, is_member);
        }
    }

    /// The next entry of the log. Returns what it causes.
    ///
    /// # Errors
    ///
    /// When the table contradicts itself, or a repeated request is answered differently.
    pub fn enter(&mut self, index: u64, entries: &[ActionEntry]) -> Result<Vec<Effect>, String> {
        self.index = index;
        let mut all = Vec::new();
        for entry in entries {
            let effects = self.state.apply_action(entry);
            for effect in &effects {
                if let Effect::Reply { to, outcome } = effect {
                    self.answer(*to, outcome)?;
                }
            }
            self.coherence.entered(index, entry, &effects, &self.state)?;
            self.free_use.entered(&effects, &self.state)?;
            self.promises.entered(&effects, &self.state);
            self.lasting.entered(entry, &effects, &self.state)?;
            all.extend(effects);
        }
        drop(self.state.take_touched());
        if self.state.violations() > 0 {
            return Err(format!("witness: the table found itself in violation at entry {index}"));
        }
        if index.is_multiple_of(CHECK_INTERVAL) {
            self.state.check().map_err(|violation| format!("witness: after entry {index}: {violation}"))?;
        }
        Ok(all)
    }

    /// A server does something without asking.
    ///
    /// # Errors
    ///
    /// When that is in somebody's way.
    pub fn uses(&mut self, life: (ServerId, Incarnation), open: OpenId, writes: bool) -> Verdict {
        self.free_use.used(life, open, writes, &self.state)
    }

    /// A server answers from its cache of a file, under the promise of this term.
    ///
    /// # Errors
    ///
    /// When another server can have written the file.
    pub fn relies(&mut self, life: (ServerId, Incarnation), file: &FileKey, term: u64) -> Verdict {
        self.promises.relied(life, file, term, &self.state)
    }

    /// A server is lost, with what it was writing.
    pub fn lost(&mut self, life: (ServerId, Incarnation)) {
        self.free_use.lost(life, &self.state);
    }

    /// A write is done that a server had not asked about before.
    pub fn written(&mut self, life: (ServerId, Incarnation), open: OpenId) {
        self.free_use.written(life, open);
    }

    /// The first answer counts; a repeat has the same, or is too late to have any.
    fn answer(&mut self, to: RequestId, outcome: &Answer) -> Verdict {
        let known = self.requests.entry(to).or_default();
        match &known.answered {
            None => known.answered = Some((self.index, outcome.clone())),
            Some((_, first)) if first == outcome => {}
            Some(_) if is_late(outcome) => {}
            Some((at, first)) => {
                let index = self.index;
                return Err(format!("witness: {to} was answered {first:?} at entry {at}, and {outcome:?} at entry {index}"));
            }
        }
        Ok(())
    }

    /// An asker is told an answer, and perhaps the place in the log where it was given.
    ///
    /// # Errors
    ///
    /// When the log says something else.
    pub fn told(&mut self, to: RequestId, index: Option<u64>, outcome: &Answer) -> Verdict {
        let Some(known) = self.requests.get_mut(&to) else {
            return Err(format!("witness: {to} was answered and never sent"));
        };
        let Some((at, first)) = &known.answered else {
            return Err(format!("witness: {to} was answered {outcome:?}, and the log has no answer"));
        };
        let index = index.unwrap_or(*at);
        if index > self.index {
            return Err(format!("witness: {to} was answered at entry {index}, and the log ends at {}", self.index));
        }
        if first != outcome && !is_late(outcome) {
            return Err(format!("witness: {to} was answered {outcome:?}, and the log says {first:?} at entry {at}"));
        }
        if index < *at {
            return Err(format!("witness: {to} was answered at entry {index}, before it was carried out at {at}"));
        }
        if known.sent_after.is_some_and(|after| *at <= after) {
            return Err(format!("witness: {to} took effect at entry {at}, before it was sent"));
        }
        known.told = true;
        self.told = self.told.max(*at);
        Ok(())
    }

    /// How many requests were answered.
    pub fn answers(&self) -> usize {
        self.requests.values().filter(|known| known.told).count()
    }
}

#[cfg(test)]
mod tests {
    use lease::{Command, Incarnation, LogTime, NoticeNumber, Request, Sequence, ServerId};

    use super::*;

    fn start(sequence: u64) -> ActionEntry {
        let id = RequestId { server: ServerId::new(1), incarnation: Incarnation::new(1), sequence: Sequence::new(sequence) };
        let request = Some(Request { id, floor: Sequence::new(1), notices_seen: NoticeNumber::new(0) });
        let command = Command::StartServer { ttl: std::time::Duration::from_secs(1) };
        ActionEntry::new(LogTime::ZERO, request, command.into())
    }

    fn id(entry: &ActionEntry) -> RequestId {
        entry.request.expect("somebody asks").id
    }

    #[test]
    fn an_answer_that_the_log_does_not_give_is_found() {
        let mut witness = Witness::default();
        let entry = start(1);
        witness.sent(id(&entry));
        let alive = Ok(Outcome::Alive { until: LogTime::from_millis(1000) });
        assert!(witness.told(id(&entry), Some(1), &alive).is_err(), "it is not in the log yet");
        witness.enter(1, std::slice::from_ref(&entry)).expect("nothing is wrong with it");
        assert_eq!(witness.told(id(&entry), Some(1), &alive), Ok(()));
        assert!(witness.told(id(&entry), Some(1), &Ok(Outcome::Stopped)).is_err());
    }

    #[test]
    fn what_took_effect_before_it_was_sent_is_found() {
        let mut witness = Witness::default();
        let (first, second) = (start(1), start(2));
        witness.sent(id(&first));
        let alive = Ok(Outcome::Alive { until: LogTime::from_millis(1000) });
        witness.enter(1, std::slice::from_ref(&second)).expect("nothing is wrong with it");
        witness.enter(2, std::slice::from_ref(&first)).expect("nothing is wrong with it");
        witness.told(id(&first), Some(2), &alive).expect("the log says so");
        witness.sent(id(&second));
        assert!(witness.told(id(&second), Some(2), &alive).is_err());
    }
}
