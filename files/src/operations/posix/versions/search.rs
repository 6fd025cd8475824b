//! Finds the path of a previous version from its id: in memory, or else by the id's hints.

use std::sync::Arc;

use identity::Token;
use storage::NamedSnapshot;

use super::SnapshotList;
use super::id::{VersionId, name_hash};
use crate::base::FileError;
use crate::base::version_paths::VersionPath;
use crate::operations::posix::{FileType, Inode};

/// The folders that one search reads. A user can make many names with the same hint.
const FOLDERS_MAX: usize = 1024;
/// A search also remembers so many of the next files in the order of a listing. After a failover,
/// `cp -a` would otherwise have the node read the whole folder for each file.
const NEIGHBOURS_MAX: usize = 1024;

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
