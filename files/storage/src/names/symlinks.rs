//! Symbolic links that the host has made, on a share that follows them.
//!
//! The kernel says where a link leads. The node then goes there from the top of the share, name by name and without following links. So a link cannot
//! lead out of the share or into `.tenure`, and the access lists of the real place apply.

use std::ffi::CString;
use std::fs::Metadata;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use lease::FileId;

use super::walk::NameInFolder;
use crate::base::error::{Error, Result, if_found};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::path::SmbPath;
use crate::base::sys::{AtFlags, FileType, Mode, OFlags, Statx, openat, unlinkat};
use crate::handle::Handle;
use crate::mount::folder::path_of;
use crate::volume::Volume;

impl Volume {
    /// Opens the target of a symbolic link. None if the entry is no link, or the share follows none.
    ///
    /// # Errors
    /// [`Error::AccessDenied`] if the link leads to nothing that clients may reach.
    pub(crate) fn follow(&self, parent: impl AsFd, name: &Name, facts: &Statx) -> Result<Option<Handle>> {
        if !self.follows_symlinks() || identity::file_type(facts) != FileType::Symlink {
            return Ok(None);
        }
        let names = match openat(parent, name.on_host(), OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).map_err(Error::from) {
            Ok(target) => self.names_on_host(target).ok_or(Error::AccessDenied)?,
            Err(error @ (Error::Io(_) | Error::Exhausted)) => return Err(error),
            Err(_) => return Err(Error::AccessDenied),
        };
        match self.open_file(&SmbPath::of_names(names, None), false) {
            Ok(handle) => Ok(Some(Handle { through_symlink: true, ..handle })),
            Err(Error::NotFound | Error::PathNotFound) => Err(Error::AccessDenied),
            Err(error) => Err(error),
        }
    }

    /// Deletes a symbolic link, or a file that no client can have open. `allows` gets the descriptors of the folders above and the entry's owner.
    ///
    /// Returns the folder's id. Without `really` it only checks.
    pub fn remove_entry(
        &self,
        path: &SmbPath,
        link: bool,
        really: bool,
        allows: impl FnOnce(&[Vec<u8>], u32) -> bool,
    ) -> Result<FileId> {
        let NameInFolder { parent, name, .. } = self.parent_of(path, true)?.ok_or(Error::AccessDenied)?;
        let lock = really.then(|| parent.changing()).transpose()?;
        let (name, facts) = parent.find(name)?.ok_or(Error::NotFound)?;
        let kind = if link { FileType::Symlink } else { FileType::RegularFile };
        if identity::file_type(&facts) != kind || !allows(&parent.descriptors, facts.stx_uid) {
            return Err(Error::AccessDenied);
        }
        if let Some(lock) = lock {
            lock.confirm()?;
            unlinkat(&parent, name.on_host(), AtFlags::empty())?;
            parent.removed(&name);
            self.mount().note_folder_changed(&parent);
            lock.finish();
        }
        Ok(parent.id)
    }

    /// The absolute path of the root on this host, without symbolic links.
    pub fn real_path(&self) -> Result<PathBuf> {
        Ok(path_of(self.root_fd()).read_link()?)
    }

    /// The names from the root to an open file, as the kernel has them now. None if the file is
    /// outside the share, or has lost the name by which it was opened.
    pub(crate) fn names_on_host(&self, file: impl AsFd) -> Option<Vec<Name>> {
        let root = path_of(self.root_fd()).read_link().ok()?;
        let path = path_of(&file).read_link().ok()?;
        // The kernel adds this ending to a deleted name, but a real name may have it too.
        let inode_of = |facts: Metadata| (facts.dev(), facts.ino());
        if path.as_os_str().as_bytes().ends_with(b" (deleted)")
            && inode_of(path.symlink_metadata().ok()?) != inode_of(path_of(&file).metadata().ok()?)
        {
            return None;
        }
        path.strip_prefix(&root).ok()?.iter().map(|name| Name::of_host(&CString::new(name.as_bytes()).ok()?, Name::file)).collect()
    }
}

impl Handle {
    /// True if this folder's entry of exactly this name is a symbolic link.
    pub fn has_symlink(&self, name: &Name) -> Result<bool> {
        let facts = if_found(identity::facts_at(&self.file, name))?;
        Ok(facts.is_some_and(|facts| identity::file_type(&facts) == FileType::Symlink))
    }

    /// True if the client has named a symbolic link to the file. A client that deletes or renames a link does not mean its target.
    pub fn is_through_symlink(&self) -> bool {
        self.through_symlink && self.stream.is_none()
    }
}
