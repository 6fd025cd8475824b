//! A server that is told what happens is told of every break that it has to pass on.

use std::collections::BTreeMap;
use std::time::Duration;

use lease::{Break, Effect, Incarnation};

use super::Server;

/// What a node delivers at one time may come in several pieces.
const IN_PIECES: Duration = Duration::from_millis(100);

impl Server {
    /// Finds a break that runs and is addressed to this life, and that it was not told of, though it was told of what came later in the log.
    pub(super) fn check_notices(&self) {
        let (now, incarnation) = (self.world.now(), Incarnation::new(self.life.lock().incarnation));
        let (end, owed) = self.world.tell(|judge| (judge.replicas.last(), judge.witness.state().outstanding(self.id, incarnation)));
        let mut life = self.life.lock();
        let mut missing = BTreeMap::new();
        for effect in owed {
            let Effect::Break(Break { generation, to, notice, .. }) = effect else { continue };
            let known =
                notice.map_or_else(|| life.told.contains(&(generation, to.connection)), |notice| notice <= life.notices_seen);
            if !known {
                let first = life.missing.get(&generation).copied();
                missing.insert(generation, first.unwrap_or((end, now)));
            }
        }
        let (id, seen) = (self.id, life.seen);
        let left_out = missing.iter().find(|(_, (index, since))| seen > *index && now > *since + IN_PIECES);
        let verdict = match left_out {
            Some((generation, _)) => Err(format!("notices: {id} was told of entry {seen}, and not of {generation} before it")),
            None => Ok(()),
        };
        life.missing = missing;
        drop(life);
        self.world.tell(|judge| judge.rule(verdict));
    }
}
