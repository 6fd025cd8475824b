//! Stores the ids of files to which an older version has given streams, so that a backup links the two before any client has opened the file.

use std::ops::ControlFlow;
use std::os::fd::AsFd;

use super::{identity, ids};
use crate::error::{Error, Result};
use crate::names::name::Name;
use crate::names::{directory, entries, hidden_folder, tree};
use crate::sys;
use crate::volume::Volume;

/// A folder in the hidden one. It is there once every file with streams has its id stored.
const MIGRATED: &str = "ids-stored";

impl Volume {
    /// Goes through the share once, unless a node has done so. Only files with streams are changed. It is for a cluster in which no older node is left.
    pub fn migrate(&self) -> Result<()> {
        let Some(generations) = self.generations() else { return Ok(()) };
        for earlier in generations.earlier() {
            // No node reads these claims any more. Another node may be removing them too.
            sys::remove_dir_all(entries::path_of(self.hidden()).join(ids::claims_of(earlier))).ok();
        }
        if directory::open_directory(self.hidden(), MIGRATED).is_ok() {
            return Ok(());
        }
        if directory::names(self.streams(), Name::stream)?.next().is_some() {
            tree::walk(self.mount(), self.root()?, |folder, name, _| match self.store_id_for_streams(folder, name) {
                Ok(()) | Err(Error::NotFound | Error::AccessDenied) => Ok(ControlFlow::Continue(())),
                Err(error) => Err(error),
            })?;
            tracing::info!(volume = %self.id(), "all files with named streams have their ids stored; backups from now on keep the streams");
        }
        hidden_folder::directory(self.hidden(), MIGRATED).map(drop)
    }

    fn store_id_for_streams(&self, folder: impl AsFd, name: &Name) -> Result<()> {
        let kind = identity::file_type(&identity::facts_at(&folder, name)?);
        let directory::OpenEntry { fd: file, facts, .. } = directory::open_entry(&folder, name, kind, false)?;
        if self.computed_id_with_streams(file.as_fd(), &facts)?.is_some() {
            self.id_of(&file, &facts)?;
        }
        Ok(())
    }
}
