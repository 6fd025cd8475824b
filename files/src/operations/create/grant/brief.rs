//! Opens that exist only to rename or delete a file, and that the same frame closes again. Linux sends each rename and unlink so.
//!
//! The table need not hear of such an open. An intent holds the file, and if nobody has the file open then, the open would have been granted too.
//! So the client waits for one log entry. In all other cases the request takes the usual way.

use std::sync::Arc;

use storage::Kind;

use super::look;
use crate::base::{AccessMask, CreateOptions, Result, ShareAccess};
use crate::operations::Caller;
use crate::operations::caller::Purpose;
use crate::operations::create::resolve::Target;
use crate::operations::create::{Created, Wanted};
use crate::operations::names::{By, Entry, is_for_open};
use crate::share::Share;

/// Opens the file without the table, and deletes it if that is the open's purpose. None if the table has to be asked.
pub(crate) async fn open(caller: &mut Caller<'_>, share: &Arc<Share>, wanted: &Wanted, target: &Target) -> Result<Option<Created>> {
    let (Some(purpose), Some(stat)) = (caller.request.purpose, target.stat) else { return Ok(None) };
    let deletes = wanted.options.contains(CreateOptions::DELETE_ON_CLOSE);
    let is_brief = deletes == (purpose == Purpose::Close)
        && target.rights.granted.contains(AccessMask::DELETE)
        && look::takes_nothing(wanted, target.rights.granted.difference(AccessMask::DELETE))
        && wanted.share_access == ShareAccess::READ | ShareAccess::WRITE | ShareAccess::DELETE;
    let file = target.handle.key();
    let is_plain_file = stat.kind == Kind::File && stat.links == 1 && file.stream.is_none() && !target.handle.is_through_symlink();
    if !is_brief || !is_plain_file {
        return Ok(None);
    }
    if !caller.service.seem_closed(vec![file]).await {
        return Ok(None);
    }
    let mut open = look::unrecorded(caller, share, wanted, target);
    if deletes {
        let entry = Entry::File(Arc::clone(&target.handle));
        let link = entry.named().link();
        match share.remove_entry(caller, By::Unopened, entry, link).await {
            Err(error) if is_for_open(&error) => return Ok(None),
            removed => removed?,
        }
        open.options.remove(CreateOptions::DELETE_ON_CLOSE);
        open.has_removed = true;
    }
    Ok(Some(look::created(caller, open, target, stat)))
}
