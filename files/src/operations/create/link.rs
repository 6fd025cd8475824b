//! Opens a symbolic link for a client that wants to delete it, on a share with Unix permissions.
//!
//! The open is one of the link's target, without DELETE. So nothing that the table does for it can delete the target.

use std::sync::Arc;

use storage::Error::AccessDenied;

use super::{Created, Wanted};
use crate::base::{AccessMask, Cost, CreateDisposition, CreateOptions, Result};
use crate::operations::Caller;
use crate::share::Share;

pub(super) fn may_be_meant(share: &Share, wanted: &Wanted) -> bool {
    let only_opens = wanted.disposition == CreateDisposition::Open && wanted.path.stream().is_none();
    wanted.desired.contains(AccessMask::DELETE)
        && only_opens
        && !wanted.has_posix_extensions()
        && share.volume.is_unix()
        && share.config().follow_symlinks
}

pub(super) async fn open(caller: &mut Caller<'_>, share: &Arc<Share>, mut wanted: Wanted) -> Result<Created> {
    let actor = share.actor(&caller.token)?.filter(|_| !share.is_read_only_for(&caller.token)).ok_or(AccessDenied)?;
    let (of_share, path) = (Arc::clone(share), wanted.path.clone());
    let check = move || {
        of_share.check_new_name(&path)?;
        of_share
            .volume
            .remove_entry(&path, true, false, |above, owner| actor.deletes_in(above, owner) && actor.may_unlink(above, owner))
    };
    caller.run(share, Cost::Long, check).await?;
    let (path, deletes) = (wanted.path.clone(), wanted.options.contains(CreateOptions::DELETE_ON_CLOSE));
    wanted.desired = wanted.desired.difference(AccessMask::DELETE) | AccessMask::READ_ATTRIBUTES;
    wanted.options.remove(CreateOptions::DELETE_ON_CLOSE);
    let created = share.open_file(caller, wanted, None).await?;
    created.open.link.lock().replace((path, deletes));
    Ok(created)
}
