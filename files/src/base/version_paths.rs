//! Remembers the paths of the previous versions that NFS clients use, because a file handle has
//! only hints to its path. It also has the folders that wait for their first `.snapshot`.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use lease::{FileId, FileKey, VolumeId};
use parking_lot::{Mutex, RwLock};
use storage::NamedSnapshot;

use super::budget::cache_bytes;
use crate::base::terms::{FileError, Name, SmbPath};

/// Each of the two generations of paths gets this fraction of the memory for caches.
const CACHE_DIVISOR: u64 = 16;
/// The memory of a remembered path with its snapshot, and of each name besides its text.
const PATH_BYTES: usize = 256;
const NAME_BYTES: usize = 64;
/// The node empties the set at this size. A client then sees the `.snapshot` of a forgotten folder
/// only after that folder has changed.
const FOLDERS_MAX: usize = 4096;

/// A path below a `.snapshot`.
#[derive(Debug, Clone)]
pub(crate) struct VersionPath {
    pub(crate) snapshot: Arc<NamedSnapshot>,
    /// The path below `.snapshot/NAME`.
    pub(crate) below: SmbPath,
}

impl VersionPath {
    pub(crate) fn top_of(snapshot: Option<NamedSnapshot>) -> storage::Result<VersionPath> {
        Ok(VersionPath { snapshot: Arc::new(snapshot.ok_or(FileError::NotFound)?), below: SmbPath::default() })
    }

    pub(crate) fn join(&self, name: &Name) -> VersionPath {
        VersionPath { snapshot: Arc::clone(&self.snapshot), below: self.below.join(name) }
    }

    pub(crate) fn parent(&self) -> Option<VersionPath> {
        Some(VersionPath { snapshot: Arc::clone(&self.snapshot), below: self.below.parent()? })
    }
}

/// The paths of the versions that clients of this node have used lately.
#[derive(Debug, Default)]
pub(crate) struct VersionPaths {
    known: Mutex<Generations>,
    pub(crate) awaiting: AwaitingFolders,
}

#[derive(Debug, Default)]
struct Generations {
    newer: HashMap<(VolumeId, FileId), VersionPath>,
    newer_bytes: u64,
    older: HashMap<(VolumeId, FileId), VersionPath>,
}

impl VersionPaths {
    pub(crate) fn get(&self, volume: VolumeId, id: FileId) -> Option<VersionPath> {
        let (key, known) = ((volume, id), self.known.lock());
        known.newer.get(&key).or_else(|| known.older.get(&key)).cloned()
    }

    pub(crate) fn put(&self, volume: VolumeId, id: FileId, path: VersionPath) {
        let bytes = PATH_BYTES + path.below.names().iter().map(|name| NAME_BYTES + name.host_bytes().len()).sum::<usize>();
        let (key, mut known) = ((volume, id), self.known.lock());
        if known.newer_bytes > cache_bytes() / CACHE_DIVISOR {
            (known.older, known.newer_bytes) = (std::mem::take(&mut known.newer), 0);
        }
        if known.newer.insert(key, path).is_none() {
            known.newer_bytes += bytes as u64;
        }
    }
}

/// The folders in which a client has looked for `.snapshot` before their first snapshot.
///
/// Linux caches a missing name until its folder changes, and a snapshot changes no folder. So the
/// node reports these folders as changed whenever a client asks.
#[derive(Debug, Default)]
pub(crate) struct AwaitingFolders(RwLock<BTreeSet<FileKey>>);

impl AwaitingFolders {
    pub(crate) fn note(&self, folder: FileKey) {
        let mut folders = self.0.write();
        if folders.len() >= FOLDERS_MAX {
            folders.clear();
        }
        folders.insert(folder);
    }

    pub(crate) fn forget(&self, folder: &FileKey) {
        self.0.write().remove(folder);
    }

    pub(crate) fn has(&self, folder: &FileKey) -> bool {
        self.0.read().contains(folder)
    }
}
