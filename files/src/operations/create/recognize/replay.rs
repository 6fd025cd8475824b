//! Answers the replay of a CREATE that the table has granted already (docs/intents.md).
//!
//! The table grants an open before its node checks the file's name and empties the file. That node
//! may have died in between, so the replay does both steps again.

use std::sync::Arc;
use std::time::Instant;

use lease::OplockLevel;
use storage::Error::{Busy, Exhausted, NotDirectory, NotFound, PathNotFound, Unavailable};
use storage::{Handle, Stat};
use tenure_sdk::Opened;

use super::again::{Regranted, serve_again};
use crate::base::{AccessMask, Cost, CreateAction, CreateDisposition, Error, Event, Result, ShareAccess};
use crate::operations::create::finish::{prepare, withdraw};
use crate::operations::create::grant::ask;
use crate::operations::create::wanted::MAY_BE_ABANDONED;
use crate::operations::create::{Created, Wanted};
use crate::operations::once::refuse_repeat;
use crate::operations::{Caller, Open};
use crate::share::Share;

/// Asks the table for the open of an earlier request. None means that the request has to run as an
/// ordinary CREATE.
pub(crate) async fn find_and_answer(caller: &mut Caller<'_>, share: &Arc<Share>, wanted: &Arc<Wanted>) -> Result<Option<Created>> {
    let asked_at = Instant::now();
    let Some(opened) = ask::ask_replay(caller, share, wanted).await? else { return Ok(None) };
    Box::pin(answer(caller, share, wanted, (opened, asked_at))).await
}

/// Gives the client the open of its first request. If that open is of no use any more, this
/// closes it and returns none.
pub(crate) async fn answer(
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
    // If this session has the open, the first request has finished here.
    let first_has_finished = caller.waiter.open(opened.open).is_some();
    if !first_has_finished && wanted.overwrites() && opened.oplock == OplockLevel::LevelII {
        // Other clients may have cached the file since the grant. Breaking their caching ends this
        // oplock too.
        opened.oplock = OplockLevel::None;
    }
    let Opened { open: id, lease, oplock, durable, .. } = opened;
    let regranted = Regranted { id, seal: None, create_guid: wanted.create_guid(), before, lease, oplock, durable };
    let created = match serve_again(caller, share, regranted, (Some(wanted.path.clone()), None)).await {
        // The file is gone, so `serve_again` has closed the open. An overwrite may make a new file.
        Err(Error::File(NotFound)) if wanted.overwrites() && !first_has_finished && !share.may_miss_files(&caller.service) => {
            return Ok(None);
        }
        served => Created { action, ..served? },
    };
    if first_has_finished {
        return Ok(Some(created));
    }
    match finish_first_request(caller, wanted, &created, (&opened, asked_at)).await {
        Ok(Some(stat)) => share.sync_before_answer(caller, wanted, Created { stat, ..created }, false).await.map(Some),
        Err(error @ (Error::Unavailable | Error::File(Busy | Exhausted | Unavailable))) if durable.is_some() => {
            // When the session ends, the table keeps the open for the client's next replay.
            created.open.closed.cancel();
            caller.waiter.disconnect();
            Err(error)
        }
        unfinished => {
            let withdrawn = withdraw(caller, Arc::into_inner(created.open).ok_or(Error::Unavailable)?).await;
            unfinished.and(withdrawn).map(|()| None)
        }
    }
}

/// Returns none if the request has to start again from the name.
async fn finish_first_request(
    caller: &mut Caller<'_>,
    wanted: &Arc<Wanted>,
    Created { open, action, stat, .. }: &Created,
    grant: (&Opened, Instant),
) -> Result<Option<Stat>> {
    let made = *action == CreateAction::Created;
    if *action == CreateAction::Opened {
        return Ok((follows_renames(wanted, open) || has_requested_name(caller, wanted, open).await?).then_some(*stat));
    }
    // Only an empty new file is prepared, because the allocation could cut off other clients' data.
    if made && (stat.size > 0 || open.share.is_read_only_for(&caller.token)) {
        return Ok(Some(*stat));
    }
    if !made && !has_requested_name(caller, wanted, open).await? {
        // An empty file needs no truncation, so the overwrite counts as done before the rename.
        // Starting again would also empty the file that has the name now.
        return if stat.size == 0 { Ok(Some(*stat)) } else { Err(refuse_repeat(&open.share, &wanted.path)) };
    }
    // A fence marks the lost node's handles as damaged, and those cannot empty a file.
    if !made && open.check_earlier_writes(caller).await.is_err() {
        return Ok(None);
    }
    // A client replays only an unanswered CREATE, so it has not written through this open.
    let stat = prepare(caller, wanted, open, (made, None), grant).await?;
    open.share.changes.tell(&[if made { Event::added(&open.handle) } else { Event::overwritten(&open.handle) }]);
    Ok(stat)
}

/// Refuses the replay of an overwrite whose first try may have emptied another file. The client has
/// lost the open of that try, so no answer could give it that file.
pub(crate) async fn refuse_second_overwrite(caller: &mut Caller<'_>, wanted: &Wanted, open: &Open) -> Result<()> {
    if !wanted.replay && !caller.request.needs.repeats_unflagged {
        return Ok(());
    }
    let (session, file) = (caller.session, open.key.clone());
    let is_second = if wanted.options.contains(MAY_BE_ABANDONED) {
        let path = open.handle.table_path();
        let lost = caller.service.read_table(move |state| state.lost_overwrite_at(session, file.volume, &path)).await?;
        let Some(slot) = lost else { return Ok(()) };
        // The program's next attempt is certainly a new request.
        caller.service.forget_request(slot)?.finish_now().await?;
        open.stat(caller).await?.size > 0
    } else {
        let Some(guid) = wanted.create_guid() else { return Ok(()) };
        caller.service.read_table(move |state| state.has_overwritten_other_file(session, guid, file.file)).await?
    };
    if is_second { Err(refuse_repeat(&open.share, &wanted.path)) } else { Ok(()) }
}

/// True if the client gets this open of an existing file even if the file has another name by now.
fn follows_renames(wanted: &Wanted, open: &Open) -> bool {
    // The first request's compound may have renamed the file. Starting again would make an empty
    // file, and rename it over the real one.
    let could_replace_itself = open.access.contains(AccessMask::DELETE) && wanted.disposition != CreateDisposition::Open;
    could_replace_itself || wanted.share_access.contains(ShareAccess::DELETE)
}

async fn has_requested_name(caller: &mut Caller<'_>, wanted: &Wanted, open: &Open) -> Result<bool> {
    let path = wanted.path.base();
    let has_name = move |handle: &Handle| match handle.volume().lookup(&path) {
        Err(PathNotFound | NotDirectory) => Ok(false),
        looked => Ok(looked?.found.is_some_and(|found| found.id == handle.id())),
    };
    Ok(open.run(caller, Cost::Short, has_name).await?)
}
