//! Tells the operator which entries of the host clients do not see.

use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::stat::kind_of;
use crate::base::sys::{FileType, Statx};
use crate::handle::Handle;
use crate::mount::folder;

/// Entries of a share that are named in the log.
const LOGGED_MAX: usize = 1000;

impl Handle {
    /// Logs once that a listing of this folder leaves an entry out.
    pub(crate) fn log_left_out(&self, name: &Name, facts: &Statx) {
        let mut logged = self.volume.memory().unlisted.lock();
        if logged.len() < LOGGED_MAX && logged.insert((self.id, name.clone())) {
            let (volume, folder) = (self.volume.id(), self.path().to_string());
            tracing::warn!(%volume, ?folder, entry = ?name.on_host(), "clients do not see an entry: {}", self.why_left_out(facts));
            if logged.len() == LOGGED_MAX {
                tracing::warn!(%volume, "further entries that clients do not see are not logged");
            }
        }
    }

    /// Logs why this folder cannot be deleted, if the client sees nothing in it. SMB can only tell
    /// the client that the folder is not empty.
    pub fn log_if_looks_empty(&self, sees_specials: bool) -> Result<()> {
        let (folder, mut first) = (self.as_directory()?, None);
        for name in folder::names(&folder, Name::file)? {
            let name = name?;
            let facts = identity::facts_at(&folder, &name)?;
            let why = if folder.hides(&name) {
                "it is the hidden folder of another share, or a control folder of the file system"
            } else if sees_specials && kind_of(&facts).is_err() {
                return Ok(());
            } else if self.volume.look_at(&folder, self.id, &name, &facts) == Err(Error::AccessDenied) {
                self.why_left_out(&facts)
            } else {
                return Ok(());
            };
            first.get_or_insert((name, why));
        }
        if let Some((name, why)) = first {
            let (volume, folder) = (self.volume.id(), self.path().to_string());
            tracing::warn!(%volume, ?folder, entry = ?name.on_host(), "a folder that looks empty cannot be deleted until its entry is removed on the host: {why}");
        }
        Ok(())
    }

    fn why_left_out(&self, facts: &Statx) -> &'static str {
        match identity::file_type(facts) {
            FileType::Symlink if self.volume.follows_symlinks() => {
                "it is a symbolic link that leads to no file or folder of the share"
            }
            FileType::Symlink => "it is a symbolic link, which needs unix_files or follow_symlinks",
            FileType::RegularFile | FileType::Directory => "the node's user may not look at it",
            FileType::Fifo | FileType::Socket | FileType::CharacterDevice | FileType::BlockDevice | FileType::Unknown => {
                "it is a pipe, a socket or a device"
            }
        }
    }
}
