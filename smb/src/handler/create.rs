//! CREATE (MS-SMB2 3.3.5.9): the host has the file, the lease table says who may have it open and cache it.

mod again;
mod ask;
mod check;
mod find;
mod look;
mod reconnect;
mod respond;
mod rights;
mod target;

use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{Durable, DurableRequest, FileId, Grant, OpenId, Operation, OplockLevel, Rejection};
use rpc::client::{CallError, Opened};
use smb_files::{Attributes, Error as FileError, Extra, Handle, Kind, Result as FileResult, Stat};
use tokio_util::sync::CancellationToken;

use self::again::{Place, serve_again};
use self::reconnect::Reconnecting;
use self::target::Target;
use super::{Answer, close, extended, malformed, operate};
use crate::budget::{self, Descriptors};
use crate::connection::Context;
use crate::limits::Refusal;
use crate::notify::Event;
use crate::ntstatus::{of_call, of_file};
use crate::open::Open;
use crate::share::shortly_if;
use crate::wire::NtStatus;
use crate::wire::create::{AccessMask, CreateAction, CreateDisposition, CreateOptions, CreateRequest};

/// How often a CREATE is tried whose file comes or goes while it is at it.
const TRIES_MAX: usize = 16;
/// How long it waits first for a file to be deleted, and how long at most at a time: it doubles.
const DELETION_POLL: Duration = Duration::from_millis(4);
const DELETION_POLL_MAX: Duration = Duration::from_millis(1024);

/// What a CREATE came to.
struct Created {
    open: OpenId,
    action: CreateAction,
    lease: Option<Grant>,
    oplock: OplockLevel,
    durable: Option<Durable>,
    /// Which file it is, whatever stream of it was opened.
    file: FileId,
    stat: Stat,
    /// What the client could do with the file at most.
    maximal: AccessMask,
}

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let created = create(context, message).await;
    context.relate(created.as_ref().map(|(created, _)| created.open).map_err(|status| *status));
    let (created, contexts) = created?;
    respond::response(&created, contexts, context.identity()).encode(out);
    Ok(NtStatus::SUCCESS)
}

async fn create(context: &mut Context, message: &[u8]) -> Result<(Created, respond::Asked), NtStatus> {
    let request = CreateRequest::decode(message).map_err(malformed)?;
    let tree = context.tree()?;
    let share = Arc::clone(tree.share()?);
    let place = Place { tree: &tree, share: &share };
    let asked = respond::Asked::of(&request, &share);
    if context.session()?.open_count() >= context.connection.life.config.limits.opens_per_session_max {
        context.connection.refuse(Refusal::OpensPerSession, "a session has too many opens");
        return Err(NtStatus::INSUFFICIENT_RESOURCES);
    }
    let _descriptors = Descriptors::take(budget::OF_CREATE, &context.connection.peer).ok_or(NtStatus::INSUFFICIENT_RESOURCES)?;
    if let Some(again) = Reconnecting::of(context, &request)? {
        context.begin_opening(again.lease.map(|lease| lease.key))?;
        return Ok((reconnect::reconnect(context, place, again).await?, asked));
    }
    let token = context.session()?.token();
    let mut wanted = check::check(context, &request, &share, &token)?;
    context.begin_opening(wanted.lease.map(|lease| lease.key))?;
    if matches!(wanted.durable, Some(DurableRequest::V2 { .. })) {
        // It can be asked for again on another connection, and is found by its CreateGuid.
        context.outlive_connection()?;
    }
    if let Some(guid) = wanted.create_guid().filter(|_| wanted.replay) {
        context.connection.life.tell_use(context.session()?.client, guid).await;
    }
    if let Some(opened) = ask::ask_replay(context, &share, &wanted).await? {
        return Ok((replayed(context, place, &wanted, opened).await?, asked));
    }
    let mut patience = Patience::default();
    for _ in 0..TRIES_MAX {
        let found = find::find(&share, &token, &wanted).await?;
        let find::Found::Ready(target, rights) = found else { continue };
        wanted.access = rights.granted;
        if let Some(created) = look::open(context, place, (&wanted, rights.maximal), &target).await? {
            return Ok((created, asked));
        }
        if wanted.options.contains(CreateOptions::DELETE_ON_CLOSE) {
            context.connection.life.tell_looks_at(&target.handle.key()).await;
        }
        let begun = Instant::now();
        let opened = match ask::ask(context, &share, &wanted, &target).await {
            Ok(opened) => opened,
            Err(error) => {
                target.take_back(context, place).await;
                if error == CallError::Rejected(Rejection::BeingDeleted) && patience.wait(&context.cancel).await {
                    continue;
                }
                return Err(of_call(&error));
            }
        };
        if opened.before.is_some() {
            target.take_back(context, place).await;
            return Ok((replayed(context, place, &wanted, opened).await?, asked));
        }
        if let Some(created) = settle(context, place, &wanted, target, (opened, begun)).await? {
            return Ok((Created { maximal: rights.maximal, ..created }, asked));
        }
    }
    Err(NtStatus::FILE_NOT_AVAILABLE)
}

/// How long a CREATE waits for another node to delete the file that has the name: from a few milliseconds to two seconds in all.
#[derive(Debug, Default)]
struct Patience {
    waited: u32,
}

impl Patience {
    /// Waits longer each time; false if it has waited enough, or nobody wants to know any more.
    async fn wait(&mut self, cancel: &CancellationToken) -> bool {
        let Some(pause) = DELETION_POLL.checked_mul(1 << self.waited).filter(|pause| *pause <= DELETION_POLL_MAX) else {
            return false;
        };
        self.waited += 1;
        tokio::select! {
            () = tokio::time::sleep(pause) => true,
            () = cancel.cancelled() => false,
        }
    }
}

/// What a replay has found: nothing is done to the file again, and the client is told what the first request has done to it.
async fn replayed(context: &Context, place: Place<'_>, wanted: &check::Wanted, opened: Opened) -> Result<Created, NtStatus> {
    let Opened { open, lease, oplock, durable, before, .. } = opened;
    let before = before.ok_or(NtStatus::OBJECT_NAME_NOT_FOUND)?;
    let (stat, maximal) = serve_again(context, place, (open, wanted.create_guid()), (&before, lease), durable.is_some()).await?;
    let action = match before.action {
        lease::CreateAction::Opened => CreateAction::Opened,
        lease::CreateAction::Created => CreateAction::Created,
        lease::CreateAction::Overwritten => CreateAction::Overwritten,
        lease::CreateAction::Superseded => CreateAction::Superseded,
    };
    Ok(Created { open, action, lease, oplock, durable, file: before.file.file, stat, maximal })
}

/// Does what the open asks of the file, now that it is granted to who began to ask at this time. None if the file is gone meanwhile: then it is
/// tried again.
async fn settle(
    context: &mut Context,
    place: Place<'_>,
    wanted: &check::Wanted,
    target: Target,
    (opened, begun): (Opened, Instant),
) -> Result<Option<Created>, NtStatus> {
    let (tree, share, made) = (place.tree, place.share, target.made);
    let (life, session) = (Arc::clone(&context.connection.life), Arc::clone(context.session()?));
    let mut open = Open::new(opened.open, (tree.id, share), Arc::clone(&target.handle), wanted.access, wanted.options);
    open.lease = opened.lease.map(|lease| lease.key);
    open.linked = target.linked;
    open.channel.begin(context.header.channel_sequence());
    if opened.durable.is_some() {
        open.keep();
    }
    open.create_guid = wanted.create_guid();
    let open = Arc::new(open);
    let stat = match prepare(context, wanted, &open, made, (&opened, begun)).await {
        Ok(Some(stat)) => stat,
        Ok(None) => {
            close::close(&life, &session, &open).await?;
            return Ok(None);
        }
        Err(status) => {
            close::close(&life, &session, &open).await.ok();
            target.take_back(context, place).await;
            return Err(status);
        }
    };
    if made {
        share.changes.tell(&[Event::added(&open.handle)]);
    } else if wanted.overwrites() {
        share.changes.tell(&[Event::overwritten(&open.handle)]);
    }
    if let Err(status) = session.add_open(Arc::clone(&open)) {
        // LOGOFF or TREE_DISCONNECT was quicker.
        close::close(&life, &session, &open).await.ok();
        return Err(status);
    }
    let action = match (made, wanted.disposition) {
        (true, _) => CreateAction::Created,
        (false, CreateDisposition::Supersede) => CreateAction::Superseded,
        (false, CreateDisposition::Overwrite | CreateDisposition::OverwriteIf) => CreateAction::Overwritten,
        (false, CreateDisposition::Open | CreateDisposition::OpenIf | CreateDisposition::Create) => CreateAction::Opened,
    };
    let file = open.key.file;
    let Opened { open, lease, oplock, durable, .. } = opened;
    Ok(Some(Created { open, action, lease, oplock, durable, file, stat, maximal: wanted.access }))
}

/// Brings the file into the state that is asked for. None if it is gone.
async fn prepare(
    context: &mut Context,
    wanted: &check::Wanted,
    open: &Arc<Open>,
    made: bool,
    (opened, begun): (&Opened, Instant),
) -> Result<Option<Stat>, NtStatus> {
    let overwrite = !made && wanted.overwrites();
    let (attributes, allocation, extended) = (wanted.attributes, wanted.allocation, wanted.extended.clone());
    let persistent = wanted.persistent().is_some();
    let prepare = move |handle: &Handle| -> FileResult<Option<Stat>> {
        if (made || overwrite) && handle.stream_name().is_some() {
            // The response shows the attributes of the stream's file (MS-FSA 2.1.5.1.2).
            handle.set_archive().or_else(|error| if error == FileError::NotFound { Ok(()) } else { Err(error) })?;
        }
        let stat = match handle.stat() {
            Ok(Stat { links: 0, .. }) | Err(FileError::NotFound) => return Ok(None),
            stat => stat?,
        };
        if !overwrite && (!made || !persistent && extended.is_empty() && allocation.is_none()) {
            return Ok(Some(stat));
        }
        if made && persistent {
            // It is granted: a repeat is answered by the table.
            handle.set_extra(Extra::Maker, &[])?;
        }
        if overwrite {
            handle.set_len(0)?;
        }
        // What was kept with the data that went goes with it (MS-FSA 2.1.5.1.2), unless that was one stream of several.
        if overwrite && handle.stream_name().is_none() {
            handle.set_attributes(attributes | Attributes::ARCHIVE)?;
            handle.remove_streams()?;
            if handle.stat()?.ea_bytes > 0 {
                handle.set_extra(Extra::ExtendedAttributes, &[])?;
            }
        }
        if !extended.is_empty() && (made || overwrite) {
            extended::set(handle, extended)?;
        }
        // What a directory takes is the host's to say, whatever is asked for (MS-FSA 2.1.5.1.1).
        if let Some(bytes) = allocation.filter(|_| (made || overwrite) && handle.kind() == Kind::File) {
            handle.allocate(bytes)?;
        }
        Ok(Some(handle.stat()?))
    };
    if !overwrite {
        let handle = Arc::clone(&open.handle);
        return shortly_if(allocation.is_none(), &open.share.volume, move || prepare(&handle)).await.map_err(of_file);
    }
    let emptied = Operation::Resize { allocation: Some(allocation.unwrap_or_default()) };
    // Who caches writes is asked before anybody else is let in. His CREATE can still be repeated: nothing was done through his open. An oplock of level
    // II would be broken by the second question, before its client has heard of it (smb2.oplock.batch13): whoever was let in since the grant, some
    // milliseconds ago, may go on caching the old data.
    let alone = opened.lease.is_some_and(|lease| lease.state.writes()) || opened.oplock != OplockLevel::None;
    if alone {
        operate::make_alone(context, open, &emptied, begun, prepare).await
    } else {
        operate::make(context, open, &emptied, begun, prepare).await
    }
}

/// A request that was ended before it was answered.
fn cancelled() -> CallError {
    CallError::Rejected(Rejection::Cancelled)
}
