//! Step 5 of a CREATE: does to the file what the granted open asks for, and builds the answer.

use std::sync::Arc;
use std::time::Instant;

use lease::{Operation, OplockLevel};
use storage::{Attributes, Extra, FirstLook, Handle, Kind, Stat};
use tenure_sdk::Opened;

use super::grant::{Decision, Granted, early};
use super::resolve::Target;
use super::wanted::MAY_BE_ABANDONED;
use super::{Created, Wanted, recognize};
use crate::base::{AccessMask, Cost, CreateAction, CreateDisposition, CreateOptions, Event, Result, ShareAccess};
use crate::operations::open::ChangePlan;
use crate::operations::{Caller, Open};
use crate::share::{Share, extended};
use crate::table::Unrecorded;

/// None if the file is gone or has lost its name. The request then starts again from step 2.
pub(super) async fn finish(
    caller: &mut Caller<'_>,
    share: &Arc<Share>,
    wanted: &Arc<Wanted>,
    target: Target,
    decision: Result<Decision>,
) -> Result<Option<Created>> {
    let granted = match decision {
        Ok(Decision::Granted(granted)) => granted,
        Ok(Decision::Unrecorded(created)) => return Ok(Some(created)),
        Err(error) => {
            target.give_up(caller, share, wanted, error).await;
            return Err(error);
        }
    };
    if granted.opened.before.is_some() {
        // The first try of this replay has reached the table meanwhile.
        target.take_back(caller, share).await;
        return Box::pin(recognize::answer_replay(caller, share, wanted, (granted.opened, granted.asked_at))).await;
    }
    let Granted { opened, asked_at, is_early, seal, doubted_path } = granted;
    let Target { made, rights, .. } = target;
    let mut open = Open::new(opened.open, share, Arc::clone(&target.handle), rights.granted, wanted.options)
        .with_reader(target.reader.clone());
    open.lease = opened.lease.map(|lease| lease.key);
    open.linked = target.linked;
    open.create_guid = wanted.create_guid();
    open.is_posix = wanted.is_of_nfs();
    open.seal = seal;
    if is_early {
        open.unrecorded = Some(Unrecorded::Early);
    }
    let lets_enter = wanted.share_access.contains(ShareAccess::WRITE) && !rights.granted.contains(AccessMask::DELETE);
    open.guards_folder = open.kind() == Kind::Directory && !lets_enter;
    if opened.durable.is_some() {
        open.keep();
    }
    let prepared = async {
        if let Some(path) = doubted_path
            && !open.run(caller, Cost::Short, move |handle| handle.is_at(&path)).await?
        {
            return Ok(None);
        }
        // Another share may have a link to the file, and may have taken it over before the grant.
        if open.linked && !open.run(caller, Cost::Long, Handle::still_has_its_id).await? {
            return Ok(None);
        }
        if wanted.overwrites() && !made {
            Box::pin(recognize::refuse_second_overwrite(caller, wanted, &open)).await?;
        }
        prepare(caller, wanted, &open, (made, target.first_look.clone()), (&opened, asked_at)).await
    };
    let stat = match prepared.await {
        Ok(Some(stat)) => stat,
        Ok(None) => return Box::pin(withdraw(caller, open)).await.map(|()| None),
        Err(error) => {
            Box::pin(withdraw(caller, open)).await.ok();
            target.give_up(caller, share, wanted, error).await;
            return Err(error);
        }
    };
    if open.is_kept() {
        open.track_writes(caller, false);
    }
    let open = Arc::new(open);
    if made {
        share.changes.tell(&[Event::added(&open.handle)]);
    } else if wanted.overwrites() {
        share.changes.tell(&[Event::overwritten(&open.handle)]);
    }
    let action = match (made, wanted.disposition) {
        (true, _) => CreateAction::Created,
        (false, CreateDisposition::Supersede) => CreateAction::Superseded,
        (false, CreateDisposition::Overwrite | CreateDisposition::OverwriteIf) => CreateAction::Overwritten,
        (false, CreateDisposition::Open | CreateDisposition::OpenIf | CreateDisposition::Create) => CreateAction::Opened,
    };
    let Opened { lease, oplock, durable, .. } = opened;
    let created = Created { open, action, lease, oplock, durable, stat, maximal: rights.maximal };
    if is_early {
        early::record_if_needed(caller, share, &created).await?;
    }
    Ok(Some(created))
}

/// Closes an open that its client will not get. That must not delete the file, which may have
/// another name by now.
pub(super) async fn withdraw(caller: &mut Caller<'_>, mut open: Open) -> Result<()> {
    if open.options.contains(CreateOptions::DELETE_ON_CLOSE) {
        if !open.linked {
            caller.service.keep_at_close(caller.session, open.id).await?;
        }
        open.options.remove(CreateOptions::DELETE_ON_CLOSE);
    }
    Arc::new(open).release(caller).await
}

/// Brings the file into the state that is asked for. None if it is gone.
///
/// `made` is true for a new file. `look` has the metadata that the lookup has read, if any.
pub(super) async fn prepare(
    caller: &mut Caller<'_>,
    wanted: &Arc<Wanted>,
    open: &Open,
    (made, look): (bool, Option<Box<FirstLook>>),
    (opened, begun): (&Opened, Instant),
) -> Result<Option<Stat>> {
    let asked = Arc::clone(wanted);
    let prepare = move |handle: &Handle| prepare_file(handle, &asked, made, look.as_deref());
    if made || !wanted.overwrites() {
        let stat = open.run(caller, Cost::short_if(wanted.allocation.is_none()), prepare).await?;
        if made && wanted.asks_for_space_or_attributes() {
            open.recall_promises(caller).await?;
        }
        return Ok(stat);
    }
    let resize = Operation::Resize { allocation: Some(wanted.allocation.unwrap_or_default()) };
    let emptied = ChangePlan::new(&resize, Cost::Long);
    // Who caches writes is asked before anybody else is let in. His request can still be replayed: nothing was done through his open. An oplock of level
    // II would be broken by the second question, before its client has heard of it (smb2.oplock.batch13): whoever was let in since the grant, some
    // milliseconds ago, may go on caching the old data.
    let alone = opened.lease.is_some_and(|lease| lease.state.writes()) || opened.oplock != OplockLevel::None;
    if !alone {
        let stat = open.make(caller, emptied, begun, prepare).await;
        open.forget_use();
        return stat;
    }
    let stat = open.make_alone(caller, emptied, begun, prepare).await;
    open.recall_promises(caller).await.and(stat)
}

impl Wanted {
    /// True if the request has an allocation size or extended attributes. The node applies them to
    /// a new file only after the lease table has granted the open.
    pub(crate) fn asks_for_space_or_attributes(&self) -> bool {
        self.allocation.is_some() || !self.extended.is_empty()
    }
}

fn prepare_file(handle: &Handle, wanted: &Wanted, made: bool, look: Option<&FirstLook>) -> storage::Result<Option<Stat>> {
    let overwrite = !made && wanted.overwrites();
    // A client that abandons handles has a new CreateGuid for each try, so its file keeps the mark.
    let persistent = wanted.persistent().is_some() && !wanted.options.contains(MAY_BE_ABANDONED);
    if (made || overwrite) && handle.stream_name().is_some() {
        // The answer shows the attributes of the stream's file (MS-FSA 2.1.5.1.2).
        handle.set_archive().or_else(|error| if error == storage::Error::NotFound { Ok(()) } else { Err(error) })?;
    }
    let uses_data = wanted.desired.intersects(AccessMask::READ_DATA | AccessMask::WRITE_DATA);
    let stat = match handle.stat_after_grant(look, uses_data) {
        Ok(Stat { links: 0, .. }) | Err(storage::Error::NotFound) => return Ok(None),
        stat => stat?,
    };
    if !overwrite && (!made || !persistent && !wanted.asks_for_space_or_attributes()) {
        return Ok(Some(stat));
    }
    if made && persistent {
        // It is granted: a repeat is answered by the table.
        handle.set_extra(Extra::Maker, &[])?;
    }
    if overwrite {
        // A refused request must leave the old contents.
        wanted.allocation.map_or(Ok(()), |bytes| handle.check_allocation(bytes))?;
        handle.set_len(0)?;
    }
    // What was kept with the data that went goes with it (MS-FSA 2.1.5.1.2), unless that was one stream of several.
    if overwrite && handle.stream_name().is_none() && !wanted.has_posix_extensions() {
        let asked = Attributes::new(wanted.attributes.bits() & !Attributes::NOT_CONTENT_INDEXED.bits());
        handle.set_attributes(asked | Attributes::ARCHIVE)?;
        handle.remove_streams()?;
        if handle.stat()?.ea_bytes > 0 {
            handle.set_extra(Extra::ExtendedAttributes, &[])?;
        }
    }
    if !wanted.extended.is_empty() {
        extended::set(handle, wanted.extended.clone())?;
    }
    // What a directory takes is the host's to say, whatever is asked for (MS-FSA 2.1.5.1.1).
    // A replay may find data of other clients in its new file, which the allocation could cut off.
    if let Some(bytes) = wanted.allocation.filter(|_| handle.kind() == Kind::File && (overwrite || stat.size == 0)) {
        handle.allocate(bytes)?;
    }
    Ok(Some(handle.stat()?))
}
