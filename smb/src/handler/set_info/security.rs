//! A security descriptor is set (MS-SMB2 3.3.5.21.3, MS-FSA 2.1.5.17).

use std::sync::Arc;

use lease::Operation;
use smb_files::{self as files, Extra};

use crate::connection::Context;
use crate::handler::operate;
use crate::notify::Event;
use crate::ntstatus::of_file;
use crate::open::Open;
use crate::security::{Descriptor, Token};
use crate::share::shortly;
use crate::wire::NtStatus;
use crate::wire::change_notify::CompletionFilter;
use crate::wire::create::AccessMask;
use crate::wire::query_info::SecurityInformation;

/// Takes a descriptor from who may set one. It holds for what is opened from then on.
pub(super) async fn set(context: &mut Context, open: &Arc<Open>, parts: SecurityInformation, data: &[u8]) -> Result<(), NtStatus> {
    let owner = SecurityInformation::OWNER | SecurityInformation::GROUP | SecurityInformation::LABEL;
    let denied = parts.intersects(owner) && !open.access.contains(AccessMask::WRITE_OWNER)
        || parts.contains(SecurityInformation::DACL) && !open.access.contains(AccessMask::WRITE_DAC)
        || parts.contains(SecurityInformation::SACL) && !open.access.contains(AccessMask::ACCESS_SYSTEM_SECURITY);
    if denied {
        return Err(NtStatus::ACCESS_DENIED);
    }
    let set = Descriptor::asked(data).ok_or(NtStatus::INVALID_SECURITY_DESCR)?;
    let token = context.session()?.token();
    let stays = if parts.contains(SecurityInformation::OWNER) { owner_that_stays(open, &token, &set).await? } else { None };
    let changed = operate::change(context, open, &Operation::SetSecurity, move |handle| {
        handle.change_extra(Extra::SecurityDescriptor, |kept| {
            let mut kept = Descriptor::kept(&kept);
            if stays.is_some_and(|owner| !kept.is_owned_by(&owner)) {
                // Another user has become the owner meanwhile.
                return Err(files::Error::AccessDenied);
            }
            kept.set(parts, set).ok_or(files::Error::DescriptorTooLarge)?;
            Ok(kept.to_keep())
        })
    });
    changed.await?;
    open.share.changes.tell(&[Event::modified(&open.handle, CompletionFilter::SECURITY)]);
    Ok(())
}

/// Looks at the owner who is set. Tools that change a list send the owner of the file back with it: one to whom the client could not give the file
/// may only stay, and is returned.
async fn owner_that_stays(open: &Open, token: &Token, set: &Descriptor) -> Result<Option<Vec<u8>>, NtStatus> {
    let owner = set.owner().ok_or(NtStatus::INVALID_OWNER)?;
    if token.may_assign(owner) {
        return Ok(None);
    }
    let handle = Arc::clone(&open.handle);
    let kept = shortly(&open.share.volume, move || handle.extra(Extra::SecurityDescriptor)).await.map_err(of_file)?;
    if Descriptor::kept(&kept).is_owned_by(owner) { Ok(Some(owner.to_vec())) } else { Err(NtStatus::INVALID_OWNER) }
}
