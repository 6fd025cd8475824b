//! Remembers the files behind links that a client is saving. A library may delete only those
//! (docs/links.md).

use std::collections::VecDeque;

use files::SmbPath;
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

/// The node remembers this many paths for a tree connect. That covers several saves at once,
/// because one save adds up to five.
const NAMES_MAX: usize = 32;
/// The extensions that a temporary file adds to its file's name, as in `notes.txt.4711.part`.
const ADDED_EXTENSIONS_MAX: usize = 2;

/// The real paths that a tree connect has lately made or tried to take. Hashes keep the size fixed.
#[derive(Debug, Default)]
pub(crate) struct SavedNames(Mutex<VecDeque<u64>>);

impl SavedNames {
    /// Notes that the client has made the file at this real path through a link. That may be the
    /// temporary file of one whose name is shorter.
    pub(crate) fn note_made(&self, file: &SmbPath) {
        let path = file.to_string();
        let name_at = path.rfind('\\').map_or(0, |separator| separator + 1);
        self.add(&path);
        for (dot, _) in path.rmatch_indices('.').take(ADDED_EXTENSIONS_MAX).filter(|(dot, _)| *dot > name_at) {
            self.add(&path[..dot]);
        }
    }

    /// Notes that the client has tried to take this real path, and another file has it.
    pub(crate) fn note_taken(&self, file: &SmbPath) {
        self.add(&file.to_string());
    }

    fn add(&self, path: &str) {
        let mut names = self.0.lock();
        names.truncate(NAMES_MAX - 1);
        names.push_front(hash_of(path));
    }

    /// Forgets the names when the client lists a folder, because that may begin the deletion of a tree.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }

    pub(crate) fn contains(&self, file: &SmbPath) -> bool {
        self.0.lock().contains(&hash_of(&file.to_string()))
    }
}

fn hash_of(path: &str) -> u64 {
    xxh3_64(lease::case::fold(path).as_bytes())
}
