//! Asks the lease table for an open.

use std::sync::Arc;

use lease::{
    Access, Caching, CreateGuid, Delegation, Disposition, FileId, FileKey, Folder, LeaseRequest, NfsCommand, Open, OplockLevel,
    Rejection, Share as ShareMode, Subject,
};
use policy::has_bins_in;
use storage::Kind;
use tenure_sdk::{CallError, Opened, PendingRequest};

use crate::base::budget::Growth;
use crate::base::{AccessMask, CreateDisposition, CreateOptions, Result};
use crate::operations::caller::{Backoff, is_line_full};
use crate::operations::create::Wanted;
use crate::operations::create::resolve::Target;
use crate::operations::{Caller, Progress};
use crate::share::Share;
use crate::table::Service;

/// The table's form of a request to open this file.
pub(crate) fn request(caller: &Caller<'_>, share: &Share, wanted: &Wanted, target: &Target) -> Open {
    let Target { handle, made, linked, rights, .. } = target;
    let mut asked = asked(caller, share, wanted, handle.kind() == Kind::Directory);
    if handle.is_used_in_other_share() {
        // A write through the other share would break no lease here, so the client must not cache.
        asked.lease = asked.lease.map(|lease| LeaseRequest { state: Caching::None, ..lease });
        asked.oplock = OplockLevel::None;
    }
    let open = Open {
        file: handle.key(),
        name: handle.table_path(),
        access: Access(rights.granted.bits()),
        disposition: match (*made || !wanted.overwrites(), wanted.disposition == CreateDisposition::Supersede) {
            (true, _) => Disposition::Keep,
            (false, true) => Disposition::Supersede,
            (false, false) => Disposition::Overwrite,
        },
        parent: Some(handle.parent()),
        created: *made,
        // The table knows files, not their names: of several, the close deletes the one that is meant.
        delete_on_close: asked.delete_on_close && !linked,
        ..asked
    };
    let open = match wanted.posix.and_then(|posix| posix.lasting) {
        Some((name, lease_time)) => open.lasting(name, lease_time),
        None if share.config().time_machine => open.with_long_timeout(),
        None => open,
    };
    let renames = open.directory && rights.granted.contains(AccessMask::DELETE);
    if renames && caller.request.needs.renames_busy_folders { open.renaming_as_posix() } else { open }
}

/// Asks in the background for the promises that make the use of this open cheaper.
pub(crate) fn want_promises(service: &Arc<Service>, wanted: &Wanted, Target { handle, made, .. }: &Target) {
    let is_folder = handle.kind() == Kind::Directory;
    // The folder's promise brings one for the file, under which its close need not wait.
    let folder = Folder::beside(&handle.key(), handle.parent());
    service.want_promise_of(Subject::names, folder);
    if !is_folder && (*made || wanted.desired.intersects(AccessMask::WRITE_DATA | AccessMask::APPEND_DATA)) {
        service.want_promise_of(Subject::leases, folder);
    }
    if is_folder && wanted.desired.contains(AccessMask::READ_DATA) {
        // The promise arrives with the open, so that the first listing need not look up each name again.
        handle.want_names();
    }
}

/// Asks the table, and waits for the clients that are in the way.
pub(crate) async fn ask(caller: &mut Caller<'_>, share: &Share, wanted: &Wanted, target: &Target) -> Result<Opened> {
    caller.waiter.note(Progress::Asking);
    let mut backoff = Backoff::new();
    let opened = loop {
        let underway = caller.reserve_in_file(Growth::open(target.handle.key()), |_| true).await?;
        let open = request(caller, share, wanted, target);
        want_promises(&caller.service, wanted, target);
        let delegation = caller.request.delegation.filter(|_| !target.handle.is_used_in_other_share());
        let pending = match wanted.posix.and_then(|posix| posix.lasting).zip(delegation) {
            Some(((beside, _), delegation)) => Box::pin(ask_with_delegation(caller, open, beside, delegation)).await?,
            None => caller.service.table.begin_open(open),
        };
        match caller.answer_releasing_permit(pending, underway).await {
            Err(error) if is_line_full(&error) => backoff.wait(caller).await?,
            answer => break answer?,
        }
    };
    caller.waiter.note(Progress::Granted(opened.open, opened.index));
    Ok(opened)
}

/// Asks for a lasting open, and for a delegation beside it. The client gets none if the open has to wait.
async fn ask_with_delegation(
    caller: &mut Caller<'_>,
    open: Open,
    beside: CreateGuid,
    (name, delegation): (CreateGuid, Delegation),
) -> Result<PendingRequest<Opened>> {
    let (file, command) = (open.file.clone(), NfsCommand::Delegate { session: caller.session, beside, name, delegation });
    let (opening, delegating) = caller.service.table.begin_delegated_open(open, &command)?;
    // The open succeeds without it. If the table's answer comes too late, the SDK returns the delegation.
    if let Ok(granted) = delegating.finish().await {
        caller.request.delegation = None;
        caller.waiter.note(Progress::Delegated(file, granted.open));
    }
    Ok(opening)
}

/// Asks the table whether a request was carried out already, before the file is looked at. None if it was not, or is no replay.
pub(crate) async fn ask_replay(caller: &mut Caller<'_>, share: &Share, wanted: &Wanted) -> Result<Option<Opened>> {
    if !wanted.replay || wanted.create_guid().is_none() {
        return Ok(None);
    }
    let open = Open {
        // Any file will do.
        file: FileKey { volume: share.config().volume, file: FileId::from_u128(0), stream: None },
        name: Arc::from("replay"),
        access: Access(wanted.desired.difference(AccessMask::MAXIMUM_ALLOWED).bits()),
        only_replay: true,
        ..asked(caller, share, wanted, wanted.options.contains(CreateOptions::DIRECTORY_FILE))
    };
    match caller.service.table.open(open).await {
        Ok(opened) => {
            caller.waiter.note(Progress::Granted(opened.open, opened.index));
            Ok(Some(opened))
        }
        Err(CallError::Rejected(Rejection::NoSuchDurableOpen)) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// What an open asks for, whatever file it is of.
fn asked(caller: &Caller<'_>, share: &Share, wanted: &Wanted, directory: bool) -> Open {
    // A client that cannot cache folders gets no lease on one, but may still not name a key that is another file's.
    // Files enter a recycle bin without the table, so no client may cache its folders.
    let leased = !directory || wanted.directory_leases && !has_bins_in(&wanted.path);
    Open {
        session: caller.session,
        directory,
        share: ShareMode(u8::try_from(wanted.share_access.bits()).unwrap_or(u8::MAX)),
        delete_on_close: wanted.options.contains(CreateOptions::DELETE_ON_CLOSE),
        lease: wanted.lease.map(|lease| LeaseRequest { v2: lease.v2.filter(|_| leased), ..lease }),
        oplock: wanted.oplock,
        share_id: share.config().share,
        options: wanted.options.bits(),
        durable: wanted.durable,
        replay: wanted.replay,
        app: wanted.app,
        ..Open::default()
    }
}
