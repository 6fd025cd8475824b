//! Across files: what lies below a directory as far as it is open, and requests on one file that wait for breaks of another.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Bound;

use crate::id::{FileKey, OpenId};
use crate::intent::{Intent, NameChange};
use crate::levels::FREE_USE_BESIDE_NFS_SINCE;
use crate::state::index::directory;
use crate::state::intents::lies_below;
use crate::state::table::{Keyed, Spread};
use crate::state::{File, OpenRecord, Parked, State, Waiting};

impl State {
    /// The opens of what lies below a directory, at any depth, by directories and oldest first; nothing if there are more than
    /// this many. Where a file lies is known from its opens, so that one at depth is found if every directory between is open too.
    pub(crate) fn opens_below(&self, top: &FileKey, most: usize) -> Option<Vec<(&File, &OpenRecord)>> {
        let (mut opens, mut most) = (Vec::new(), most);
        let mut seen = BTreeSet::from([top.clone()]);
        let mut directories = VecDeque::from([top.clone()]);
        while let Some(above) = directories.pop_front() {
            for (hash, id) in self.index.below_of(&above) {
                let Some(file) = self.file_of_open(id, hash) else { continue };
                let Some(open) = file.open(id).filter(|open| open.parent.is_some_and(|id| directory(file.key(), id) == above))
                else {
                    continue;
                };
                // A client keeps thousands of delegations, and returns them when it is asked.
                most = most.saturating_add(open.hold().is_some_and(|hold| file.is_lasting_delegation(hold)).into());
                if opens.len() == most {
                    return None;
                }
                opens.push((file, open));
                if file.directory() && seen.insert(file.key().clone()) {
                    directories.push_back(file.key().clone());
                }
            }
        }
        Some(opens)
    }

    /// The opens whose paths a rename changes, at any depth below a folder. The time grows with the number of folders in which files are open.
    pub(crate) fn opens_moved_by(&self, intent: &Intent) -> Vec<(&File, &OpenRecord)> {
        let mut moved = Vec::new();
        if !matches!(intent.change, NameChange::Rename(_)) || !intent.is_folder {
            return moved;
        }
        let is_below = |file: &&File| file.key().volume == intent.file.volume && lies_below(file.name(), &intent.path);
        let mut from = Bound::Unbounded;
        while let Some((&(folder, _), _)) = self.index.below.range((from, Bound::Unbounded)).next() {
            let last = (folder, OpenId::new(u64::MAX));
            let opens = self.index.below.range((folder, OpenId::new(0))..=last);
            let opens = opens.filter_map(|(&(_, id), hash)| Some((self.file_of_open(id, *hash)?, id)));
            // The files of one folder all lie below the renamed one, or none does.
            let mut opens = opens.peekable();
            if opens.peek().is_some_and(|(file, _)| is_below(file)) {
                moved.extend(opens.filter(|(file, _)| is_below(file)).filter_map(|(file, id)| Some((file, file.open(id)?))));
            }
            from = Bound::Excluded(last);
        }
        moved
    }

    /// The file on which a request about `file` is parked: that one if anybody has it, else the one behind which it waits.
    pub(crate) fn line_of<'a>(&'a self, file: &'a FileKey, behind: Option<u64>) -> Option<&'a FileKey> {
        let known = || self.file(file).map(Keyed::key);
        known().or_else(|| behind.and_then(|hash| self.files.with_hash(hash).next()).map(Keyed::key))
    }

    /// Whether a request parked on this file still waits.
    pub(crate) fn blocks(&self, file: &File, parked: &Parked) -> bool {
        if let Some(number) = parked.intent {
            return self.awaits_intent(number, parked);
        }
        let behind =
            |hash: u64| self.files.with_hash(hash).any(|other| other.breaks_up_to(parked.after) || other.has_asked_opens());
        let returned = || match parked.waiting {
            Waiting::Open(_) | Waiting::Lock(_) | Waiting::NfsLock(_) => {
                !self.awaits_return_since(file.key(), Some(parked.request.server), parked.after)
            }
            Waiting::Operation { .. } | Waiting::Access(_) | Waiting::Intent(_) => true,
        };
        file.blocks(parked)
            || file.has_asked_opens()
            || parked.behind.is_some_and(behind)
            || !returned()
            || self.awaits_folder(file, parked)
            || self.awaits_promise(parked)
            || self.awaits_fence(file, parked)
            || self.rule_level() >= FREE_USE_BESIDE_NFS_SINCE && self.nfs_lock_awaits_return(file, parked)
    }

    /// True if this is an NFS lock, and a server has yet to confirm the end of its free use. Unlike other requests, it waits for its own server too.
    pub(crate) fn nfs_lock_awaits_return(&self, file: &File, parked: &Parked) -> bool {
        matches!(parked.waiting, Waiting::NfsLock(_)) && self.awaits_return_since(file.key(), None, parked.after)
    }
}

impl FileKey {
    /// What a request that waits for the breaks of this file remembers of it.
    pub(crate) fn behind(&self) -> u64 {
        self.spread()
    }
}
