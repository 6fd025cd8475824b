//! A name in a folder, and the entry that has it. A change of names checks under the folder's lock that they still belong together.

use std::fs::File;
use std::sync::Arc;

use lease::FileId;

use super::directory::Directory;
use super::special::Special;
use super::walk::{NameInFolder, Reached};
use crate::base::error::{Error, Result};
use crate::base::name::Name;
use crate::base::path::SmbPath;
use crate::base::stat::Kind;
use crate::base::sys::Statx;
use crate::handle::Handle;
use crate::mount::folder::sync_folder;
use crate::volume::Volume;
use crate::volume::folder_syncs::SyncQueue;

/// A name in a folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    /// The folder.
    pub folder: FileId,
    /// The path in the volume, which ends with the name.
    pub path: SmbPath,
}

/// The entry whose name changes.
#[derive(Debug, Clone, Copy)]
pub enum Named<'a> {
    /// A file or a folder.
    File(&'a Handle),
    /// Any other entry.
    Special(&'a Special),
}

/// The folders whose entries a call has changed.
#[derive(Debug, Default)]
pub struct ChangedFolders(pub(crate) Vec<(Arc<File>, Arc<SyncQueue>)>);

/// Says whether the node may still change files. A change asks right before its system call, since it may have waited for a lock.
pub type Permit<'a> = &'a dyn Fn() -> bool;

/// Says whether the lease table knows that the node makes files in the folder with this id. If not, it has the table told.
pub type Announce<'a> = &'a dyn Fn(FileId) -> bool;

pub(crate) fn permitted(permit: Permit<'_>) -> Result<()> {
    if permit() { Ok(()) } else { Err(Error::Unavailable) }
}

impl ChangedFolders {
    /// The folders of two changes.
    #[must_use]
    pub fn and(mut self, other: ChangedFolders) -> ChangedFolders {
        self.0.extend(other.0);
        self
    }

    pub(crate) fn of(folders: &[&Directory]) -> ChangedFolders {
        let mut folders = folders.to_vec();
        folders.dedup_by_key(|folder| folder.id);
        ChangedFolders(
            folders
                .into_iter()
                .map(|folder| (Arc::clone(&folder.fd), folder.volume().memory().folder_syncs.queue_of(folder.id)))
                .collect(),
        )
    }

    /// Returns once the change is on the disk.
    pub fn sync(&self) -> Result<()> {
        self.0.iter().try_for_each(|(folder, queue)| queue.share(|| sync_folder(folder)))
    }
}

impl Named<'_> {
    /// Its id.
    pub fn id(self) -> FileId {
        match self {
            Named::File(handle) => handle.id,
            Named::Special(special) => special.id,
        }
    }

    /// File or folder. A special file counts as a file.
    pub fn kind(self) -> Kind {
        if let Named::File(handle) = self { handle.kind } else { Kind::File }
    }

    /// The name by which the node has last found it.
    pub fn link(self) -> Link {
        match self {
            Named::File(handle) => {
                let place = handle.location();
                Link { folder: place.parent, path: SmbPath::of_names(place.names, None) }
            }
            Named::Special(special) => Link { folder: special.parent, path: special.path.clone() },
        }
    }

    /// The entry's attributes, if this name still leads to it. The lookup goes past all caches.
    pub(crate) fn check_at(self, folder: &Directory, name: &Name) -> Result<Statx> {
        match self {
            Named::File(handle) => handle.check_at(folder, name),
            Named::Special(special) => special.check_at(folder, name),
        }
    }
}

impl Volume {
    /// Opens the folder of a link. Fails if the path leads into another folder by now.
    pub(crate) fn folder_of<'a>(&self, link: &'a Link) -> Result<NameInFolder<'a>> {
        let (name, above) = link.path.names().split_last().ok_or(Error::AccessDenied)?;
        let Reached { folder, names } = self.directory(above)?;
        if folder.id == link.folder { Ok(NameInFolder { parent: folder, above: names, name }) } else { Err(Error::PathNotFound) }
    }
}
