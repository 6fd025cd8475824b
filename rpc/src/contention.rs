//! Which files their clients take from each other most.

use std::collections::HashMap;
use std::sync::Arc;

use lease::FileKey;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Files that are remembered. When there are more, the half that was broken least is forgotten.
const FILES_MAX: usize = 4096;

/// How often leases, oplocks and delegations on a file were broken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contended {
    /// The file.
    pub file: FileKey,
    /// Its path, for display.
    pub name: Arc<str>,
    /// Breaks, each stage of one counted.
    pub breaks: u64,
    /// Those of them that were not answered in time.
    pub timeouts: u64,
    /// When the last one began.
    pub last: Instant,
}

/// Counts breaks by file, since the node was started. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Contention(Arc<Mutex<HashMap<FileKey, Contended>>>);

// Programs may rely on the public types being unwind safe, which parking_lot's locks are not.
impl std::panic::UnwindSafe for Contention {}
impl std::panic::RefUnwindSafe for Contention {}

impl Contention {
    /// A client is told of a break.
    pub fn broken(&self, file: &FileKey, name: &Arc<str>) {
        let (mut files, now) = (self.0.lock(), Instant::now());
        if let Some(known) = files.get_mut(file) {
            known.breaks += 1;
            known.last = now;
            return;
        }
        if files.len() == FILES_MAX {
            let mut breaks: Vec<u64> = files.values().map(|known| known.breaks).collect();
            let (_, least, _) = breaks.select_nth_unstable(FILES_MAX / 2);
            let least = *least;
            files.retain(|_, known| known.breaks > least);
        }
        let begun = Contended { file: file.clone(), name: Arc::clone(name), breaks: 1, timeouts: 0, last: now };
        files.insert(file.clone(), begun);
    }

    /// A break was not answered in time.
    pub fn timed_out(&self, file: &FileKey) {
        if let Some(known) = self.0.lock().get_mut(file) {
            known.timeouts += 1;
        }
    }

    /// The files with the most breaks, the most first.
    pub fn top(&self, most: usize) -> Vec<Contended> {
        let mut files: Vec<Contended> = self.0.lock().values().cloned().collect();
        files.sort_by(|one, other| other.breaks.cmp(&one.breaks).then_with(|| one.file.cmp(&other.file)));
        files.truncate(most);
        files
    }
}

#[cfg(test)]
mod tests {
    use lease::{FileId, VolumeId};

    use super::*;

    fn file(number: usize) -> FileKey {
        FileKey { volume: VolumeId::new(1), file: FileId::from_u128(number as u128), stream: None }
    }

    #[test]
    fn the_worst_come_first_and_are_not_forgotten_for_others() {
        let (contention, name) = (Contention::default(), Arc::from("a"));
        for worst in [1, 2, 2, 2, 3, 3] {
            contention.broken(&file(worst), &name);
        }
        contention.timed_out(&file(3));
        (10..2 * FILES_MAX).for_each(|number| contention.broken(&file(number), &name));
        let top: Vec<(FileKey, u64, u64)> =
            contention.top(2).into_iter().map(|known| (known.file, known.breaks, known.timeouts)).collect();
        assert_eq!(top, [(file(2), 3, 0), (file(3), 2, 1)]);
        assert!(contention.0.lock().len() <= FILES_MAX);
    }
}
