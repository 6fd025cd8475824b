//! Remembers the folder behind a link in which a client is saving a file. A library may delete
//! files only there (docs/links.md).

use files::SmbPath;
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

/// It keeps only a hash of the folder's path, so that its size is fixed.
#[derive(Debug, Default)]
pub(crate) struct Saving(Mutex<Option<u64>>);

impl Saving {
    /// Notes that the client has made the file at this real path through a link.
    pub(crate) fn begin(&self, file: &SmbPath) {
        *self.0.lock() = Some(hash_of_folder(file));
    }

    /// Notes a listing, with which the deletion of a tree begins.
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
