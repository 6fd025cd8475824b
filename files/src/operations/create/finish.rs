//! Step 5 of a CREATE: does to the file what the granted open asks for, and builds the answer.

mod prepare;

use std::sync::Arc;

use storage::{Handle, Kind};
use tenure_sdk::Opened;

pub(super) use self::prepare::prepare;
use super::grant::{Decision, Granted, early};
use super::resolve::Target;
use super::{Created, Wanted, recognize};
use crate::base::{AccessMask, Cost, CreateAction, CreateDisposition, CreateOptions, Event, Result, ShareAccess};
use crate::operations::{Caller, Open};
use crate::share::Share;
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
