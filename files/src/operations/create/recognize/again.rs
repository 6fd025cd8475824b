//! An open that the table has already: its client reconnects it, or replays the request for it. Another node may have opened it.

use std::sync::Arc;

use lease::{
    CreateGuid, Durable, FailoverCommand, FileKey, Grant, LeaseRequest, OpenId, OpenedAs, OplockLevel, Reconnect, Rejection, Seal,
};
use storage::Error::{AccessDenied, Busy, Exhausted, InvalidName, Io, NotDirectory, NotFound, PathNotFound, Unavailable};
use storage::{Handle, Named, SmbPath, fold};
use tenure_boxed::boxed;
use tenure_sdk::{CallError, Reconnected};

use crate::base::budget::Kept;
use crate::base::{AccessMask, Cost, CreateAction, CreateOptions, Error, Result};
use crate::operations::create::Created;
use crate::operations::create::follow::THROUGH_LINK;
use crate::operations::create::wanted::MAY_BE_ABANDONED;
use crate::operations::{Caller, Open, Progress};
use crate::share::Share;
use crate::table::Unrecorded;

/// Which open a client wants back after it has lost its connection.
#[derive(Debug, Clone)]
pub struct Reconnecting {
    /// Its id, if the client knows it.
    pub open: Option<OpenId>,
    /// What the client calls it.
    pub create_guid: Option<CreateGuid>,
    /// The client takes it for persistent.
    pub persistent: bool,
    /// The lease that it is under.
    pub lease: Option<LeaseRequest>,
    /// The path of its file, which has to fit the lease.
    pub path: Option<SmbPath>,
}

/// An open that the table has given to the session.
pub(crate) struct Regranted {
    pub(crate) id: OpenId,
    pub(crate) seal: Option<Seal>,
    pub(crate) create_guid: Option<CreateGuid>,
    pub(crate) before: OpenedAs,
    pub(crate) lease: Option<Grant>,
    pub(crate) oplock: OplockLevel,
    pub(crate) durable: Option<Durable>,
}

impl Share {
    /// Has the table give a durable open back, and opens its file again. The open keeps its `seal`,
    /// because the client expects the same handle as before.
    #[boxed]
    pub async fn reconnect(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Reconnecting, seal: Option<Seal>) -> Result<Created> {
        let service = Arc::clone(&caller.service);
        service.vouch_during(caller.session, self.config().share, Box::pin(self.take_back(caller, wanted, seal))).await
    }

    async fn take_back(self: &Arc<Self>, caller: &mut Caller<'_>, wanted: Reconnecting, seal: Option<Seal>) -> Result<Created> {
        let Reconnecting { open, create_guid, persistent, lease, path } = wanted;
        if open.is_none() && create_guid.is_none() {
            return Err(NotFound.into());
        }
        caller.enter(self)?;
        // Checked first, since a refusal after the table's answer would close the open.
        let _room = (caller.charge(Kept::Open(0))?, caller.await_descriptors().await?);
        let path = match path {
            Some(path) if lease.is_some() => Some(self.spelled(caller, path).await?),
            Some(_) | None => None,
        };
        let mut found = None;
        if let Some(path) = path.clone() {
            let volume = self.volume.clone();
            found =
                match caller.run(self, Cost::Short, move || volume.open_existing(&path)?.with_write_access().map(Box::new)).await {
                    Err(NotFound | PathNotFound | NotDirectory | InvalidName | AccessDenied) => None,
                    handle => Some(handle?),
                };
        }
        let file = found.as_ref().map(|handle| handle.key());
        let request = Reconnect { session: caller.session, open, file, create_guid, persistent, lease };
        // Linux sets the persistent flag whenever it has asked for persistence, even in vain.
        let is_persistent = persistent && self.config().continuously_available;
        if found.is_none() && !is_persistent && self.volume.mount().is_of_ceph() {
            await_old_mount(caller, self, request.clone()).await?;
        }
        let mut reconnected = caller.service.table.reconnect(request.clone()).await;
        if let (Err(CallError::Rejected(Rejection::InvalidParameter)), Some(path)) = (&reconnected, &path)
            && let Some(file) = file_known_as(caller, &request, path).await?
        {
            reconnected = caller.service.table.reconnect(Reconnect { file: Some(file), ..request }).await;
        }
        let Reconnected { open: id, lease, oplock, durable, before, index, .. } = reconnected?;
        caller.waiter.note(Progress::Granted(id, index));
        serve_again(caller, self, Regranted { id, seal, create_guid, before, lease, oplock, durable: Some(durable) }, (path, found))
            .await
    }

    /// Borrows a stranded open that Linux uses without a reconnect. Its `file` is at one of these
    /// `paths`. The caller has to [give the open back](crate::Service::give_back).
    #[boxed]
    pub async fn borrow_open(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        id: OpenId,
        seal: Option<Seal>,
        file: &FileKey,
        paths: Vec<Arc<str>>,
    ) -> Result<Arc<Open>> {
        caller.enter(self)?;
        let _room = (caller.charge(Kept::Open(0))?, caller.await_descriptors().await?);
        let service = Arc::clone(&caller.service);
        // The service opens the file before it borrows the open, as `await_old_mount` explains.
        // After an error, `serve_again` tries again and reports it.
        let opening = service.vouch_during(caller.session, self.config().share, service.open_known(&self.volume, file, paths));
        let found = caller.wait_for_storage(opening).await.ok().map(Box::new);
        let borrowed = service.table.borrow_open(caller.session, id).await;
        if let Err(CallError::Unavailable(_)) = borrowed {
            // The table may still apply the unanswered `Borrow`, so the service sends its
            // `GiveBack` now.
            service.end_loan(caller.session, id).await;
        }
        let Reconnected { lease, oplock, durable, before, .. } = borrowed?;
        let regranted = Regranted { id, seal, create_guid: None, before, lease, oplock, durable: Some(durable) };
        Ok(serve_again(caller, self, regranted, (None, found)).await?.open)
    }
}

/// Opens the file of a reconnect whose path has led to none, while the table still keeps the open.
///
/// On CephFS that waits until the client's old mount has stored the file. If that mount is evicted
/// instead, only the opens that the table still keeps are marked as damaged (docs/outages.md).
async fn await_old_mount(caller: &mut Caller<'_>, share: &Share, request: Reconnect) -> Result<()> {
    let service = Arc::clone(&caller.service);
    let known = service.near.read_newest(move |state| state.paths_for_reconnect(&request)).await.ok_or(Error::Unavailable)?;
    if let Some((file, paths)) = known {
        // The reconnect opens the file again, by its client's name, and handles any error there.
        drop(caller.wait_for_storage(service.open_known(&share.volume, &file, paths)).await);
    }
    Ok(())
}

/// The file of the open that a reconnect names, if its client may know it by this path. A rename may have been made without the client's knowledge,
/// or may not have been made at all.
async fn file_known_as(caller: &Caller<'_>, request: &Reconnect, path: &SmbPath) -> Result<Option<FileKey>> {
    let request = request.clone();
    let read = move |state: &lease::State| state.paths_for_reconnect(&request).zip(state.options_for_reconnect(&request));
    let Some(((file, paths), options)) = caller.service.read_table(read).await? else { return Ok(None) };
    if options & THROUGH_LINK.bits() != 0 {
        // The table has only the file's real path, and the link may lead elsewhere by now.
        return Ok(Some(file));
    }
    let is_meant = |known: &Arc<str>| {
        let Ok(known) = SmbPath::parse(known) else { return false };
        let same_stream = known.stream_name().map(|name| fold(name.as_str())) == path.stream_name().map(|name| fold(name.as_str()));
        same_stream && known.base().seen_from(path.names()).is_some_and(|rest| rest.is_root())
    };
    Ok(paths.iter().any(is_meant).then_some(file))
}

/// Opens the file, unless the session has it open or the request has `found` it. The open keeps the rights that it was granted, as far as its share still allows them.
pub(crate) async fn serve_again(
    caller: &mut Caller<'_>,
    share: &Arc<Share>,
    regranted: Regranted,
    (path, found): (Option<SmbPath>, Option<Box<Handle>>),
) -> Result<Created> {
    let Regranted { id, seal, create_guid, before, lease, oplock, durable } = regranted;
    let created = |open, (stat, maximal)| Created { open, action: CreateAction::Opened, lease, oplock, durable, stat, maximal };
    let (of_share, token) = (Arc::clone(share), Arc::clone(&caller.token));
    let look = move |handle: &Handle| {
        // A handle that this request has opened still has the permissions of its folders.
        let above = if handle.above().is_empty() { handle.above_now()? } else { handle.above().to_vec() };
        // Shares inside each other have one volume, so the table may give back an open of another.
        if !of_share.reaches(&handle.path()) {
            return Err(NotFound);
        }
        Ok((handle.stat()?, of_share.rights(&token, Named::File(handle), &above)?))
    };
    if let Some(open) = caller.waiter.open(id) {
        let known = open.run(caller, Cost::Long, look).await?;
        return Ok(created(open, known));
    }
    // A file with several names is opened by the one that its client uses.
    let paths = path.map(|path| path.to_string().into()).into_iter().chain([Arc::clone(&before.name)]).collect();
    let service = Arc::clone(&caller.service);
    let opened = async {
        let mut handle = match found.filter(|handle| handle.key() == before.file) {
            Some(handle) => *handle,
            None => service.open_known(&share.volume, &before.file, paths).await?,
        };
        let (readers, access) = (Arc::clone(&share.readers), AccessMask::from_bits_retain(before.access.0));
        let describe = move || {
            let (stat, maximal) = look(&handle)?;
            handle.forget_above();
            let reader = readers.join(&mut handle, access, &stat);
            Ok((Arc::new(handle), reader, (stat, maximal)))
        };
        share.run(Cost::Short, describe).await
    };
    let (handle, reader, known) = match caller.wait_for_storage(opened).await {
        Ok(opened) => opened,
        Err(error)
            if durable.is_some() && (matches!(error, Io(_) | Busy | Exhausted | Unavailable) || share.may_miss_files(&service)) =>
        {
            // The file may well be there. With the end of the session, the table keeps the open for the client's next try.
            caller.waiter.disconnect();
            return Err(error.into());
        }
        Err(_) if durable.is_some() && before.options & MAY_BE_ABANDONED.bits() != 0 => {
            // After "not found" Linux would open whichever file has the name now, and tell no
            // program.
            service.table.call_failover(FailoverCommand::Lose { session: caller.session, open: id }).await?;
            share.note_lost_open(&service, id, Some(&before.name));
            return Err(Error::Rejected(Rejection::FileForcedClosed));
        }
        Err(error) => {
            // Nobody could ever close it: its client does not have it.
            if caller.service.table.close(caller.session, id).await == Ok(true) {
                // The client gets the first error, and the log has a failure of the deletion.
                caller.service.delete(share, before.file, &before.name).await.unwrap_or_default();
            } else if error == NotFound
                && let Some(special) = Box::pin(share.open_in_place_of_placeholder(caller, &before)).await?
            {
                return Ok(special);
            }
            return Err(error.into());
        }
    };
    let (mut access, mut options) =
        (AccessMask::from_bits_retain(before.access.0), CreateOptions::from_bits_retain(before.options));
    if share.is_read_only_for(&caller.token) {
        access &= share.config().allows(&caller.token) | AccessMask::ACCESS_SYSTEM_SECURITY;
        options.remove(CreateOptions::DELETE_ON_CLOSE);
    }
    let mut open = Open::new(id, share, handle, access, options).with_reader(reader);
    (open.lease, open.create_guid, open.seal) = (lease.map(|lease| lease.key), create_guid, seal);
    if caller.service.table.with_custodian(|custodian, _| custodian.is_unrecorded(id)) == Some(true) {
        open.unrecorded = Some(Unrecorded::Early);
    }
    open.note_position(before.position);
    caller.hold(&open);
    if durable.is_some() {
        open.keep();
        open.track_writes(caller, true);
    }
    Ok(created(Arc::new(open), known))
}
