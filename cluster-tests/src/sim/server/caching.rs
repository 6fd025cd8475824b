//! A model SMB server asks for promises, and answers from its cache whenever it has one.

use lease::{Incarnation, PROMISES_SINCE, Subject};

use super::Server;
use super::life::Origin;
use crate::sim::client::file;
use crate::sim::dice::Dice;
use crate::sim::world::Phase;

impl Server {
    /// Relies on each promise that holds, and now and then asks for one.
    pub(super) fn use_caches(&self, dice: &mut Dice) {
        let is_known = self.world.tell(|judge| judge.witness.state().rule_level()) >= PROMISES_SINCE;
        if !self.world.options.promises || !is_known || self.world.phase() >= Phase::Healing {
            return;
        }
        for file in (0..self.world.options.files).map(file) {
            let (subject, now, mut life) = (Subject::file(&file), self.clock.now(), self.life.lock());
            if life.over || life.fence.is_none_or(|fence| fence <= now) {
                return;
            }
            let (wants, incarnation) = (dice.chance(0.1), Incarnation::new(life.incarnation));
            let (term, asked) = if let Some(sdk) = &life.sdk {
                if wants {
                    sdk.want_promise(subject);
                }
                (sdk.promise(subject), None)
            } else {
                let asks = wants && life.promises.begin_asking(subject, now);
                (life.promises.term(subject, now), asks.then(|| life.ask(self.id, now, Origin::Server, subject.request())))
            };
            drop(life);
            if let Some(id) = asked {
                self.sent(id);
            }
            if let Some(term) = term {
                self.world.mark("answers from a node's cache");
                self.world.tell(|judge| {
                    let verdict = judge.witness.relies((self.id, incarnation), &file, term);
                    judge.rule_timely(verdict);
                });
            }
        }
    }
}
