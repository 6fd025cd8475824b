//! While a server relies on its promise for a file, no other server has or gets an open through which it can write that file.

use std::collections::{BTreeMap, BTreeSet};

use lease::{Access, Effect, FileKey, FreeUse, Incarnation, OpenId, Outcome, ServerId, State};

use super::Verdict;

/// The opens for writing, and what the servers have cached.
#[derive(Debug, Default)]
pub struct Promises {
    /// The opens for writing that each server has made, or has got free use of.
    writers: BTreeMap<FileKey, BTreeSet<(OpenId, ServerId)>>,
    /// The opens that the table has granted. A repeated request gets the same answer again.
    made: BTreeSet<OpenId>,
    /// The server that has each such open.
    through: BTreeMap<OpenId, ServerId>,
    /// The term of each promise, and the number of other servers' writers when the server first relied on it.
    cached: BTreeMap<(ServerId, Incarnation, FileKey), (u64, usize)>,
}

impl Promises {
    /// Notes the effects of an entry.
    pub fn entered(&mut self, effects: &[Effect], state: &State) {
        for effect in effects {
            if let Effect::Reply { to, outcome: Ok(Outcome::Opened { open, .. }) } = effect
                && !self.made.contains(open)
                && let Some(info) = state.opens().find(|known| known.id == *open && known.access.0 & Access::WRITE_DATA != 0)
            {
                self.made.insert(*open);
                self.add(&info.file, *open, to.server);
            } else if let Effect::FreeUse { to, open, file, free: FreeUse::Write, .. } = effect {
                self.add(file, *open, to.server);
            } else if let Effect::Reply { outcome: Ok(Outcome::Reconnected { open, .. }), .. } = effect {
                // Its new server has to ask before it writes.
                self.through.remove(open);
            }
        }
    }

    fn add(&mut self, file: &FileKey, open: OpenId, server: ServerId) {
        self.writers.entry(file.clone()).or_default().insert((open, server));
        self.through.insert(open, server);
    }

    /// A server answers from its cache of a file.
    ///
    /// # Errors
    ///
    /// When another server can have written the file since the term began.
    pub fn relied(&mut self, (server, life): (ServerId, Incarnation), file: &FileKey, term: u64, state: &State) -> Verdict {
        let is_foreign = |open: &OpenId| self.through.get(open).is_some_and(|through| *through != server);
        if let Some(open) = state.opens().find(|open| open.file == *file && is_foreign(&open.id)) {
            return Err(format!("promises: {server} caches {file}, which another server can write through {}", open.id));
        }
        let writers = self.writers.get(file).into_iter().flatten().filter(|(_, writer)| *writer != server).count();
        match self.cached.insert((server, life, file.clone()), (term, writers)) {
            Some(before) if before.0 == term && before.1 != writers => {
                Err(format!("promises: {server} caches {file} as it was before another server opened it for writing"))
            }
            _ => Ok(()),
        }
    }
}
