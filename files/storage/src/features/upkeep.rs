//! The work that a node does on a volume in the background.

use std::ops::ControlFlow;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use crate::base::error::{Error, Result, if_found};
use crate::base::name::Name;
use crate::base::sys::OFlags;
use crate::base::{identity, sys};
use crate::mount::folder::{self, open_directory, open_private, path_of, sync_folder};
use crate::mount::hidden_folder;
use crate::mount::open_entry::{OpenEntry, open_entry};
use crate::volume::Volume;
use crate::volume::metadata::{ids, proof};

/// A folder in the hidden one. It is there once every file with streams has its id stored.
const MIGRATED: &str = "ids-stored";
/// The folder in the hidden one that has the last scan of each share.
const SCANS: &str = "scans";
const SCAN_BYTES_MAX: u64 = 64 << 20;
/// The file in the hidden folder that has the encrypted backup of the cluster's catalog.
const CATALOG: &str = "catalog";

/// Where the share with this folder keeps the backup of the catalog.
pub fn catalog_backup_in(share: &Path) -> PathBuf {
    share.join(hidden_folder::HIDDEN).join(CATALOG)
}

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

    /// Stores the result of a scan of the share with this id, for all nodes.
    pub fn store_scan(&self, share: u64, bytes: &[u8]) -> Result<()> {
        hidden_folder::replace(hidden_folder::directory(self.hidden(), SCANS)?, &share.to_string(), bytes, true)
    }

    /// The last such result.
    pub fn stored_scan(&self, share: u64) -> Result<Option<Vec<u8>>> {
        let read = || {
            let file = open_private(open_directory(self.hidden(), SCANS)?, share.to_string(), OFlags::RDONLY | OFlags::NONBLOCK)?;
            let mut bytes = Vec::new();
            sys::read_up_to(&file, SCAN_BYTES_MAX, &mut bytes)?;
            Ok(bytes)
        };
        if self.is_bare() { Ok(None) } else { if_found(read()) }
    }

    /// Gives the share's proof a new name. The nodes then notice if an earlier copy of the share is
    /// unpacked over it without extended attributes.
    pub fn renew_proof(&self) -> Result<()> {
        if self.generations().is_some() { proof::renew(self.hidden()) } else { Ok(()) }
    }

    /// Replaces the backup of the catalog in one step.
    pub fn store_catalog_backup(&self, bytes: &[u8]) -> Result<()> {
        if self.is_read_only() {
            return Err(Error::WriteProtected);
        }
        hidden_folder::replace(self.hidden(), CATALOG, bytes, true)?;
        sync_folder(self.hidden())
    }

    /// The first bytes of that backup. None if there is none.
    pub fn start_of_catalog_backup(&self, bytes_max: u64) -> Result<Option<Vec<u8>>> {
        let read = || {
            self.mount().refresh_name(self.hidden(), &Name::file(CATALOG)?);
            let file = open_private(self.hidden(), CATALOG, OFlags::RDONLY | OFlags::NONBLOCK)?;
            let mut bytes = Vec::new();
            sys::read_up_to(&file, bytes_max, &mut bytes)?;
            Ok(bytes)
        };
        if self.is_bare() { Ok(None) } else { if_found(read()) }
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
