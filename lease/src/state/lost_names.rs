//! The names that files have lately lost. They show whether a dead node or another client has
//! removed a name.
//!
//! A server looks a name up before it sends its intent. Another client can remove the name in
//! between. If the server then dies, the storage alone would suggest that the server made the
//! change.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::State;
use crate::id::{FileId, FileKey};
use crate::intent::{Intent, NameChange};
use crate::time::LogTime;

/// The most lost names that a node remembers. That is enough, because an intent in doubt is
/// resolved within seconds of the change that it has raced with.
const LOST_NAMES_MAX: usize = 1 << 16;
/// The most interrupted renames that a node remembers. A server has far fewer under way.
const INTERRUPTED_MAX: usize = 1024;

/// The most new special files that a node remembers. The cluster makes far fewer while a lost
/// server is fenced.
const SPECIAL_FILES_MAX: usize = 1 << 14;

/// Lost names, new special files and interrupted renames. They are not part of the replicated
/// state: a restart forgets them, and the replay of the log adds them again.
#[derive(Debug, Clone, Default)]
pub(crate) struct LostNames {
    /// The hash of each name, oldest first.
    order: VecDeque<u64>,
    /// How often each hash is in `order`, and whether the file still lacks that name.
    names: BTreeMap<u64, (u32, bool)>,
    /// The files that a silent server was renaming, newest last. Each has the time at which the
    /// table ended that server's incarnation.
    interrupted: VecDeque<(FileKey, LogTime)>,
    /// The stand-in of each new special file, newest last, with the count of changes at its end.
    special_files: VecDeque<(FileId, u64)>,
}

pub(crate) fn hash_of_name(file: &FileKey, path: &str) -> u64 {
    xxh3_64_with_seed(path.as_bytes(), file.behind())
}

impl State {
    pub(crate) fn note_name_lost(&mut self, file: &FileKey, path: &str) {
        self.note_lost_hash(hash_of_name(file, path));
    }

    pub(crate) fn note_lost_hash(&mut self, hash: u64) {
        let LostNames { order, names, .. } = &mut self.lost_names;
        order.push_back(hash);
        let known = names.entry(hash).or_default();
        *known = (known.0 + 1, true);
        if order.len() > LOST_NAMES_MAX
            && let Some(oldest) = order.pop_front()
            && let Some((count, _)) = names.get_mut(&oldest)
        {
            *count -= 1;
            if *count == 0 {
                names.remove(&oldest);
            }
        }
    }

    pub(crate) fn note_name_gained(&mut self, file: &FileKey, path: &str) {
        if let Some((_, is_lost)) = self.lost_names.names.get_mut(&hash_of_name(file, path)) {
            *is_lost = false;
        }
    }

    /// Notes the names that a finished change has removed and added.
    pub(crate) fn note_names_of(&mut self, intent: &Intent) {
        if matches!(intent.change, NameChange::Remove | NameChange::Rename(_)) {
            self.note_name_lost(&intent.file, &intent.path);
        }
        if intent.special.is_some() {
            let made = &mut self.lost_names.special_files;
            made.push_back((intent.file.file, self.meta.name_changes));
            made.drain(..made.len().saturating_sub(SPECIAL_FILES_MAX));
        }
        if let Some(name) = intent.new_name() {
            self.note_name_gained(&intent.file, &name.path);
            if let Some(replaced) = intent.replaced() {
                self.note_name_lost(&replaced, &name.path);
            }
        }
    }

    /// Notes a rename whose server has fallen silent.
    pub(crate) fn note_interrupted(&mut self, rename: &Intent) {
        let now = self.now();
        let interrupted = &mut self.lost_names.interrupted;
        interrupted.extend([rename.file.clone()].into_iter().chain(rename.replaced()).map(|file| (file, now)));
        interrupted.drain(..interrupted.len().saturating_sub(INTERRUPTED_MAX));
    }

    /// The time since the table ended the incarnation of a silent server that was renaming or
    /// replacing this file.
    #[doc(hidden)]
    pub fn since_interrupted_rename(&self, file: &FileKey) -> Option<Duration> {
        self.lost_names.interrupted.iter().rfind(|(renamed, _)| renamed == file).map(|(_, at)| self.now().since(*at))
    }

    /// True if another request has changed the name since this intent's lookup: it has made a
    /// special file there, or has removed the name of a change that its client may repeat.
    #[doc(hidden)]
    pub fn has_lost_race(&self, intent: &Intent) -> bool {
        if let Some(plan) = intent.special {
            let mut since_lookup = self.lost_names.special_files.iter().rev().take_while(|(_, count)| *count > plan.name_changes);
            return since_lookup.any(|(stand_in, _)| *stand_in == intent.file.file);
        }
        let takes_name = intent.may_be_repeated() && matches!(intent.change, NameChange::Remove | NameChange::Rename(_));
        takes_name && self.lost_names.names.get(&hash_of_name(&intent.file, &intent.path)).is_some_and(|(_, is_lost)| *is_lost)
    }
}
