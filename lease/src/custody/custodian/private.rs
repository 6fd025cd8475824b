//! Private files: custody stands in for the promise of a file that the table knows nothing of (docs/early-answers.md).
//!
//! Another server has the folder recalled before it uses such a file. That ends once the table has an open of the file, since a client can
//! reconnect the open through any server.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{ANSWERS_FOR, Borrowed, Custodian, Subject};
use crate::custody::Folder;
use crate::id::{FileId, FileKey, VolumeId};
use crate::limits::{PROMISE, PROMISES_PER_SERVER_MAX};

/// The terms of private files begin here, so that none equals the term of a promise.
const FIRST_TERM: u64 = 1 << 63;

#[derive(Debug, Default)]
pub(super) struct PrivateFiles {
    by_id: BTreeMap<FileId, Private>,
    terms: u64,
    expired_at: Duration,
    /// The volumes on which no server caches attributes.
    uncached: BTreeSet<VolumeId>,
}

#[derive(Debug)]
struct Private {
    folder: Folder,
    /// The log index that has lent the folder. The file is not private in a later custody.
    lent: u64,
    term: u64,
    noted: Duration,
}

impl PrivateFiles {
    pub(super) fn remove(&mut self, file: FileId) {
        self.by_id.remove(&file);
    }

    pub(super) fn expire(&mut self, now: Duration) {
        if now >= self.expired_at + PROMISE {
            self.by_id.retain(|_, private| now < private.noted + PROMISE);
            self.expired_at = now;
        }
    }
}

impl Custodian {
    /// The term of a private file, which holds as that of a [promise](crate::Promises::term) does. Below rule level 15 it does not cover attributes.
    #[doc(hidden)]
    pub fn private_term(&self, subject: crate::Subject, now: Duration) -> Option<u64> {
        let private = self.private.by_id.get(&subject.id).filter(|private| private.folder.volume == subject.volume)?;
        (self.lent_at(private.folder) == Some(private.lent) && now < self.heard + ANSWERS_FOR).then_some(private.term)
    }

    /// Makes a file private that a copy of the table at `index` has shown as [free](crate::State::is_free_for). It must have one name.
    #[doc(hidden)]
    pub fn make_private(&mut self, (folder, file): (Folder, FileId), index: u64, now: Duration) {
        if self.are_unused(&[Subject::File(file)], false, folder, index) {
            self.note_private(folder, file, now);
        }
    }

    /// Says whether servers cache attributes on a volume, as they do unless it is a local file system.
    #[doc(hidden)]
    pub fn set_cached(&mut self, volume: VolumeId, is_cached: bool) {
        if is_cached {
            self.private.uncached.remove(&volume);
        } else {
            self.private.uncached.insert(volume);
        }
    }

    pub(super) fn note_private(&mut self, folder: Folder, file: FileId, now: Duration) {
        let Some(lent) = self.lent_at(folder) else { return };
        let PrivateFiles { by_id, terms, .. } = &mut self.private;
        let running = by_id.remove(&file).filter(|known| (known.folder, known.lent) == (folder, lent));
        if by_id.len() < PROMISES_PER_SERVER_MAX {
            *terms += 1;
            let term = running.map_or(FIRST_TERM + *terms, |running| running.term);
            by_id.insert(file, Private { folder, lent, term, noted: now });
        }
    }

    /// True if no other server can have cached the attributes or the ACL of a file or folder.
    pub(super) fn caches_alone(&mut self, file: &FileKey, now: Duration) -> bool {
        self.private.uncached.contains(&file.volume)
            || self.private_term(crate::Subject::file(file), now).is_some()
            || self.uses(Folder::from(file.clone()), now)
    }

    fn lent_at(&self, folder: Folder) -> Option<u64> {
        if let Borrowed::Held { index, .. } = self.folders.get(&folder)? { Some(*index) } else { None }
    }
}
