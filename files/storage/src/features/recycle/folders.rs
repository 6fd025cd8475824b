//! The folders in a bin are copies of those that the deleted files were in. They have the
//! permissions of their originals, so that a restored folder works as before.

use std::os::fd::AsFd;

use lease::FileId;

use super::{DOUBTFUL, MARK_XATTR};
use crate::base::attributes::Attributes;
use crate::base::error::{Error, Result};
use crate::base::formats::unix_rights::{UnixChange, UnixRights};
use crate::base::path::SmbPath;
use crate::base::stat::Kind;
use crate::handle::Handle;
use crate::mount::xattr;
use crate::names::create::NewFile;
use crate::names::directory::Directory;
use crate::volume::metadata::records::Extra;

/// A copy has the id of its bin as its mark. Any other folder there may be another user's, whose
/// permissions have to stay.
fn is_copy(folder: impl AsFd, bin: FileId) -> Result<bool> {
    Ok(xattr::get(folder, MARK_XATTR)?.is_some_and(|mark| mark.starts_with(&bin.to_bytes())))
}

impl Handle {
    /// Makes a copy in this bin. `original` has the permissions.
    pub(super) fn copy_folder(&self, parent: &Directory, path: &SmbPath, original: &[u8]) -> Result<()> {
        let new = NewFile::like(&self.volume, Kind::Directory, original);
        self.volume.create_whole_folder(path, (Attributes::default(), &new), &|folder| folder == parent.id)?;
        xattr::set(parent.enter(path.file_name().ok_or(Error::PathNotFound)?)?.0, MARK_XATTR, &self.id.to_bytes())
    }

    /// Gives a copy in this bin the permissions that its original has now. Unless the copy is new,
    /// its mark then tells that its files may have had other permissions above them.
    pub(super) fn update_copy(&self, copy: &Directory, path: &SmbPath, original: &[u8], is_new: bool) -> Result<()> {
        let before = copy.descriptor()?;
        if before == original || !is_copy(copy, self.id)? {
            return Ok(());
        }
        let handle = Some(self.volume.open_file(path, false)?).filter(|handle| handle.id == copy.id).ok_or(Error::PathNotFound)?;
        handle.take_permissions(original)?;
        if !is_new && handle.extra(Extra::SecurityDescriptor)? != before {
            xattr::set(copy, MARK_XATTR, &[&self.id.to_bytes(), DOUBTFUL].concat())?;
        }
        Ok(())
    }

    /// True if this copy in a bin has had other permissions since it was made.
    pub fn has_had_other_permissions(&self) -> Result<bool> {
        Ok(xattr::get(&self.file, MARK_XATTR)?.is_some_and(|mark| mark.len() > self.id.to_bytes().len()))
    }

    fn take_permissions(&self, original: &[u8]) -> Result<()> {
        if !self.volume.is_unix() {
            return self.set_extra(Extra::SecurityDescriptor, original);
        }
        let rights = UnixRights::decode(original);
        // A cancelled ACL is copied as that, because it still counts on a share with `lists_only`.
        let has_valid_acl = !rights.is_cancelled && !rights.descriptor.is_empty();
        self.change_unix_rights(|_| Ok(UnixChange::to(rights)))?;
        if has_valid_acl { Ok(()) } else { self.cancel_descriptor() }
    }

    /// True if this is a folder that a node has made in a bin. `above` has the permissions of the
    /// folders above it.
    pub fn is_copy_in_bin(&self, above: &[Vec<u8>]) -> Result<bool> {
        let levels_up = || above.iter().rev().position(|folder| self.volume.bin_owner(folder).is_some());
        let Some(between) = (self.kind() == Kind::Directory).then(levels_up).flatten() else { return Ok(false) };
        let names = self.location().names;
        is_copy(&self.file, self.volume.directory(&names[..names.len().saturating_sub(between + 1)])?.folder.id)
    }
}
