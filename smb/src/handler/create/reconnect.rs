//! An open that was kept for its client, and is wanted back (MS-SMB2 3.3.5.9.7, 3.3.5.9.12).

use std::sync::Arc;
use std::time::Duration;

use files::{Created, Reconnecting, Share, Wanted};
use lease::DurableRequest;

use crate::handler::names;
use crate::ntstatus::status;
use crate::request::Context;
use crate::server_identity::seal_of;
use crate::wire::NtStatus;
use crate::wire::create::contexts::DurableFlags;
use crate::wire::create::{CreateDisposition, CreateOptions, CreateRequest};
use crate::wire::negotiate::Dialect;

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
    let leases = context.connection.negotiated().is_some_and(|negotiated| negotiated.dialect >= Dialect::SMB_2_1);
    let of_windows = names::path_to_open(&request.name).ok().filter(|_| !context.posix);
    Ok(Some(Reconnecting {
        open: context.identity().reconnected_id(file_id),
        create_guid,
        persistent,
        lease: contexts.lease.filter(|_| leases).map(|lease| lease.request()),
        path: of_windows.map(|(path, _)| path).or_else(|| names::path_for(&request.name, context.posix).ok()),
    }))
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
    let created = match file_id.and_then(seal_of) {
        Some(seal) => {
            let repeated = repeated_open(request, &again)
                .map(|wanted| super::check::with_client_traits(wanted, context, request))
                .transpose()?;
            share.reconnect_sealed(&mut context.caller()?, again, seal, repeated).await
        }
        None => share.reconnect(&mut context.caller()?, again).await,
    };
    // The open is as durable as it was, which is not said again (observed; MS-SMB2 leaves it to the server).
    Ok(Created { durable: None, ..created.map_err(status)? })
}

/// The first CREATE of an open, as far as its reconnect repeats it (MS-SMB2 3.2.4.4).
fn repeated_open(request: &CreateRequest<'_>, again: &Reconnecting) -> Option<Wanted> {
    let kept_options = CreateOptions::WRITE_THROUGH
        | CreateOptions::NO_INTERMEDIATE_BUFFERING
        | CreateOptions::SEQUENTIAL_ONLY
        | CreateOptions::RANDOM_ACCESS
        | CreateOptions::OPEN_FOR_BACKUP_INTENT;
    let v2 = |create_guid| DurableRequest::V2 { create_guid, timeout: Duration::ZERO, persistent: false };
    Some(Wanted {
        share_access: Some(request.share_access).filter(|shared| shared.bits() <= 7)?,
        options: request.options & kept_options | CreateOptions::NON_DIRECTORY_FILE,
        lease: Some(again.lease?),
        durable: Some(again.create_guid.map_or(DurableRequest::V1, v2)),
        ..Wanted::new(again.path.clone()?, super::check::desired_access(request).ok()?, CreateDisposition::Open)
    })
}
