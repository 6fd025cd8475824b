//! Symbolic links that the host has made, on a share that follows them.
//!
//! The kernel says where a link leads. The node then goes there from the top of the share, name by name and without following links. So a link cannot
//! lead out of the share or into `.tenure`, and the access lists of the real place apply.

use std::ffi::CString;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;

use rustix::fs::{FileType, Mode, OFlags, Statx, openat};

use super::entries::path_of;
use super::error::{Error, Result};
use super::handle::Handle;
use super::identity;
use super::name::Name;
use super::path::SmbPath;
use super::volume::Volume;

impl Volume {
    /// Opens the target of a symbolic link. None if the entry is no link, or the share follows none.
    ///
    /// # Errors
    /// [`Error::AccessDenied`] if the link leads to nothing that clients may reach.
    pub(super) fn follow(&self, parent: impl AsFd, name: &Name, facts: &Statx) -> Result<Option<Handle>> {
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

    /// The names from the root to an open file, as the kernel has them now. None if the file is outside the share.
    pub(super) fn names_on_host(&self, file: impl AsFd) -> Option<Vec<Name>> {
        let (root, file) = (path_of(self.root_fd()).read_link().ok()?, path_of(&file).read_link().ok()?);
        file.strip_prefix(&root).ok()?.iter().map(|name| Name::of_host(&CString::new(name.as_bytes()).ok()?, Name::file)).collect()
    }
}

impl Handle {
    /// True if the client has named a symbolic link to the file. A client that deletes or renames a link does not mean its target.
    pub fn is_through_symlink(&self) -> bool {
        self.through_symlink && self.stream.is_none()
    }
}
