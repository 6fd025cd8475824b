//! Deleting.

use std::fs::File;
use std::sync::Arc;

use lease::FileId;

use super::directory::Directory;
use super::location::until_not_moved;
use super::named::{ChangedFolders, Link, Named, Permit, permitted};
use super::special::Special;
use super::walk::NameInFolder;
use crate::base::error::{Error, Result, if_found};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::stat::{Kind, Stat};
use crate::base::sys::{AtFlags, FileType, Statx, unlinkat};
use crate::handle::Handle;
use crate::handle::host_file::HostFile;
use crate::mount::Cache;
use crate::volume::Volume;

/// An open file or folder that loses a name.
#[derive(Debug, Clone)]
pub(super) struct Unlinked {
    pub(super) file: Arc<HostFile>,
    pub(super) id: FileId,
    pub(super) kind: Kind,
    /// The file's link count before the unlink.
    pub(super) links: u32,
}

impl Handle {
    /// Deletes what the handle is of: the name of its file or directory, or the stream. Whoever has it open goes on with it.
    ///
    /// Only the file that the handle is of is deleted. If its name means another by now, its present name is deleted.
    ///
    /// # Errors
    /// [`NotFound`](Error::NotFound) if it has no name any more that can be found; [`NotEmpty`](Error::NotEmpty);
    /// [`AccessDenied`](Error::AccessDenied) for the root.
    pub fn unlink(&self) -> Result<()> {
        self.unlink_if(&|| true).map(drop)
    }

    /// Deletes it if the permit still holds when the node has the folder's lock.
    pub fn unlink_if(&self, permit: Permit<'_>) -> Result<ChangedFolders> {
        if self.stream.is_some() {
            permitted(permit)?;
            self.unlink_stream()?;
            let folder = self.volume.stream_directory(self.id)?.map_or_else(|| self.volume.streams().try_clone(), Ok)?;
            return Ok(ChangedFolders(vec![(Arc::new(folder.into()), Arc::default())]));
        }
        until_not_moved(|| {
            let (parent, name) = self.locate_as_cached()?;
            if_found(self.volume.remove_in(&parent, &name, Named::File(self), permit))
        })
    }

    /// Whether the file has other names too (hard links), which stay when this one is deleted.
    pub fn has_other_names(&self) -> Result<bool> {
        Ok(self.stream.is_none() && self.kind == Kind::File && self.refresh(&self.file)?.stx_nlink > 1)
    }

    /// Whether the directory has no entries, not even ones that clients do not see (MS-FSA 2.1.5.15.3).
    ///
    /// # Errors
    /// [`Error::NotDirectory`].
    pub fn is_empty(&self) -> Result<bool> {
        self.as_directory()?.is_empty()
    }
}

impl Volume {
    /// Removes a name, if it still leads to the entry that the caller has found.
    ///
    /// # Errors
    /// [`Error::NotFound`] or [`Error::PathNotFound`] if it does not; [`Error::NotEmpty`].
    pub fn remove_exactly(&self, entry: Named<'_>, link: &Link, permit: Permit<'_>) -> Result<ChangedFolders> {
        let NameInFolder { parent, name, .. } = self.folder_of(link)?;
        self.remove_in(&parent, name, entry, permit)
    }

    fn remove_in(&self, parent: &Directory, name: &Name, entry: Named<'_>, permit: Permit<'_>) -> Result<ChangedFolders> {
        let lock = parent.changing()?;
        let links = entry.check_at(parent, name)?.stx_nlink;
        if let Named::File(handle) = entry {
            self.before_unlink(&handle.file, || handle.refresh(&handle.file))?;
        }
        lock.confirm().and_then(|()| permitted(permit))?;
        unlinkat(parent, name.on_host(), if entry.kind() == Kind::Directory { AtFlags::REMOVEDIR } else { AtFlags::empty() })?;
        parent.removed(name);
        self.mount().note_folder_changed(parent);
        match entry {
            Named::File(handle) => {
                self.tidy_after_unlink(&Unlinked { file: Arc::clone(&handle.file), id: handle.id, kind: handle.kind, links });
            }
            Named::Special(special) => self.after_unlink_special(special),
        }
        lock.finish();
        Ok(ChangedFolders::of(&[parent]))
    }

    /// Removes what belongs to a file, if the name that it has just lost was its last.
    pub(super) fn tidy_after_unlink(&self, unlinked: &Unlinked) {
        if self.mount().is_only_ceph() && (unlinked.links == 1 || unlinked.kind == Kind::Directory) {
            self.after_last_unlink_on_ceph(unlinked.clone());
        } else {
            self.after_unlink(&unlinked.file, unlinked.id, unlinked.kind);
        }
    }

    pub(crate) fn after_unlink_special(&self, special: &Special) {
        if special.stat.links > 1 {
            return;
        }
        self.forget_place(special.id, Kind::File);
        if !self.is_unix()
            && let Err(error) = self.forget_special_rights(special.id)
        {
            tracing::warn!(%error, path = %special.path, "cannot remove the stored owners of a deleted special file; they still use space");
        }
    }

    /// A name of an open file is about to be deleted. If the file has others, a mount that has cached this one would go on finding it there.
    pub(crate) fn before_unlink(&self, file: &File, refresh: impl FnOnce() -> Result<Statx>) -> Result<()> {
        if self.mount().needs_name_notes() && refresh()?.stx_nlink > 1 {
            self.mount().note_name(file, None)?;
        }
        Ok(())
    }

    /// A name of an open file was deleted: if it was the last, what belongs to the file goes with it.
    pub(crate) fn after_unlink(&self, file: &File, id: FileId, kind: Kind) {
        self.forget_attributes(id);
        // The mount may not know yet that the file has lost a link.
        self.note_change(id, |facts| facts.refreshed = Cache::Coherent);
        let tidy = move |volume: &Volume| {
            volume.forget_place(id, kind);
            volume.remove_belongings(id).unwrap_or_else(|error| warn_of_leftovers(id, error));
        };
        match self.bury(file) {
            Ok(false) => {}
            // That takes several round trips, for which the client need not wait.
            Ok(true) if self.mount().is_remote() => {
                let volume = self.clone();
                self.threads().run_beside(move || tidy(&volume));
            }
            Ok(true) => tidy(self),
            Err(error) => warn_of_leftovers(id, error),
        }
    }

    /// Tidies up after a file that had one name before its unlink. A `statx` of the deleted file
    /// would go to the metadata server, so the node makes one only before it removes streams.
    fn after_last_unlink_on_ceph(&self, unlinked: Unlinked) {
        let Unlinked { file, id, kind, .. } = unlinked;
        let volume = self.clone();
        self.forget_attributes(id);
        self.threads().run_beside(move || match volume.stream_directory(id) {
            Ok(Some(_)) => volume.after_unlink(&file, id, kind),
            Ok(None) => {
                volume.forget_place(id, kind);
                volume.forget_claim(id);
            }
            Err(error) => warn_of_leftovers(id, error),
        });
    }

    /// True if the file has lost its last name.
    fn bury(&self, file: &File) -> Result<bool> {
        match identity::synced_facts(file) {
            // Some file systems leave a removed directory its own link to itself.
            Ok(facts) if facts.stx_nlink > 0 && identity::file_type(&facts) != FileType::Directory => return Ok(false),
            Ok(facts) => self.graveyard().bury(file.try_clone()?.into(), Stat::new(Kind::File, &facts, None).created),
            // A file server may forget a file with its last name.
            Err(Error::NotFound) => {}
            Err(error) => return Err(error),
        }
        Ok(true)
    }

    fn remove_belongings(&self, id: FileId) -> Result<()> {
        self.forget_claim(id);
        self.records().forget(id)?;
        self.forget_streams(id)
    }
}

/// The name is gone all the same, and nobody will ask for this id again. What is left only takes space.
fn warn_of_leftovers(id: FileId, error: Error) {
    tracing::warn!(%error, file = %id, "cannot remove a deleted file's streams or attributes; they still use space");
}
