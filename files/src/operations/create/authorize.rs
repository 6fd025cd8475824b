//! Step 3 of a CREATE: computes the user's rights from the ACLs of the file and its folder
//! (MS-FSA 2.1.5.1.1, 2.1.5.1.2.1).
//!
//! The module `resolve` calls these functions, because it needs the ACL of a new file before it
//! makes that file.

use policy::Descriptor;
use storage::{Attributes, Error, Handle, Kind, Named, NewFile, Stat};

use super::Wanted;
use crate::base::terms::ea_format::NEED_EA;
use crate::base::{AccessMask, CreateDisposition, CreateOptions, Result};
use crate::share::security::{Creation, Token};
use crate::share::{Share, extended};

/// The rights that nobody has to a file that is READONLY (MS-FSA 2.1.5.1.2.1).
pub(crate) const NOT_OF_READONLY: AccessMask =
    AccessMask::WRITE_DATA.union(AccessMask::APPEND_DATA).union(AccessMask::DELETE_CHILD);

/// What somebody may do with a file.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rights {
    /// What the open gets.
    pub(super) granted: AccessMask,
    /// What he could get at most.
    pub(super) maximal: AccessMask,
}

/// Checks what is wanted of a file that is there.
pub(super) fn of_existing(share: &Share, token: &Token, wanted: &Wanted, handle: &Handle, stat: &Stat) -> Result<Rights> {
    wanted.check_read_only(handle.file_kind(), stat.attributes, wanted.overwrites())?;
    let is_file_itself = handle.stream_name().is_none();
    if is_file_itself
        && wanted.options.contains(CreateOptions::NO_EA_KNOWLEDGE)
        && extended::of(handle)?.iter().any(|attribute| attribute.flags & NEED_EA != 0)
    {
        return Err(Error::AccessDenied.into());
    }
    let mut needed = AccessMask::empty();
    // An overwrite also replaces the attributes and the extended attributes. POSIX has no separate rights for them.
    let replaces_attributes = wanted.overwrites() && is_file_itself && wanted.posix.is_none() && !share.volume.is_unix();
    needed.set(AccessMask::WRITE_ATTRIBUTES | AccessMask::WRITE_EA, replaces_attributes);
    needed.set(AccessMask::WRITE_DATA, wanted.overwrites());
    needed.set(AccessMask::DELETE, wanted.disposition == CreateDisposition::Supersede);
    within(share, token, wanted, (handle, stat), needed)
}

/// Grants what is wanted of a file as far as it allows that, and what is needed besides.
fn within(share: &Share, token: &Token, wanted: &Wanted, (handle, stat): (&Handle, &Stat), needed: AccessMask) -> Result<Rights> {
    let mut maximal = share.rights(token, Named::File(handle), handle.above())?;
    if privileged(share, token, wanted) {
        maximal = share.config().allows(token);
    }
    // An SMB client reads through the right to execute. smbd opens the file as the user, which the kernel refuses without the right to read.
    let only_executes = handle.file_kind() == Kind::File && !maximal.contains(AccessMask::READ_DATA);
    if only_executes && !wanted.is_of_nfs() && share.has_mode(handle)? {
        maximal.remove(AccessMask::EXECUTE);
    }
    // The folder decides on the deletion of a file with a mode, but a stream is part of the file.
    if handle.stream_name().is_some()
        && !maximal.contains(AccessMask::WRITE_DATA)
        && !share.volume.is_unix()
        && share.has_mode(handle)?
    {
        maximal.remove(AccessMask::DELETE);
    }
    if handle.is_through_symlink() || !share.view.top.is_empty() && handle.stream_name().is_none() && share.is_top(&handle.path()) {
        maximal.remove(AccessMask::DELETE);
    }
    if !maximal.contains(needed | wanted.desired.difference(AccessMask::MAXIMUM_ALLOWED | AccessMask::ACCESS_SYSTEM_SECURITY)) {
        return Err(Error::AccessDenied.into());
    }
    let mut granted = wanted.desired.difference(AccessMask::MAXIMUM_ALLOWED);
    if wanted.desired.contains(AccessMask::MAXIMUM_ALLOWED) {
        let read_only = handle.file_kind() == Kind::File && stat.attributes.contains(Attributes::READONLY);
        granted |= if read_only { maximal.difference(NOT_OF_READONLY) } else { maximal };
    }
    if granted.is_empty() || wanted.options.contains(CreateOptions::DELETE_ON_CLOSE) && !granted.contains(AccessMask::DELETE) {
        return Err(Error::AccessDenied.into());
    }
    if wanted.options.contains(CreateOptions::DELETE_ON_CLOSE) {
        share.check_unlink(token, handle)?;
    }
    Ok(Rights { granted, maximal })
}

/// Who makes a file gets all that he wants of it, whatever the file inherits.
pub(super) fn of_new(share: &Share, token: &Token, wanted: &Wanted, handle: &Handle) -> Result<Rights> {
    let mut granted = wanted.desired.difference(AccessMask::MAXIMUM_ALLOWED);
    if wanted.desired.contains(AccessMask::MAXIMUM_ALLOWED) {
        granted |= share.config().allows(token);
    }
    // An open can be early and durable only if its client would get these rights a second time.
    let is_needed = wanted.tells_maximal || wanted.durable.is_some() && share.config().answers_early();
    let maximal = if is_needed { share.rights(token, Named::File(handle), handle.above())? } else { granted };
    Ok(Rights { granted, maximal })
}

/// The permissions of a file that is about to be made below these folders, if the user may make it there.
pub(super) fn permissions_of_new(share: &Share, wanted: &Wanted, creation: Creation<'_>) -> storage::Result<NewFile> {
    let Creation { token, folders, kind } = creation;
    match kind {
        Kind::File if wanted.path.has_trailing_separator() => return Err(Error::InvalidName),
        Kind::Directory if wanted.attributes.contains(Attributes::TEMPORARY) => return Err(Error::InvalidParameter),
        Kind::File | Kind::Directory => {}
    }
    if !share.may_add(token, folders, kind)? && !privileged(share, token, wanted) {
        return Err(Error::AccessDenied);
    }
    if let Some(exact) = &wanted.permissions {
        return Ok(NewFile::clone(exact));
    }
    let asked = wanted.security.as_deref().and_then(Descriptor::asked);
    match wanted.posix {
        Some(posix) if wanted.has_posix_extensions() => share.new_smb_posix_file(creation, posix.mode, asked.as_ref()),
        Some(posix) => share.new_posix_file(creation, posix.mode),
        None => share.new_file(creation, asked),
    }
}

/// Checks what is wanted of a new stream of a file that is there: it is data of the file, and what is not data (who may do what with it, its times)
/// is the file's own. None if that has gone, and with it the place for the stream.
pub(super) fn of_new_stream(share: &Share, token: &Token, wanted: &Wanted) -> Result<Option<Rights>> {
    match share.volume.open_existing(&wanted.path.base()) {
        Ok(file) if !share.reaches(&file.path()) => Err(Error::AccessDenied.into()),
        Ok(file) => {
            let stat = file.stat()?;
            wanted.check_read_only(file.kind(), stat.attributes, false)?;
            within(share, token, wanted, (&file, &stat), AccessMask::WRITE_DATA).map(Some)
        }
        Err(Error::NotFound) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// True if an administrator gets past the lists, by SeBackupPrivilege and SeRestorePrivilege. With Unix permissions only the share's `admins` get past them.
fn privileged(share: &Share, token: &Token, wanted: &Wanted) -> bool {
    !share.volume.is_unix() && wanted.options.contains(CreateOptions::OPEN_FOR_BACKUP_INTENT) && token.is_administrator()
}
