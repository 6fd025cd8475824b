//! Entries as a POSIX client sees them: found by their exact names, and with symbolic links as objects that are never followed.

use std::os::fd::AsFd;

use lease::FileId;
use rustix::fs::{AtFlags, FileType, Gid, Statx, Timestamps, Uid, chownat, readlinkat, renameat, symlinkat, unlinkat, utimensat};
use xxhash_rust::xxh3::xxh3_64;

use super::create::no_parent;
use super::directory::{self, Directory};
use super::error::{Error, Result};
use super::handle::{Handle, Location, Times, timespec};
use super::identity;
use super::name::Name;
use super::path::SmbPath;
use super::rename::lock_both;
use super::stat::{Kind, Stat};
use super::volume::Volume;

/// An entry of a folder. Pipes, sockets and devices count as absent.
#[derive(Debug)]
pub enum Object {
    /// A file or a folder.
    File(Box<Handle>),
    /// A symbolic link.
    Symlink(Box<Symlink>),
}

/// A symbolic link as it was when it was looked up.
#[derive(Debug, Clone)]
pub struct Symlink {
    /// It follows from the inode number and the target, because a link cannot have extended attributes.
    pub id: FileId,
    /// Its folder.
    pub parent: FileId,
    /// Its path in the volume.
    pub path: SmbPath,
    /// The security descriptors of the folders above it.
    pub above: Vec<Vec<u8>>,
    /// The text of the link.
    pub target: Vec<u8>,
    /// The uid and gid that the host has.
    pub owners: (u32, u32),
    /// Its size and times.
    pub stat: Stat,
    pub(super) inode: u64,
}

impl Object {
    /// The id by which [`Volume::open_by_id`] finds it.
    pub fn id(&self) -> FileId {
        match self {
            Object::File(handle) => handle.id,
            Object::Symlink(link) => link.id,
        }
    }
}

fn id_of_symlink(facts: &Statx, target: &[u8]) -> FileId {
    identity::id_of(facts.stx_ino, xxh3_64(target).cast_signed())
}

impl Volume {
    /// The object at a path whose last name is exact. It follows no symbolic link.
    pub fn open_exact(&self, path: &SmbPath) -> Result<Object> {
        match self.parent_of(path, false)? {
            Some((parent, names, name)) => self.open_in_folder(&parent, names, name),
            None => Ok(Object::File(Box::new(self.open_file(path, false)?))),
        }
    }

    fn open_in_folder(&self, parent: &Directory, mut names: Vec<Name>, name: &Name) -> Result<Object> {
        if parent.hides(name) {
            return Err(Error::NotFound);
        }
        let (facts, above) = (parent.entry(name)?, parent.descriptors.clone());
        names.push(name.clone());
        match identity::file_type(&facts) {
            kind @ (FileType::RegularFile | FileType::Directory) => {
                let opened = directory::open_entry(parent, name, kind, true)?;
                let handle = Handle::new(self.clone(), opened, Location { parent: parent.id, names })?;
                Ok(Object::File(Box::new(Handle { above, ..handle })))
            }
            FileType::Symlink => {
                let target = readlinkat(parent, name.on_host(), Vec::new())?.into_bytes();
                Ok(Object::Symlink(Box::new(Symlink {
                    id: id_of_symlink(&facts, &target),
                    parent: parent.id,
                    path: SmbPath::of_names(names, None),
                    above,
                    target,
                    owners: (facts.stx_uid, facts.stx_gid),
                    stat: Stat::new(Kind::File, &facts, None),
                    inode: facts.stx_ino,
                })))
            }
            FileType::Fifo | FileType::Socket | FileType::CharacterDevice | FileType::BlockDevice | FileType::Unknown => {
                Err(Error::NotFound)
            }
        }
    }

    /// Makes a symbolic link, with these owners if they are given.
    pub fn create_symlink(&self, path: &SmbPath, target: &[u8], owners: Option<(u32, u32)>) -> Result<Object> {
        self.check_length(path)?;
        let (parent, names, name) = self.parent_of(path, false)?.ok_or(Error::Exists)?;
        if parent.hides(name) {
            return Err(Error::AccessDenied);
        }
        let lock = parent.changing()?;
        if parent.find(name)?.is_some() {
            return Err(Error::Exists);
        }
        parent.clear(name)?;
        lock.confirm()?;
        symlinkat(target, &parent, name.on_host()).map_err(no_parent)?;
        if let Some((uid, gid)) = owners
            && let Err(error) = give(&parent, name, Some(uid), Some(gid))
        {
            lock.confirm()?;
            unlinkat(&parent, name.on_host(), AtFlags::empty())?;
            return Err(error);
        }
        parent.added(name, identity::facts_at(&parent, name)?.stx_ino);
        lock.finish();
        self.open_in_folder(&parent, names, name)
    }

    /// Deletes a symbolic link, unless its name has gone to something else.
    pub fn remove_symlink(&self, link: &Symlink) -> Result<()> {
        self.with_symlink(link, |parent, name| {
            unlinkat(parent, name.on_host(), AtFlags::empty())?;
            parent.removed(name);
            self.mount().note_folder_changed(parent);
            self.forget_place(link.id);
            Ok(())
        })
    }

    /// Sets the owners and times of a symbolic link.
    pub fn change_symlink(&self, link: &Symlink, (uid, gid): (Option<u32>, Option<u32>), times: Times) -> Result<()> {
        self.with_symlink(link, |parent, name| {
            if uid.is_some() || gid.is_some() {
                give(parent, name, uid, gid)?;
            }
            let stamps = Timestamps { last_access: timespec(times.accessed), last_modification: timespec(times.written) };
            Ok(utimensat(parent, name.on_host(), &stamps, AtFlags::SYMLINK_NOFOLLOW)?)
        })
    }

    /// Renames a symbolic link. The new name has to be free, or to be that of the link `replaces`.
    pub fn rename_symlink(&self, link: &Symlink, to: &SmbPath, replaces: Option<&Symlink>) -> Result<()> {
        self.check_length(to)?;
        let (source, _, old) = self.parent_of(&link.path, false)?.ok_or(Error::NotFound)?;
        let (target, _, new) = self.parent_of(to, false)?.ok_or(Error::Exists)?;
        if target.hides(new) {
            return Err(Error::AccessDenied);
        }
        let lock = lock_both(&source, &target)?;
        link.check_at(&source, old)?;
        target.forget_names();
        match (target.find(new)?, replaces) {
            (None, _) => target.clear(new)?,
            (Some((found, _)), Some(replaced)) if found == *new => replaced.check_at(&target, new)?,
            // Only the case of its own name changes.
            (Some((found, _)), _) if source.id == target.id && found == *old => {}
            (Some(_), _) => return Err(Error::Exists),
        }
        lock.confirm()?;
        renameat(&source, old.on_host(), &target, new.on_host())?;
        source.removed(old);
        target.added(new, link.inode);
        self.mount().note_folder_changed(&source);
        replaces.inspect(|replaced| self.forget_place(replaced.id));
        self.note_move(link.id, link.inode, &Location { parent: target.id, names: to.names().to_vec() });
        Ok(())
    }

    /// Changes a symbolic link under the lock of its folder.
    fn with_symlink(&self, link: &Symlink, change: impl FnOnce(&Directory, &Name) -> Result<()>) -> Result<()> {
        let (parent, _, name) = self.parent_of(&link.path, false)?.ok_or(Error::NotFound)?;
        let lock = parent.changing()?;
        link.check_at(&parent, name)?;
        lock.confirm()?;
        change(&parent, name)?;
        lock.finish();
        Ok(())
    }
}

fn give(parent: impl AsFd, name: &Name, uid: Option<u32>, gid: Option<u32>) -> Result<()> {
    Ok(chownat(parent, name.on_host(), uid.map(Uid::from_raw), gid.map(Gid::from_raw), AtFlags::SYMLINK_NOFOLLOW)?)
}

impl Symlink {
    /// Fails unless this entry is the link. The answer comes past all caches.
    fn check_at(&self, parent: &Directory, name: &Name) -> Result<()> {
        let facts = parent.entry_now(name)?;
        let is_same = identity::file_type(&facts) == FileType::Symlink && facts.stx_ino == self.inode;
        if is_same { Ok(()) } else { Err(Error::NotFound) }
    }
}

impl Handle {
    /// The entry of this folder with exactly this name. The handle must not have [forgotten](Handle::forget_above) the folders above it.
    pub fn entry(&self, name: &Name) -> Result<Object> {
        let mut folder = self.as_directory()?;
        folder.descriptors = self.with_above()?;
        self.volume.open_in_folder(&folder, self.location().names, name)
    }

    /// The security descriptors of the folders above this one, and its own.
    pub fn with_above(&self) -> Result<Vec<Vec<u8>>> {
        Ok([&self.above[..], &[self.volume.descriptor(&self.file, self.id, self.kind)?]].concat())
    }

    /// The names in this folder, without those that no client may see.
    pub fn entry_names(&self) -> Result<Vec<Name>> {
        self.volume.want_cached(self.id, Kind::Directory);
        let mut names = Vec::new();
        self.as_directory()?.list(|name, _| names.push(name))?;
        Ok(names)
    }
}
