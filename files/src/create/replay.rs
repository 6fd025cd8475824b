//! Answers the replay of a CREATE that the table has granted already (docs/names.md).
//!
//! The table grants an open before its node checks the file's name and empties the file. That node
//! may have died in between, so the replay does both steps again.

use std::sync::Arc;
use std::time::Instant;

use storage::Error::{NotDirectory, NotFound, PathNotFound};
use storage::{Handle, Stat};
use tenure_sdk::Opened;

use super::again::{Regranted, serve_again};
use super::prepare::prepare;
use super::{Created, Wanted, ask, withdraw};
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::notify::Event;
use crate::share::{Cost, Share};
use crate::terms::CreateAction;

/// Asks the table for the open of an earlier request. None means that the request has to run as an
/// ordinary CREATE.
pub(super) async fn find_and_answer(caller: &mut Caller<'_>, share: &Arc<Share>, wanted: &Arc<Wanted>) -> Result<Option<Created>> {
    let asked_at = Instant::now();
    let Some(opened) = ask::ask_replay(caller, share, wanted).await? else { return Ok(None) };
    Box::pin(answer(caller, share, wanted, (opened, asked_at))).await
}

/// Gives the client the open of its first request. If the file has lost the requested name, this
/// closes the open and returns none.
pub(super) async fn answer(
    caller: &mut Caller<'_>,
    share: &Arc<Share>,
    wanted: &Arc<Wanted>,
    (mut opened, asked_at): (Opened, Instant),
) -> Result<Option<Created>> {
    let before = opened.before.take().ok_or(NotFound)?;
    let action = match before.action {
        lease::CreateAction::Opened => CreateAction::Opened,
        lease::CreateAction::Created => CreateAction::Created,
        lease::CreateAction::Overwritten => CreateAction::Overwritten,
        lease::CreateAction::Superseded => CreateAction::Superseded,
    };
    let Opened { open: id, lease, oplock, durable, .. } = opened;
    // A session gets an open only when its CREATE has finished.
    let first_has_finished = caller.waiter.open(id).is_some();
    let regranted = Regranted { id, seal: None, create_guid: wanted.create_guid(), before, lease, oplock, durable };
    let created = Created { action, ..serve_again(caller, share, regranted, (Some(wanted.path.clone()), None)).await? };
    if first_has_finished {
        return Ok(Some(created));
    }
    let finished = finish_first_request(caller, wanted, &created, (&opened, asked_at)).await;
    if let Ok(Some(stat)) = finished {
        return share.make_durable(caller, wanted, Created { stat, ..created }).await.map(Some);
    }
    let withdrawn = withdraw(caller, Arc::into_inner(created.open).ok_or(Error::Unavailable)?).await;
    finished.and(withdrawn).map(|()| None)
}

/// Returns none if the file no longer has the requested name.
async fn finish_first_request(
    caller: &mut Caller<'_>,
    wanted: &Arc<Wanted>,
    Created { open, action, stat, .. }: &Created,
    grant: (&Opened, Instant),
) -> Result<Option<Stat>> {
    if *action == CreateAction::Created {
        // The requested allocation could cut off data that another client has written since.
        let may_change = stat.size == 0 && !open.share.is_read_only_for(&caller.token);
        return if may_change { prepare(caller, wanted, open, (true, None), grant).await } else { Ok(Some(*stat)) };
    }
    let path = wanted.path.base();
    let has_name = move |handle: &Handle| match handle.volume().lookup(&path) {
        Err(PathNotFound | NotDirectory) => Ok(false),
        looked => Ok(looked?.found.is_some_and(|found| found.id == handle.id())),
    };
    if !open.run(caller, Cost::Short, has_name).await? {
        return Ok(None);
    }
    if *action == CreateAction::Opened {
        return Ok(Some(*stat));
    }
    // The client has had no response, so the file cannot hold any of its writes yet.
    let stat = prepare(caller, wanted, open, (false, None), grant).await?;
    open.share.changes.tell(&[Event::overwritten(&open.handle)]);
    Ok(stat)
}
