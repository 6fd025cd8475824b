//! Finds the path of a previous version from its id: in memory, or else by the id's hints.

use std::collections::HashMap;
use std::sync::Arc;

use identity::Token;
use lease::{FileId, VolumeId};
use parking_lot::Mutex;
use storage::NamedSnapshot;

use super::awaiting::AwaitingFolders;
use super::id::{VersionId, name_hash};
use super::{SnapshotList, VersionPath};
use crate::budget::cache_bytes;
use crate::posix::{FileType, Inode};
use crate::terms::FileError;

/// The folders that one search reads. A user can make many names with the same hint.
const FOLDERS_MAX: usize = 1024;
/// A search also remembers so many of the next files in the order of a listing. After a failover,
/// `cp -a` would otherwise have the node read the whole folder for each file.
const NEIGHBOURS_MAX: usize = 1024;
/// Each of the two generations of paths gets this fraction of the memory for caches.
const CACHE_DIVISOR: u64 = 16;
/// The memory of a remembered path with its snapshot, and of each name besides its text.
const PATH_BYTES: usize = 256;
const NAME_BYTES: usize = 64;

/// The paths of the versions that clients of this node have used lately.
#[derive(Debug, Default)]
pub(crate) struct VersionPaths {
    known: Mutex<Generations>,
    pub(super) awaiting: AwaitingFolders,
}

#[derive(Debug, Default)]
struct Generations {
    newer: HashMap<(VolumeId, FileId), VersionPath>,
    newer_bytes: u64,
    older: HashMap<(VolumeId, FileId), VersionPath>,
}

impl VersionPaths {
    pub(super) fn get(&self, volume: VolumeId, id: &VersionId) -> Option<VersionPath> {
        let (key, known) = ((volume, id.file()), self.known.lock());
        known.newer.get(&key).or_else(|| known.older.get(&key)).cloned()
    }

    pub(super) fn put(&self, volume: VolumeId, id: &VersionId, path: VersionPath) {
        let bytes = PATH_BYTES + path.below.names().iter().map(|name| NAME_BYTES + name.host_bytes().len()).sum::<usize>();
        let (key, mut known) = ((volume, id.file()), self.known.lock());
        if known.newer_bytes > cache_bytes() / CACHE_DIVISOR {
            (known.older, known.newer_bytes) = (std::mem::take(&mut known.newer), 0);
        }
        if known.newer.insert(key, path).is_none() {
            known.newer_bytes += bytes as u64;
        }
    }
}

impl SnapshotList {
    /// Opens a folder in which a user may look names up. The call blocks.
    fn enter(self: &Arc<Self>, token: &Token, path: &VersionPath) -> storage::Result<Inode> {
        let folder = self.open(path.clone())?;
        if folder.file_type() != FileType::Folder {
            return Err(FileError::NotFound);
        }
        // The check covers the folders on the way to a name, so any name serves.
        self.folder.share.check_passing(token, &self.live_path(path).join(&self.name))?;
        folder.share.check_passing(token, &folder.path().join(&self.name)).map(|()| folder)
    }

    /// Reads the folders that the hints of an id lead to. The call blocks.
    ///
    /// A client can make an id up, so the result must not tell which names a closed folder has.
    pub(super) fn search(self: &Arc<Self>, token: &Token, id: &VersionId) -> storage::Result<VersionPath> {
        let is_meant = |snapshot: &NamedSnapshot| snapshot.key() == id.snapshot;
        let top = VersionPath::top_of(self.snapshots()?.into_values().find(is_meant))?;
        if id.depth() == 0 {
            return Ok(top);
        }
        let (mut folders, mut failure) = (vec![top], FileError::NotFound);
        for _ in 0..FOLDERS_MAX {
            let Some(path) = folders.pop() else { break };
            let level = path.below.names().len();
            let folder = match self.enter(token, &path) {
                Err(FileError::NotFound | FileError::PathNotFound) => continue,
                Err(FileError::AccessDenied) => {
                    failure = FileError::AccessDenied;
                    continue;
                }
                folder => folder?,
            };
            let hint = id.hint(level);
            let window =
                folder.handle()?.window(|name| Some((name_hash(name), name.clone())).filter(|(hash, _)| hash[..] >= *hint))?;
            let fitting = window.entries.iter().take_while(|(hash, _)| hash.starts_with(hint));
            let mut fitting = fitting.map(|(_, name)| path.join(name));
            if level + 1 < id.depth() {
                folders.extend(fitting.take(FOLDERS_MAX - folders.len()));
            } else if let Some(found) = fitting.find(|path| self.id_of(path).as_ref() == Ok(id)) {
                for (_, name) in window.entries.iter().take(NEIGHBOURS_MAX) {
                    self.remember(path.join(name))?;
                }
                return Ok(found);
            }
        }
        Err(failure)
    }
}
