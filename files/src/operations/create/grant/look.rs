//! The opens that the lease table need not hear of: those that only look at attributes or set them,
//! and those that only rename or delete a file.

use std::sync::Arc;

use lease::{Access, Operation, OplockLevel};
use storage::{Kind, Stat};

use crate::base::{AccessMask, CreateAction, CreateOptions, Event, Result, ShareAccess};
use crate::operations::caller::Purpose;
use crate::operations::create::resolve::Target;
use crate::operations::create::{Created, Wanted};
use crate::operations::names::{By, Entry, is_for_open};
use crate::operations::{Caller, Open};
use crate::share::Share;

/// Whether a request that gets these rights asks for no more than that.
pub(crate) fn only_looks(wanted: &Wanted, access: AccessMask) -> bool {
    !wanted.options.contains(CreateOptions::DELETE_ON_CLOSE) && takes_nothing(wanted, access)
}

/// True if an open with these rights caches nothing, changes no data, and takes no part in share modes.
pub(crate) fn takes_nothing(wanted: &Wanted, access: AccessMask) -> bool {
    // A request never breaks the lease whose key it names, and only an open in the table has a key.
    let plain = wanted.lease.is_none() && wanted.oplock == OplockLevel::None && wanted.durable.is_none() && wanted.app.is_none();
    let changes = wanted.overwrites() || wanted.replay;
    plain && !changes && wanted.allocation.is_none() && Access(access.bits()).is_stat_beside_oplocks()
}

/// Opens the file without the table, if that is enough. A new one is told to its folder. None if the table has to be asked.
pub(crate) async fn open(caller: &mut Caller<'_>, share: &Arc<Share>, wanted: &Wanted, target: &Target) -> Result<Option<Created>> {
    if !only_looks(wanted, target.rights.granted) || target.made && !wanted.extended.is_empty() {
        return Ok(None);
    }
    // If the file is being deleted, the table says how.
    if caller.service.deletes(&target.handle.key()).await != Some(false) {
        return Ok(None);
    }
    let mut open = unrecorded(caller, share, wanted, target);
    open.is_posix = wanted.is_of_nfs();
    let stat = match target.stat {
        Some(stat) => stat,
        None => open.stat(caller).await?,
    };
    if stat.links == 0 {
        return Ok(None);
    }
    if target.made {
        // Who caches the folder does not know of it.
        open.report_foreign(caller, &Operation::SetAttributes).await?;
        share.changes.tell(&[Event::added(&target.handle)]);
    }
    Ok(Some(created(caller, open, target, stat)))
}

/// Builds an open that needs no grant, so that the lease table is not asked.
pub(crate) fn unrecorded(caller: &Caller<'_>, share: &Arc<Share>, wanted: &Wanted, target: &Target) -> Open {
    let mut open = Open::new(caller.service.next_look(), share, Arc::clone(&target.handle), target.rights.granted, wanted.options);
    open.linked = target.linked;
    open.needing_no_grant().with_reader(target.reader.clone())
}

/// Builds the answer for an open without a grant. The service records the open if it lasts.
pub(crate) fn created(caller: &Caller<'_>, open: Open, target: &Target, stat: Stat) -> Created {
    let open = Arc::new(open);
    // An open for a rename or a deletion ends with its frame. If recorded during a slow rename, the
    // open could stay in the table after its close and block the client's next open.
    if !open.access.contains(AccessMask::DELETE)
        && let Some(ungranted) = open.ungranted()
    {
        caller.service.add_look(caller.session, open.id, ungranted);
    }
    let action = if target.made { CreateAction::Created } else { CreateAction::Opened };
    Created { open, action, lease: None, oplock: OplockLevel::None, durable: None, stat, maximal: target.rights.maximal }
}

/// Opens a file that the same frame renames or deletes and closes again, as Linux does for each
/// rename and unlink. It deletes the file if that is the purpose. None if the table has to be
/// asked.
///
/// An intent holds the file, and if nobody has the file open then, the open would have been granted
/// too. So the client waits for only one log entry.
pub(crate) async fn brief(
    caller: &mut Caller<'_>,
    share: &Arc<Share>,
    wanted: &Wanted,
    target: &Target,
) -> Result<Option<Created>> {
    let (Some(purpose), Some(stat)) = (caller.request.purpose, target.stat) else { return Ok(None) };
    let deletes = wanted.options.contains(CreateOptions::DELETE_ON_CLOSE);
    let is_brief = deletes == (purpose == Purpose::Close)
        && target.rights.granted.contains(AccessMask::DELETE)
        && takes_nothing(wanted, target.rights.granted.difference(AccessMask::DELETE))
        && wanted.share_access == ShareAccess::READ | ShareAccess::WRITE | ShareAccess::DELETE;
    let file = target.handle.key();
    let is_plain_file = stat.kind == Kind::File && stat.links == 1 && file.stream.is_none() && !target.handle.is_through_symlink();
    if !is_brief || !is_plain_file {
        return Ok(None);
    }
    if !caller.service.seem_closed(vec![file]).await {
        return Ok(None);
    }
    let mut open = unrecorded(caller, share, wanted, target);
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
    Ok(Some(created(caller, open, target, stat)))
}
