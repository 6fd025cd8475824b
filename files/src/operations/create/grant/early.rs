//! The steps of an open that early answers need (docs/caching.md).

use std::sync::Arc;

use lease::{FileId, OpenId};
use storage::Attributes;

use super::ask;
use crate::base::{Cost, CreateOptions, Error, Result, ShareAccess};
use crate::operations::caller::Purpose;
use crate::operations::create::follow::THROUGH_LINK;
use crate::operations::create::resolve::Target;
use crate::operations::create::{Created, Wanted};
use crate::operations::custody::OpenedEarly;
use crate::operations::{Caller, Progress};
use crate::share::Share;

/// Grants an open without the log. None if the log has to decide.
pub(crate) async fn open(caller: &mut Caller<'_>, share: &Share, wanted: &Wanted, target: &Target) -> Option<OpenedEarly> {
    // The maker of a file gets rights that a later check may refuse, so it could not reclaim them.
    let could_reclaim_rights =
        target.rights.maximal.contains(target.rights.granted) && !wanted.attributes.contains(Attributes::READONLY);
    let could_reclaim_sharing = wanted.share_access == ShareAccess::all() || !caller.request.needs.reconnects_without_share_mode;
    // A reclaim finds the file by the client's path. A link on that path could lead to another file
    // by then, so an open through a link cannot be reclaimed.
    let could_reclaim = could_reclaim_rights && could_reclaim_sharing && !wanted.options.intersects(THROUGH_LINK);
    let answers_early = share.config().answers_early();
    // A repeat of the request has to find its change in the log.
    let may_be_repeated = !target.made && (caller.request.key.is_some() || wanted.overwrites() && wanted.durable.is_some());
    // Another name of a linked file may lie in a folder that this node does not have.
    if !answers_early || may_be_repeated || target.linked || wanted.is_of_nfs() || wanted.durable.is_some() && !could_reclaim {
        return None;
    }
    caller.waiter.note(Progress::Asking);
    ask::want_promises(&caller.service, wanted, target);
    let early = caller.service.open_early(share, ask::request(caller, share, wanted, target)).await?;
    caller.waiter.note(Progress::Granted(early.opened.open, early.opened.index));
    Some(early)
}

/// Checks that a file still lies in the `folder` that its open has named, since custody protects a
/// file by its folder. The file of an `early` open must have no second name either. Returns true if
/// the file may no longer have the requested name.
pub(crate) async fn check_folder(
    caller: &mut Caller<'_>,
    share: &Share,
    target: &Target,
    folder: FileId,
    early: Option<OpenId>,
) -> Result<bool> {
    let (asked, handle) = (target.handle.path(), Arc::clone(&target.handle));
    let stays = caller.run(share, Cost::Short, move || Ok(handle.stays_in(Some(folder), early.is_some()))).await == Ok(true);
    if !stays {
        leave_to_table(caller, share, early).await?;
    }
    Ok(!stays || target.linked || target.handle.path() != asked)
}

/// Has the table record an early open before its answer, if the open cannot stay unrecorded.
pub(crate) async fn record_if_needed(caller: &mut Caller<'_>, share: &Share, Created { open, stat, .. }: &Created) -> Result<()> {
    if stat.kind == storage::Kind::File && stat.links > 1 {
        // The lookup has used a cached number of links.
        Box::pin(leave_to_table(caller, share, Some(open.id))).await
    } else if open.options.contains(CreateOptions::DELETE_ON_CLOSE) && caller.request.purpose != Some(Purpose::Close) {
        // The table has to know of the deletion, so that another node deletes the file if this one
        // is lost before the close.
        open.record(caller).await.map(drop).inspect_err(|_| caller.waiter.disconnect())
    } else {
        Ok(())
    }
}

/// Waits until the table has all early opens of the share, and has accepted this `early` one.
async fn leave_to_table(caller: &mut Caller<'_>, share: &Share, early: Option<OpenId>) -> Result<()> {
    let recalled = caller.service.recall_folders(share.config().volume).await;
    let confirmed = if let Some(open) = early { caller.service.confirm(caller.session, open).await } else { Ok(()) };
    // Nobody could close the open if its client does not get it.
    recalled.map_err(Error::from).and(confirmed).inspect_err(|_| caller.waiter.disconnect())
}
