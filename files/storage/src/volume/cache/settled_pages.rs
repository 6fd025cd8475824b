//! The large files whose pages the kernel may keep without a promise, on a mount that drops pages itself soon after another mount has written.
//!
//! Such a write changes the file's times, unless it comes in the same tick of the clock as the last. The mount has dropped the pages for that one
//! long before a second has passed. So the pages of a file are right if its version has stayed the same for a second.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use lease::FileId;
use parking_lot::Mutex;

use super::item::Version;
use crate::base::sys::Statx;

const SETTLED_AFTER: Duration = Duration::from_secs(1);
/// A smaller file is read again in about the time of the check.
const BYTES_MIN: u64 = 1 << 20;
/// Files of one volume that the node remembers. With one more it begins again.
const FILES_MAX: usize = 4096;

/// Each file with the version that its pages belong to, and since when.
#[derive(Debug, Default)]
pub(crate) struct SettledPages(Mutex<HashMap<FileId, (Version, Instant)>>);

impl SettledPages {
    /// Notes that the kernel has no older pages than those of the file with these attributes.
    pub(crate) fn note(&self, id: FileId, facts: &Statx) {
        let (mut files, version) = (self.0.lock(), Version::of(facts));
        if facts.stx_size < BYTES_MIN {
            files.remove(&id);
        } else if files.get(&id).is_none_or(|(known, _)| *known != version) {
            if files.len() >= FILES_MAX {
                files.clear();
            }
            files.insert(id, (version, Instant::now()));
        }
    }

    pub(crate) fn forget(&self, id: FileId) {
        self.0.lock().remove(&id);
    }

    /// True if a version of the file was noted long enough ago, and its `present` attributes still show it.
    pub(crate) fn has(&self, id: FileId, present: impl FnOnce() -> Option<Statx>) -> bool {
        let settled = self.0.lock().get(&id).filter(|(_, since)| since.elapsed() >= SETTLED_AFTER).map(|(version, _)| *version);
        settled.is_some_and(|settled| present().is_some_and(|facts| Version::of(&facts) == settled))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::identity;

    #[test]
    fn only_an_unchanged_version_settles() {
        let (pages, id, file) = (SettledPages::default(), FileId::from_u128(1), tempfile::tempfile().expect("a file"));
        let facts = || identity::facts(&file).ok();
        file.set_len(BYTES_MIN).expect("a size");
        pages.note(id, &facts().expect("attributes"));
        assert!(!pages.has(id, facts), "a write in the same tick may not have reached the mount yet");
        pages.0.lock().values_mut().for_each(|(_, since)| *since -= SETTLED_AFTER);
        pages.note(id, &facts().expect("attributes"));
        assert!(pages.has(id, facts));
        file.set_len(BYTES_MIN + 1).expect("a size");
        assert!(!pages.has(id, facts));
    }
}
