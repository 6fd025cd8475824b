//! Opens a file for a client that only looks at attributes, or sets them. The lease table has nothing to say about that.

use std::sync::Arc;

use lease::{Access, Operation, OplockLevel};
use storage::Stat;

use crate::base::{AccessMask, CreateAction, CreateOptions, Event, Result};
use crate::operations::create::resolve::Target;
use crate::operations::create::{Created, Wanted};
use crate::operations::{Caller, Open};
use crate::share::Share;

/// Whether a request that gets these rights asks for no more than that.
fn only_looks(wanted: &Wanted, access: AccessMask) -> bool {
    !wanted.options.contains(CreateOptions::DELETE_ON_CLOSE) && takes_nothing(wanted, access)
}

/// True if an open with these rights caches nothing, changes no data, and takes no part in share modes.
pub(crate) fn takes_nothing(wanted: &Wanted, access: AccessMask) -> bool {
    // A request never breaks the lease whose key it names, and only an open in the table has a key.
    let plain = wanted.lease.is_none() && wanted.oplock == OplockLevel::None && wanted.durable.is_none() && wanted.app.is_none();
    let changes = wanted.overwrites() || wanted.replay;
    plain && !changes && wanted.allocation.is_none() && Access(access.bits()).is_stat_beside_oplocks()
}

/// The same before the rights are known.
pub(crate) fn may_only_look(wanted: &Wanted) -> bool {
    only_looks(wanted, wanted.desired)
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

/// An open that the table does not know.
pub(crate) fn unrecorded(caller: &Caller<'_>, share: &Arc<Share>, wanted: &Wanted, target: &Target) -> Open {
    let mut open = Open::new(caller.service.next_look(), share, Arc::clone(&target.handle), target.rights.granted, wanted.options);
    open.linked = target.linked;
    open.without_grant().with_reader(target.reader.clone())
}

/// Gives such an open to its client. The service records it if it lasts.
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
