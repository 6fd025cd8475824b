//! An open that was kept for its client, and is wanted back (MS-SMB2 3.3.5.9.7, 3.3.5.9.12).

use files::Reconnecting;

use crate::handler::names;
use crate::request::Context;
use crate::wire::NtStatus;
use crate::wire::create::CreateRequest;
use crate::wire::create::contexts::DurableFlags;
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
    Ok(Some(Reconnecting {
        open: context.identity().reconnected_id(file_id),
        create_guid,
        persistent,
        lease: contexts.lease.filter(|_| leases).map(|lease| lease.request()),
        path: names::path_to_open(&request.name).map(|(path, _)| path).or_else(|_| names::path(&request.name)).ok(),
    }))
}
