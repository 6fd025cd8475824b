//! The early changes of names whose replies may not have reached their clients (docs/repeats.md).
//!
//! The table gets such a change before the server returns its folder, so a repeat at another server
//! finds it. Most replies are delivered before that, and cost no log entry.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Borrowed, Custodian};
use crate::custody::Folder;
use crate::intent::{Intent, RequestKey};

#[derive(Debug, Default)]
pub(super) struct Unconfirmed {
    /// The last change in each [slot](RequestKey::slot), while the server has its folder.
    by_slot: BTreeMap<u64, Arc<Intent>>,
    /// The changes that the server has to send now.
    due: Vec<Arc<Intent>>,
}

fn folder_of(change: &Intent) -> Folder {
    Folder::beside(&change.file, change.folder)
}

impl Unconfirmed {
    pub(super) fn make_due(&mut self, folder: Folder) {
        self.due.extend(self.by_slot.values().filter(|change| folder_of(change) == folder).cloned());
        self.by_slot.retain(|_, change| folder_of(change) != folder);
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
            self.unconfirmed.by_slot.insert(key.slot, change);
        } else {
            self.unconfirmed.due.push(change);
        }
    }

    /// Removes the slot's unsent change, if `matches` accepts its key.
    #[doc(hidden)]
    pub fn take_unconfirmed(&mut self, slot: u64, matches: impl Fn(RequestKey) -> bool) -> Option<Arc<Intent>> {
        let is_taken = |change: &Arc<Intent>| change.key.is_some_and(|key| key.slot == slot && matches(key));
        if self.unconfirmed.by_slot.get(&slot).is_some_and(is_taken) {
            return self.unconfirmed.by_slot.remove(&slot);
        }
        let place = self.unconfirmed.due.iter().position(is_taken)?;
        Some(self.unconfirmed.due.remove(place))
    }

    /// Removes all unsent changes. A server that stops returns no folder, and has to record them.
    #[doc(hidden)]
    pub fn take_all_unconfirmed(&mut self) -> Vec<Arc<Intent>> {
        let Unconfirmed { by_slot, due } = std::mem::take(&mut self.unconfirmed);
        due.into_iter().chain(by_slot.into_values()).collect()
    }

    /// Takes the changes that the owner has to record ahead of the next
    /// [actions](Custodian::actions).
    #[doc(hidden)]
    pub fn take_due_changes(&mut self) -> Vec<Arc<Intent>> {
        std::mem::take(&mut self.unconfirmed.due)
    }
}
