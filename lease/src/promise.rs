//! Promises: free use of a file or folder without an open. The table recalls a promise before another server changes its subject (docs/caching.md).

mod holder;

pub use holder::Promises;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use crate::custody::Folder;
use crate::id::{FileId, FileKey, VolumeId};

/// The file, or the names or leases of a folder, that a promise covers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Subject {
    pub(crate) volume: VolumeId,
    pub(crate) id: FileId,
}

impl Subject {
    /// The data, attributes and opens of a file, whichever of its streams the key names.
    pub fn file(file: &FileKey) -> Subject {
        Subject { volume: file.volume, id: file.file }
    }

    /// The names in a folder, and its own attributes and access list.
    ///
    /// It is the file that the nodes open to lock the folder's names. So no other server has this promise while one has the lock.
    pub fn names(folder: Folder) -> Subject {
        Subject::derived(folder, 1)
    }

    /// The leases on a folder: no other server's client gets one.
    pub fn leases(folder: Folder) -> Subject {
        Subject::derived(folder, 4)
    }

    /// The seeds 2 and 3 belong to the other locks of the nodes.
    fn derived(Folder { volume, id }: Folder, seed: u64) -> Subject {
        Subject { volume, id: FileId::from_u128(xxh3_128_with_seed(&id.to_bytes(), seed)) }
    }

    /// The volume that it is on.
    pub fn volume(self) -> VolumeId {
        self.volume
    }

    pub(crate) fn file_key(self) -> FileKey {
        FileKey { volume: self.volume, file: self.id, stream: None }
    }
}
