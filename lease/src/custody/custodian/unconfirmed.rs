//! The early changes of names whose replies may not have reached their clients (docs/repeats.md).
//!
//! The table gets such a change before the server returns its folder, so a repeat at another server
//! finds it. Most replies are delivered before that, and cost no log entry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::{Borrowed, Custodian};
use crate::case::fold;
use crate::custody::Folder;
use crate::intent::{Intent, RequestKey};

#[derive(Debug, Default)]
pub(super) struct Unconfirmed {
    /// The last change in each [slot](RequestKey::slot), while the server has its folder.
    by_slot: BTreeMap<u64, Arc<Intent>>,
    /// The hash of the old path of each such change, with its slot.
    by_path: BTreeSet<(u64, u64)>,
    /// The changes that the server has to send now.
    due: Vec<Arc<Intent>>,
}

fn folder_of(change: &Intent) -> Folder {
    Folder::beside(&change.file, change.folder)
}

fn hash_of(path: &str) -> u64 {
    xxh3_64(fold(path).as_bytes())
}

impl Unconfirmed {
    pub(super) fn make_due(&mut self, folder: Folder) {
        let slots: Vec<u64> =
            self.by_slot.iter().filter(|(_, change)| folder_of(change) == folder).map(|(slot, _)| *slot).collect();
        for slot in slots {
            let change = self.remove(slot);
            self.due.extend(change);
        }
    }

    fn insert(&mut self, slot: u64, change: Arc<Intent>) {
        self.remove(slot);
        self.by_path.insert((hash_of(&change.path), slot));
        self.by_slot.insert(slot, change);
    }

    fn remove(&mut self, slot: u64) -> Option<Arc<Intent>> {
        let change = self.by_slot.remove(&slot)?;
        self.by_path.remove(&(hash_of(&change.path), slot));
        Some(change)
    }
}

impl Custodian {
    /// Notes a change that is made or decided without the table. One without a key needs no note.
    #[doc(hidden)]
    pub fn note_unconfirmed(&mut self, change: Intent) {
        let Some(key) = change.key else { return };
        let has_folder = matches!(self.folders.get(&folder_of(&change)), Some(Borrowed::Held { .. } | Borrowed::Recalled));
        // The table would refuse a record that names a closed open.
        let change = Arc::new(Intent { through: None, ..change });
        if has_folder {
            self.unconfirmed.insert(key.slot, change);
        } else {
            self.unconfirmed.due.push(change);
        }
    }

    /// Removes the slot's unsent change, if `matches` accepts its key.
    #[doc(hidden)]
    pub fn take_unconfirmed(&mut self, slot: u64, matches: impl Fn(RequestKey) -> bool) -> Option<Arc<Intent>> {
        let is_taken = |change: &Arc<Intent>| change.key.is_some_and(|key| key.slot == slot && matches(key));
        if self.unconfirmed.by_slot.get(&slot).is_some_and(is_taken) {
            return self.unconfirmed.remove(slot);
        }
        let place = self.unconfirmed.due.iter().position(is_taken)?;
        Some(self.unconfirmed.due.remove(place))
    }

    /// Removes the unsent changes whose repeats would take a new file from this path.
    #[doc(hidden)]
    pub fn take_unconfirmed_at(&mut self, path: impl FnOnce() -> String) -> Vec<Arc<Intent>> {
        if self.unconfirmed.by_path.is_empty() {
            return Vec::new();
        }
        let hash = hash_of(&path());
        let slots: Vec<u64> = self.unconfirmed.by_path.range((hash, 0)..=(hash, u64::MAX)).map(|(_, slot)| *slot).collect();
        slots.into_iter().filter_map(|slot| self.unconfirmed.remove(slot)).collect()
    }

    /// Removes all unsent changes. A server that stops returns no folder, and has to record them.
    #[doc(hidden)]
    pub fn take_all_unconfirmed(&mut self) -> Vec<Arc<Intent>> {
        let Unconfirmed { by_slot, due, .. } = std::mem::take(&mut self.unconfirmed);
        due.into_iter().chain(by_slot.into_values()).collect()
    }

    /// Takes the changes that the owner has to record ahead of the next
    /// [actions](Custodian::actions).
    #[doc(hidden)]
    pub fn take_due_changes(&mut self) -> Vec<Arc<Intent>> {
        std::mem::take(&mut self.unconfirmed.due)
    }
}
