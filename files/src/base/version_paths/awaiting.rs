//! The folders in which a client has looked for `.snapshot` before their first snapshot.
//!
//! Linux caches a missing name until its folder changes, and a snapshot changes no folder. So the
//! node reports these folders as changed whenever a client asks.

use std::collections::BTreeSet;

use lease::FileKey;
use parking_lot::RwLock;

/// The node empties the set at this size. A client then sees the `.snapshot` of a forgotten folder
/// only after that folder has changed.
const FOLDERS_MAX: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct AwaitingFolders(RwLock<BTreeSet<FileKey>>);

impl AwaitingFolders {
    pub(crate) fn note(&self, folder: FileKey) {
        let mut folders = self.0.write();
        if folders.len() >= FOLDERS_MAX {
            folders.clear();
        }
        folders.insert(folder);
    }

    pub(crate) fn forget(&self, folder: &FileKey) {
        self.0.write().remove(folder);
    }

    pub(crate) fn has(&self, folder: &FileKey) -> bool {
        self.0.read().contains(folder)
    }
}
