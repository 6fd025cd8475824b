//! The rights to an open file on a share with Windows permissions. Each function reads descriptors
//! from the storage, and so blocks.

use identity::Token;
use identity::sid::{CREATOR_GROUP, CREATOR_OWNER};
use policy::file::{by_own_acl, said};
use policy::{Descriptor, ShareConfig};
use storage::{Extra, Handle};

use crate::base::{AccessMask, Kind};

/// The rights that a file which was just opened gives by itself.
pub(super) fn own(share: &ShareConfig, token: &Token, handle: &Handle) -> storage::Result<AccessMask> {
    let own = Descriptor::kept(&handle.extra(Extra::SecurityDescriptor)?).completed(share, handle.above(), handle.file_kind());
    Ok(by_own_acl(share, token, &own, handle.above()))
}

/// True if a user may move a file to another folder. In Unix that changes a folder's entry `..`.
pub(super) fn may_move(share: &ShareConfig, token: &Token, handle: &Handle) -> storage::Result<bool> {
    if handle.file_kind() != Kind::Directory {
        return Ok(true);
    }
    let own = keeps(share, handle)?;
    Ok(!own.has_unix_rules() || own.grants(token).contains(AccessMask::WRITE_DATA))
}

/// True if a user may give a file one more name. Like Linux and Windows, it takes the rights to read and to write.
///
/// A file without an ACL of its own no longer follows the ACL of its folder once it has a name in another. So that link also takes the right to
/// change the ACL. A user who does not own the file has to have opened it for a change, as Windows' own clients do.
///
/// An open for reading and deleting may link too, because it could move the file to the new name and keep it there.
pub(super) fn may_link(
    share: &ShareConfig,
    token: &Token,
    handle: &Handle,
    opened: AccessMask,
    leaves_folder: bool,
) -> storage::Result<bool> {
    if opened.contains(AccessMask::READ_DATA | AccessMask::DELETE) {
        return Ok(true);
    }
    let own = Descriptor::kept(&handle.extra(Extra::SecurityDescriptor)?);
    let escapes = leaves_folder && !own.has_list();
    let above = handle.above_now()?;
    let own = own.completed(share, &above, handle.file_kind());
    let allowed = by_own_acl(share, token, &own, &above);
    let owns = token.is(&own.owner);
    let changes = opened.intersects(AccessMask::WRITE_DATA | AccessMask::WRITE_ATTRIBUTES | AccessMask::WRITE_DAC);
    let may_escape = allowed.contains(AccessMask::WRITE_DAC) && (owns || changes);
    Ok((owns || allowed.contains(AccessMask::READ_DATA | AccessMask::WRITE_DATA)) && (!escapes || may_escape))
}

/// The whole descriptor that holds for an open file.
pub(crate) fn keeps(share: &ShareConfig, handle: &Handle) -> storage::Result<Descriptor> {
    let own = Descriptor::kept(&handle.extra(Extra::SecurityDescriptor)?);
    // The folders may have been told something else since it was opened, and it may lie in others.
    let above = if own.has_list() { Vec::new() } else { handle.above_now()? };
    Ok(own.completed(share, &above, handle.file_kind()).without_dormant_entries())
}

/// Has a file without a list of its own keep what its folders hand down to it, before it gets a name in another folder: as on Windows, who may do
/// what with it does not depend on where it is put.
pub(crate) fn take_along(handle: &Handle) -> storage::Result<()> {
    if handle.volume().is_unix() || Descriptor::kept(&handle.extra(Extra::SecurityDescriptor)?).has_list() {
        return Ok(());
    }
    let Some(folder) = said(&handle.above_now()?) else { return Ok(()) };
    let kind = handle.file_kind();
    if folder.handed_down(kind, &CREATOR_OWNER, &CREATOR_GROUP).is_none() {
        return Ok(());
    }
    handle.change_extra(Extra::SecurityDescriptor, |kept| {
        let own = Descriptor::kept(&kept);
        match folder.handed_down(kind, own.owner_or_default(), own.group_or_default()) {
            Some(inherited) if !own.has_list() => Ok(own.inheriting(inherited, kind).to_keep()),
            Some(_) | None => Ok(own.to_keep()),
        }
    })
}
