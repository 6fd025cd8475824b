//! Where an open file is now, and the sync of the names that lead to it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use lease::FileId;

use super::directory::Directory;
use super::named::ChangedFolders;
use super::walk::Reached;
use crate::base::error::{Error, Result, if_found};
use crate::base::identity;
use crate::base::location::Location;
use crate::base::name::Name;
use crate::base::path::SmbPath;
use crate::base::stat::Kind;
use crate::base::sys::{FileType, Statx};
use crate::handle::Handle;
use crate::mount::folder::sync_folder;
use crate::mount::open_entry::open_entry;
use crate::volume::Volume;

/// How often a file is looked for that others rename meanwhile.
const ATTEMPTS_MAX: usize = 4;

impl Handle {
    /// Whether the file is at this path. If so it will be looked for there first.
    ///
    /// Renames by this host are found out about anyhow; this is for those of another one, over a shared file system, of which only the
    /// lease table tells.
    pub fn is_at(&self, path: &SmbPath) -> Result<bool> {
        let place = self.location();
        if path.is_root() || place.names.is_empty() {
            return Ok(path.is_root() && place.names.is_empty());
        }
        Ok(if_found(self.at(path.names()))?.is_some())
    }

    /// True if this node cannot find the file's name: it was deleted, or renamed through another mount.
    pub fn is_lost(&self) -> bool {
        matches!(self.locate(), Err(Error::NotFound))
    }

    /// Like [`is_lost`](Handle::is_lost), but a change by the host can show a second late.
    pub fn seems_lost(&self) -> bool {
        matches!(self.locate_as_cached(), Err(Error::NotFound))
    }

    /// False if the file has left this folder for another, or if it has several names and is to have `one_name`.
    pub fn stays_in(&self, folder: Option<FileId>, one_name: bool) -> bool {
        // An error of the file system proves nothing, so the answer is no.
        let has_at_most = |links| match identity::synced_facts(&self.file) {
            Ok(facts) => facts.stx_nlink <= links,
            Err(error) => error == Error::NotFound,
        };
        match self.locate() {
            Ok((parent, _)) => Some(parent.id) == folder && (!one_name || self.kind != Kind::File || has_at_most(1)),
            Err(_) => self.location().names.is_empty() || has_at_most(0),
        }
    }

    /// The security descriptors that were kept with the directories above it when it was opened, from the root of the share on; none once they
    /// were forgotten.
    pub fn above(&self) -> &[Vec<u8>] {
        &self.above
    }

    /// Forgets them: a file may lie deep, and be open for long.
    pub fn forget_above(&mut self) {
        self.above = Vec::new();
    }

    /// Those that are kept with the directories in which it lies now. A file that is deleted lies where it lay.
    pub fn above_now(&self) -> Result<Vec<Vec<u8>>> {
        if self.location().names.is_empty() {
            return Ok(self.volume.above_root());
        }
        // Another client may move a folder above the file after the node has located the file.
        for _ in 1..ATTEMPTS_MAX {
            match self.parent_with_descriptors() {
                Ok(parent) if parent.id == self.parent() => return Ok(parent.descriptors),
                Ok(_) | Err(Error::PathNotFound) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(self.parent_with_descriptors()?.descriptors)
    }

    /// The folder at the file's present path, or at its last known one, with the descriptors on the
    /// way.
    fn parent_with_descriptors(&self) -> Result<Directory> {
        if_found(self.locate())?;
        let names = self.location().names;
        let above = names.split_last().map(|(_, above)| above).unwrap_or_default();
        Ok(self.volume.described_directory(above, false)?.folder)
    }

    /// The directory, for reading it.
    pub(crate) fn as_directory(&self) -> Result<Directory> {
        if self.kind() != Kind::Directory {
            return Err(Error::NotDirectory);
        }
        let is_top = self.location().names.is_empty();
        Ok(Directory::known(Arc::clone(self.file.first_descriptor()), self.id, self.inode, is_top, &self.volume))
    }

    /// The directory and the name that the file has now, opened anew. The names are those under which it was last, or if these mean
    /// another file by now, what the host says it is called.
    ///
    /// # Errors
    /// [`Error::NotFound`]; [`Error::AccessDenied`] for the root, which is in no directory.
    pub(crate) fn locate(&self) -> Result<(Directory, Name)> {
        let names = self.location().names;
        if names.is_empty() {
            return Err(Error::AccessDenied);
        }
        match self.at(&names) {
            Err(Error::NotFound) => {
                let names = self.volume.names_on_host(&self.file).ok_or(Error::NotFound)?;
                self.at(&names)
            }
            other => other,
        }
    }

    /// Like [`locate`](Handle::locate), but believes the folder's cached names. It is for a change
    /// that checks the name again under the folder's lock.
    pub(crate) fn locate_as_cached(&self) -> Result<(Directory, Name)> {
        let place = self.location();
        if let Some((name, above)) = place.names.split_last()
            && self.volume.cached(place.parent, Kind::Directory).is_some()
            && let Ok(Reached { folder: parent, names: actual }) = self.volume.directory(above)
            && (parent.id, &actual[..]) == (place.parent, above)
            && parent.cached_entry(name).is_some_and(|inode| Some(inode.number) == self.inode)
        {
            return Ok((parent, name.clone()));
        }
        self.locate()
    }

    /// The attributes of the entry of that name, if it is the file. The lookup goes past all caches.
    pub(crate) fn check_at(&self, parent: &Directory, name: &Name) -> Result<Statx> {
        let facts = parent.entry_now(name)?;
        if self.is(parent, name, &facts)? { Ok(facts) } else { Err(Error::NotFound) }
    }

    /// True if an entry with these attributes is the file.
    fn is(&self, parent: &Directory, name: &Name, facts: &Statx) -> Result<bool> {
        // Local file systems and CephFS never reuse the inode number of an open file.
        let mount = self.volume.mount();
        if (!mount.is_remote() || mount.is_only_ceph()) && self.inode == Some(facts.stx_ino) && self.volume.is_on_top_device(facts)
        {
            return Ok(true);
        }
        if mount.is_remote() || !self.volume.is_on_top_device(facts) {
            let id = self.volume.id_at(parent, name, facts)?;
            return Ok(id == Some(self.id) || self.is_renumbered_as(id, facts)?);
        }
        // On overlayfs a file can get another inode when it is first changed.
        let own = identity::facts(&self.file)?;
        Ok(own.stx_ino == facts.stx_ino && self.volume.is_on_top_device(&own))
    }

    /// True if the open file has this other id by now. mergerfs derives a folder's inode number from its path, so a rename makes it look like a copy.
    fn is_renumbered_as(&self, id: Option<FileId>, facts: &Statx) -> Result<bool> {
        if self.kind != Kind::Directory && !self.volume.mount().renumbers() {
            return Ok(false);
        }
        let is_it = |own: Statx| Ok(own.stx_ino == facts.stx_ino && Some(self.volume.id_of(&self.file, &own)?) == id);
        Ok(if_found(identity::synced_facts(&self.file).and_then(is_it))? == Some(true))
    }

    /// The place of these names, if the file is there.
    fn at(&self, names: &[Name]) -> Result<(Directory, Name)> {
        let (name, above) = names.split_last().ok_or(Error::NotFound)?;
        let Reached { folder: parent, names: mut actual } = match self.volume.directory(above) {
            Err(Error::PathNotFound) => return Err(Error::NotFound),
            other => other?,
        };
        let (name, facts) = parent.find(name)?.ok_or(Error::NotFound)?;
        if !self.is(&parent, &name, &facts)? {
            return Err(Error::NotFound);
        }
        actual.push(name.clone());
        self.moved_to(Location { parent: parent.id, names: actual });
        Ok((parent, name))
    }

    /// Returns once the data, the attributes and every name on the way to the file are on the disk. The sync of a file does not cover its name (fsync(2)).
    pub fn flush_with_names(&self) -> Result<()> {
        self.flush_stream()?;
        self.sync_all(&self.file)?;
        match self.locate() {
            // The root has no folder. For a file that is not found, the folders in which it was last are synced.
            Ok(_) | Err(Error::NotFound | Error::AccessDenied) => {}
            Err(error) => return Err(error),
        }
        if let Some((_, above)) = self.location().names.split_last() {
            match self.volume.walk(above, false, |folder| sync_folder(folder)) {
                Ok(_) | Err(Error::PathNotFound) => {}
                Err(error) => return Err(error),
            }
        }
        self.new_name.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Returns once a new file and its name are on the disk. Unlike [`flush_with_names`](Handle::flush_with_names) it leaves the folders above alone.
    pub fn flush_new(&self) -> Result<()> {
        if self.stream.is_some() {
            return self.flush_with_names();
        }
        self.sync_all(&self.file)?;
        // The node has just made the name itself, so its cache has the folder that needs the sync.
        match self.locate_as_cached() {
            Ok((folder, _)) => ChangedFolders::of(&[&folder]).sync(),
            // Another client has already renamed or deleted it, and has synced that if it had to.
            Err(Error::NotFound) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// True if the file was made or renamed through this handle, and its name has not been synced since.
    pub fn has_new_name(&self) -> bool {
        self.new_name.load(Ordering::Relaxed)
    }
}

/// Repeats what gives none because the file was moved between the look for it and the lock on where it was.
pub(crate) fn until_not_moved<T>(mut attempt: impl FnMut() -> Result<Option<T>>) -> Result<T> {
    for _ in 0..ATTEMPTS_MAX {
        if let Some(done) = attempt()? {
            return Ok(done);
        }
    }
    Err(Error::NotFound)
}

/// Finds an entry and opens it. Looks again if another node has replaced it in between, since the name has never been free then.
pub(crate) fn unless_replaced<E, T>(folder: &Directory, find: impl Fn() -> Result<E>, open: impl Fn(E) -> Result<T>) -> Result<T> {
    until_not_moved(|| match open(find()?) {
        Err(Error::NotFound) => {
            folder.forget_names();
            Ok(None)
        }
        opened => opened.map(Some),
    })
}

impl Volume {
    /// The id of an entry; none if it is neither file nor directory, or has gone.
    pub(crate) fn id_at(&self, parent: &Directory, name: &Name, facts: &Statx) -> Result<Option<FileId>> {
        if !matches!(identity::file_type(facts), FileType::RegularFile | FileType::Directory) {
            return Ok(None);
        }
        if let Some((id, _)) = self.cached_inode(facts) {
            return Ok(Some(id));
        }
        let opened = open_entry(parent, name, identity::file_type(facts), false);
        if_found(opened.and_then(|opened| self.id_of(&opened.fd, &opened.facts)))
    }
}
