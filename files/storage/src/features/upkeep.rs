//! The work that a node does on a volume in the background.

use std::ops::ControlFlow;
use std::os::fd::AsFd;

use crate::base::error::{Error, Result};
use crate::base::name::Name;
use crate::base::{identity, sys};
use crate::mount::folder::{self, open_directory, path_of};
use crate::mount::hidden_folder;
use crate::mount::open_entry::{OpenEntry, open_entry};
use crate::volume::Volume;
use crate::volume::metadata::ids;

/// A folder in the hidden one. It is there once every file with streams has its id stored.
const MIGRATED: &str = "ids-stored";

impl Volume {
    /// Stores the ids of files to which an older version has given streams, so that a backup links
    /// the two before any client has opened the file. It goes through the share once, unless a node
    /// has done so. It is for a cluster in which no older node is left.
    pub fn migrate(&self) -> Result<()> {
        let Some(generations) = self.generations() else { return Ok(()) };
        for earlier in generations.earlier() {
            // No node reads these claims any more. Another node may be removing them too.
            sys::remove_dir_all(path_of(self.hidden()).join(ids::claims_of(earlier))).ok();
        }
        if open_directory(self.hidden(), MIGRATED).is_ok() {
            return Ok(());
        }
        if folder::names(self.streams(), Name::stream)?.next().is_some() {
            folder::walk(self.mount(), self.root()?, |folder, name, _| match self.store_id_for_streams(folder, name) {
                Ok(()) | Err(Error::NotFound | Error::AccessDenied) => Ok(ControlFlow::Continue(())),
                Err(error) => Err(error),
            })?;
            tracing::info!(volume = %self.id(), "all files with named streams have their ids stored; backups from now on keep the streams");
        }
        hidden_folder::directory(self.hidden(), MIGRATED).map(drop)
    }

    fn store_id_for_streams(&self, folder: impl AsFd, name: &Name) -> Result<()> {
        let kind = identity::file_type(&identity::facts_at(&folder, name)?);
        let OpenEntry { fd: file, facts, .. } = open_entry(&folder, name, kind, false)?;
        if self.computed_id_with_streams(file.as_fd(), &facts)?.is_some() {
            self.id_of(&file, &facts)?;
        }
        Ok(())
    }

    /// True if [`expire_cache`](Volume::expire_cache) still has something to free or to close.
    pub fn has_cache_to_expire(&self) -> bool {
        !self.items().is_empty() || self.has_open_journal_of_places()
    }

    /// Frees the items that have expired, and closes their folders. To be called every second or so.
    pub fn expire_cache(&self) {
        self.close_journal_of_places();
        self.items().expire();
    }
}
