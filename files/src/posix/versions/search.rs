//! Finds the path of a previous version from its id: in memory, or else by the id's hints.

use std::collections::HashMap;
use std::sync::Arc;

use lease::{FileId, VolumeId};
use parking_lot::Mutex;
use storage::NamedSnapshot;

use super::id::{VersionId, name_hash};
use super::{SnapshotList, VersionPath, if_shown};
use crate::budget::cache_bytes;
use crate::posix::FileType;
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
pub(crate) struct VersionPaths(Mutex<Generations>);

#[derive(Debug, Default)]
struct Generations {
    newer: HashMap<(VolumeId, FileId), VersionPath>,
    newer_bytes: u64,
    older: HashMap<(VolumeId, FileId), VersionPath>,
}

impl VersionPaths {
    pub(super) fn get(&self, volume: VolumeId, id: &VersionId) -> Option<VersionPath> {
        let (key, known) = ((volume, id.file()), self.0.lock());
        known.newer.get(&key).or_else(|| known.older.get(&key)).cloned()
    }

    pub(super) fn put(&self, volume: VolumeId, id: &VersionId, path: VersionPath) {
        let bytes = PATH_BYTES + path.below.names().iter().map(|name| NAME_BYTES + name.host_bytes().len()).sum::<usize>();
        let (key, mut known) = ((volume, id.file()), self.0.lock());
        if known.newer_bytes > cache_bytes() / CACHE_DIVISOR {
            (known.older, known.newer_bytes) = (std::mem::take(&mut known.newer), 0);
        }
        if known.newer.insert(key, path).is_none() {
            known.newer_bytes += bytes as u64;
        }
    }
}

impl SnapshotList {
    /// Reads the folders that the hints of an id lead to. The call blocks, and checks no right.
    pub(super) fn search(self: &Arc<Self>, id: &VersionId) -> storage::Result<VersionPath> {
        let is_meant = |snapshot: &NamedSnapshot| snapshot.key() == id.snapshot;
        let top = VersionPath::top_of(self.snapshots()?.into_values().find(is_meant))?;
        if id.depth() == 0 {
            return Ok(top);
        }
        let mut folders = vec![top];
        for _ in 0..FOLDERS_MAX {
            let Some(path) = folders.pop() else { break };
            let level = path.below.names().len();
            let Some(folder) = if_shown(self.open(path.clone()))?.filter(|found| found.file_type() == FileType::Folder) else {
                continue;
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
        Err(FileError::NotFound)
    }
}
