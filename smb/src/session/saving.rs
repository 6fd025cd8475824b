//! Remembers the folder behind a link in which a client is saving a file. A library may delete
//! files only there (docs/links.md).

use files::SmbPath;
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

/// The folder in which a tree connect is saving a file. A hash of the path keeps its size fixed.
#[derive(Debug, Default)]
pub(crate) struct SavingFolder(Mutex<Option<u64>>);

impl SavingFolder {
    /// Notes that the client has made the file at this real path through a link.
    pub(crate) fn begin(&self, file: &SmbPath) {
        *self.0.lock() = Some(hash_of_folder(file));
    }

    /// Forgets the folder when the client lists one, because that may begin the deletion of a tree.
    pub(crate) fn end(&self) {
        *self.0.lock() = None;
    }

    pub(crate) fn is_beside(&self, file: &SmbPath) -> bool {
        *self.0.lock() == Some(hash_of_folder(file))
    }
}

fn hash_of_folder(file: &SmbPath) -> u64 {
    xxh3_64(lease::case::fold(&file.parent().unwrap_or_default().to_string()).as_bytes())
}
