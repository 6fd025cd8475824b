//! An open that was kept for its client, and is wanted back (MS-SMB2 3.3.5.9.7, 3.3.5.9.12).

use std::sync::Arc;
use std::time::Duration;

use files::{Created, Error, Reconnecting, Share, Wanted};
use lease::{DurableRequest, Rejection};

use super::check::is_of_linux;
use crate::handler::names;
use crate::ntstatus::status;
use crate::request::Context;
use crate::server_identity::seal_of;
use crate::wire::create::contexts::DurableFlags;
use crate::wire::create::{AccessMask, CreateDisposition, CreateOptions, CreateRequest, ShareAccess};
use crate::wire::negotiate::Dialect;
use crate::wire::{FileId, HeaderFlags, NtStatus};

/// The open that is wanted back, if one is. Contexts that do not go together are an error. What else the CREATE says does not count,
/// and may be nonsense (observed).
pub(super) fn wanted(context: &Context, request: &CreateRequest<'_>) -> Result<Option<Reconnecting>, NtStatus> {
    let contexts = &request.contexts;
    let (v2, v2_again) = (contexts.durable_v2, contexts.durable_reconnect_v2);
    let v1 = contexts.durable || contexts.durable_reconnect.is_some();
    // The mixture is refused in every dialect, although only 3.x has the contexts of version 2.
    if v2_again.is_some() && (v1 || v2.is_some()) || v2.is_some() && v1 {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    let (file_id, create_guid, persistent) = match (v2_again.filter(|_| context.connection.is_3x()), contexts.durable_reconnect) {
        (Some(again), _) => (again.file_id, Some(again.create_guid), again.flags.contains(DurableFlags::PERSISTENT)),
        (None, Some(file_id)) => (file_id, None, false),
        (None, None) => return Ok(None),
    };
    Ok(Some(Reconnecting {
        open: context.identity().reconnected_id(file_id),
        create_guid,
        persistent,
        ..lease_and_path(context, request)
    }))
}

/// The kept open that a returning client wants back, if the request repeats its CreateGuid. A Mac
/// asks so for a persistent open, without a reconnect context and without the replay flag.
pub(super) async fn wanted_by_old_guid(context: &Context, request: &CreateRequest<'_>) -> Result<Option<Reconnecting>, NtStatus> {
    let service = &context.life.service;
    let Some(durable) = request.contexts.durable_v2.filter(|_| context.connection.is_3x()) else { return Ok(None) };
    // Linux gives each request a new CreateGuid. The table itself answers the replays of Windows.
    let is_replay = context.header.flags.contains(HeaderFlags::REPLAY) && !context.is_mac();
    if is_replay || context.connection.has_negotiated_posix() || request.disposition != Some(CreateDisposition::Open) {
        return Ok(None);
    }
    let kept = service.kept_open_named(context.session()?.id, durable.create_guid).await.map_err(status)?;
    Ok(kept.map(|(open, persistent)| Reconnecting {
        open: Some(open),
        create_guid: Some(durable.create_guid),
        persistent,
        ..lease_and_path(context, request)
    }))
}

/// A reconnect that names no open yet.
fn lease_and_path(context: &Context, request: &CreateRequest<'_>) -> Reconnecting {
    let leases = context.connection.negotiated().is_some_and(|negotiated| negotiated.dialect >= Dialect::SMB_2_1);
    let of_windows = names::path_to_open(&request.name).ok().filter(|_| !context.posix);
    Reconnecting {
        open: None,
        create_guid: None,
        persistent: false,
        lease: request.contexts.lease.filter(|_| leases).map(|lease| lease.request()),
        path: of_windows.map(|(path, _)| path).or_else(|| names::path_for(&request.name, context.posix).ok()),
    }
}

/// Gives the open back to its client.
pub(super) async fn answer(
    context: &mut Context,
    share: &Arc<Share>,
    request: &CreateRequest<'_>,
    again: Reconnecting,
) -> Result<Created, NtStatus> {
    context.begin_opening(again.lease.map(|lease| lease.key))?;
    let file_id = request.contexts.durable_reconnect_v2.map(|v2| v2.file_id).or(request.contexts.durable_reconnect);
    let mut created = take_back(context, share, request, &again, file_id).await?;
    if let Some(open) = again.open.filter(|_| is_unknown(&created)) {
        let service = Arc::clone(&context.life.service);
        let session = Arc::clone(context.session()?);
        if service.await_disconnect_of(session.id, open).await.map_err(status)? {
            created = take_back(context, share, request, &again, file_id).await?;
        }
        // After "not found" Linux would open whichever file has the name now, without its locks,
        // and tell no program. A previous version is always the same file, and has no locks.
        let would_lose_open = request.contexts.timewarp.is_none() && session.open(open).is_none();
        if is_unknown(&created) && would_lose_open && is_of_linux(context, request) {
            service.lose_open(session.id, open).await.map_err(status)?;
            created = Err(Error::Rejected(Rejection::FileForcedClosed));
        }
    }
    let created = created.inspect_err(|error| report_loss(context, share, &again, error)).map_err(status)?;
    // The open is as durable as it was, which is not said again (observed; MS-SMB2 leaves it to the server).
    // A Mac that has asked for a durable open by its old CreateGuid expects an answer to that.
    Ok(Created { durable: created.durable.filter(|_| file_id.is_none()), ..created })
}

/// One try of a reconnect. The outer error is a fault of the request.
async fn take_back(
    context: &mut Context,
    share: &Arc<Share>,
    request: &CreateRequest<'_>,
    again: &Reconnecting,
    file_id: Option<FileId>,
) -> Result<files::Result<Created>, NtStatus> {
    let Some(seal) = file_id.and_then(seal_of) else {
        return Ok(share.reconnect(&mut context.caller()?, again.clone(), None).await);
    };
    let repeated = repeated_open(request, again, context.is_mac());
    let repeated = repeated.map(|wanted| super::check::with_client_traits(wanted, context, request)).transpose()?;
    Ok(share.reconnect_sealed(&mut context.caller()?, again.clone(), seal, repeated).await)
}

fn is_unknown(created: &files::Result<Created>) -> bool {
    matches!(created, Err(Error::Rejected(Rejection::NoSuchDurableOpen)))
}

/// Logs a refused reconnect. Linux also gets a lease break, so that it drops its cache.
fn report_loss(context: &Context, share: &Share, wanted: &Reconnecting, error: &Error) {
    let path = wanted.path.as_ref().map(ToString::to_string);
    if *error == Error::Rejected(Rejection::FileForcedClosed) {
        if let Some(open) = wanted.open {
            share.note_lost_open(&context.life.service, open, path.as_deref());
        }
        if let Some((session, lease)) = context.session().ok().zip(wanted.lease) {
            context.life.tell_lost_lease(session.home, lease.key);
        }
    } else if *error == Error::Rejected(Rejection::NoSuchDurableOpen) && context.is_of_returned_client() {
        tracing::warn!(
            share = share.config().name,
            path,
            client = context.connection.peer,
            "a returning client asks for an open that the cluster no longer has"
        );
    }
}

/// The first CREATE of an open, as far as its reconnect repeats it (MS-SMB2 3.2.4.4).
fn repeated_open(request: &CreateRequest<'_>, again: &Reconnecting, is_mac: bool) -> Option<Wanted> {
    let kept_options = CreateOptions::WRITE_THROUGH
        | CreateOptions::NO_INTERMEDIATE_BUFFERING
        | CreateOptions::SEQUENTIAL_ONLY
        | CreateOptions::RANDOM_ACCESS
        | CreateOptions::OPEN_FOR_BACKUP_INTENT;
    let v2 = |create_guid| DurableRequest::V2 { create_guid, timeout: Duration::ZERO, persistent: false };
    // Up to macOS 12 a reconnect has zeros for the access and the share mode. The node answers a
    // Mac's open early only if it shares everything, so the share mode is known.
    let (desired, share_access) = if request.desired_access.is_empty() && is_mac {
        (AccessMask::MAXIMUM_ALLOWED, ShareAccess::all())
    } else {
        (super::check::desired_access(request).ok()?, request.share_access)
    };
    Some(Wanted {
        share_access: Some(share_access).filter(|shared| shared.bits() <= 7)?,
        options: request.options & kept_options | CreateOptions::NON_DIRECTORY_FILE,
        lease: Some(again.lease?),
        durable: Some(again.create_guid.map_or(DurableRequest::V1, v2)),
        ..Wanted::new(again.path.clone()?, desired, CreateDisposition::Open)
    })
}
