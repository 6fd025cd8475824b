//! A client gets an unrecorded durable open back exactly if no other client has used its file.

use std::collections::{BTreeMap, BTreeSet};

use lease::{FileId, LeaseKey, Open, OpenId, Rejection, Seal};

use crate::server::Answer;
use crate::world::World;

#[derive(Default)]
pub(crate) struct Orphans {
    seals: BTreeMap<OpenId, Seal>,
    /// The sealed opens that the table does not know, and that their clients have not closed.
    unrecorded: BTreeMap<OpenId, (FileId, Rival)>,
    reclaimed: BTreeSet<OpenId>,
}

/// The most that another request has done to the file of a sealed open.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rival {
    None,
    Asked,
    Opened,
}

/// The model's clients use one lease key for several files, which the table refuses.
fn has_shared_key(open: &Open) -> bool {
    open.lease.is_some_and(|lease| lease.key == LeaseKey::from_u128(1))
}

impl Orphans {
    pub(crate) fn is_unrecorded(&self, id: OpenId) -> bool {
        self.unrecorded.contains_key(&id)
    }

    pub(crate) fn note_seal(&mut self, id: OpenId, open: &Open, seal: Option<Seal>) {
        if let Some(seal) = seal {
            self.seals.insert(id, seal);
            self.unrecorded.insert(id, (open.file.file, if has_shared_key(open) { Rival::Asked } else { Rival::None }));
        }
    }

    pub(crate) fn take_seal(&mut self, id: OpenId) -> Option<Seal> {
        self.seals.remove(&id)
    }

    /// The open is closed or recorded, so the rules for orphans no longer apply.
    pub(crate) fn forget(&mut self, id: OpenId) {
        self.unrecorded.remove(&id);
    }

    pub(crate) fn note_request(&mut self, file: FileId) {
        self.note_rival(file, Rival::Asked);
    }

    pub(crate) fn note_grant(&mut self, open: &Open) {
        // The shared key may be that of the orphan's own lease.
        self.note_rival(open.file.file, if has_shared_key(open) { Rival::Asked } else { Rival::Opened });
    }

    fn note_rival(&mut self, file: FileId, rival: Rival) {
        for (_, known) in self.unrecorded.values_mut().filter(|(of, _)| *of == file) {
            *known = rival.max(*known);
        }
    }

    pub(crate) fn is_reclaimed(&self, id: OpenId) -> bool {
        self.reclaimed.contains(&id)
    }
}

impl World {
    pub(crate) fn check_reclaim(&mut self, id: OpenId, open: &Open, answer: &Answer) {
        if answer.is_ok() {
            self.orphans.reclaimed.insert(id);
            self.checker.note_reclaimed(id);
        }
        let is_final = answer.is_ok() || *answer == Err(Rejection::NoSuchDurableOpen);
        if !is_final || self.checker.misplaced.contains(&open.file) {
            return;
        }
        let Some((_, rival)) = self.orphans.unrecorded.remove(&id) else { return };
        if answer.is_ok() {
            assert!(rival != Rival::Opened, "a client gets {id} back with a cache that may be stale");
            self.mark("orphans reclaimed");
        } else {
            assert!(rival != Rival::None, "{id} is lost, although no other client has used its file");
            self.mark("orphans ended by another client");
        }
    }
}
