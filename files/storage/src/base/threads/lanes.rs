//! The jobs that wait for a share's threads. Each session has a queue, and the queues take turns.

use std::collections::{BTreeMap, VecDeque};

use lease::SessionId;

/// None stands for the node's own work.
type Session = Option<SessionId>;

pub(super) struct Lanes<J> {
    /// The jobs that one session runs at a time.
    running_max: usize,
    running: BTreeMap<Session, usize>,
    waiting: BTreeMap<Session, VecDeque<J>>,
    /// The sessions that have waiting jobs, the next one first.
    turns: VecDeque<Session>,
    /// These jobs begin before all others, even if their sessions' lanes are full.
    prioritized: VecDeque<(Session, J)>,
}

impl<J> Lanes<J> {
    pub(super) fn new(running_max: usize) -> Lanes<J> {
        Lanes {
            running_max,
            running: BTreeMap::new(),
            waiting: BTreeMap::new(),
            turns: VecDeque::new(),
            prioritized: VecDeque::new(),
        }
    }

    pub(crate) fn is_full(&self, session: Session) -> bool {
        session.is_some() && self.running.get(&session).is_some_and(|running| *running >= self.running_max)
    }

    pub(crate) fn push(&mut self, session: Session, job: J) {
        let queue = self.waiting.entry(session).or_default();
        if queue.is_empty() {
            self.turns.push_back(session);
        }
        queue.push_back(job);
    }

    pub(crate) fn begin(&mut self, session: Session) {
        *self.running.entry(session).or_default() += 1;
    }

    pub(crate) fn end(&mut self, session: Session) {
        if let Some(left) = self.running.remove(&session).map(|running| running - 1).filter(|left| *left > 0) {
            self.running.insert(session, left);
        }
    }

    /// Puts the jobs that wait now ahead of all later ones.
    pub(super) fn prioritize_waiting(&mut self) {
        while let Some(job) = self.pop_job_at(0) {
            self.prioritized.push_back(job);
        }
    }

    /// Takes the next job, prioritized ones first, and counts it as running.
    pub(super) fn begin_next(&mut self) -> Option<(Session, J)> {
        let (session, job) = self.prioritized.pop_front().or_else(|| {
            let place = self.turns.iter().position(|session| !self.is_full(*session))?;
            self.pop_job_at(place)
        })?;
        self.begin(session);
        Some((session, job))
    }

    /// Takes the oldest job of the session at this place in `turns`.
    fn pop_job_at(&mut self, place: usize) -> Option<(Session, J)> {
        let session = self.turns.remove(place)?;
        let queue = self.waiting.get_mut(&session)?;
        let job = queue.pop_front()?;
        if queue.is_empty() {
            self.waiting.remove(&session);
        } else {
            self.turns.push_back(session);
        }
        Some((session, job))
    }
}

#[cfg(test)]
mod tests {
    use super::{Lanes, SessionId};

    #[test]
    fn a_flood_of_one_session_delays_another_by_one_job() {
        let (mut lanes, [flood, other]) = (Lanes::new(3), [1, 2].map(|id| Some(SessionId::new(id))));
        (0..100).for_each(|job| lanes.push(flood, job));
        (100..102).for_each(|job| lanes.push(other, job));
        let begun: Vec<_> = std::iter::from_fn(|| lanes.begin_next()).map(|(_, job)| job).collect();
        assert_eq!(begun, [0, 100, 1, 101, 2], "the flood runs three jobs at a time");
        lanes.end(flood);
        assert_eq!(lanes.begin_next(), Some((flood, 3)));
    }
}
