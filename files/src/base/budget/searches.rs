//! Gives each client one search of a volume at a time, because a search keeps a thread busy for
//! seconds.

use std::collections::BTreeMap;

use lease::{FileId, VolumeId};
use parking_lot::Mutex;
use tokio::time::Instant;

/// The missing files that the node remembers for one client.
const MISSED_MAX: usize = 256;

/// The searches of one client.
#[derive(Debug, Default)]
pub(crate) struct Searches {
    pub(crate) turn: tokio::sync::Mutex<()>,
    /// The files that searches have not found, and when the last search for each ended.
    pub(crate) missed: Mutex<BTreeMap<(VolumeId, FileId), Instant>>,
}

impl Searches {
    /// True if the last search has not found this file. Requests for it then wait for the next search, and do not all ask the storage first.
    pub(crate) fn has_missed(&self, file: (VolumeId, FileId)) -> bool {
        self.missed.lock().contains_key(&file)
    }

    pub(crate) fn note(&self, file: (VolumeId, FileId), is_missing: bool) {
        let mut missed = self.missed.lock();
        missed.remove(&file);
        if is_missing {
            if missed.len() >= MISSED_MAX {
                missed.pop_first();
            }
            missed.insert(file, Instant::now());
        }
    }
}
