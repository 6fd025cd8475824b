//! CREATE (MS-SMB2 3.3.5.9).

mod apple;
mod check;
mod reconnect;
mod respond;

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use files::{Created, Share};

use super::{Answer, malformed};
use crate::limits::Refusal;
use crate::ntstatus::status;
use crate::open::Open;
use crate::request::Context;
use crate::wire::NtStatus;
use crate::wire::apple::ServerQuery;
use crate::wire::create::CreateRequest;
use crate::wire::create::contexts::RawContext;

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let created = create(context, message).await;
    context.relate(created.as_ref().map(|(created, ..)| created.open.id).map_err(|status| *status));
    let (created, request, apple) = created?;
    let apple = apple.as_deref().map(|data| RawContext { name: crate::wire::apple::CONTEXT, data });
    respond::response(&created, &request.contexts, context.identity()).encode_with(apple, out);
    Ok(NtStatus::SUCCESS)
}

/// Also returns the answer to a Mac's question about the server.
async fn create<'m>(context: &mut Context, message: &'m [u8]) -> Result<(Created, CreateRequest<'m>, Option<Vec<u8>>), NtStatus> {
    let request = CreateRequest::decode(message).map_err(malformed)?;
    let tree = context.tree()?;
    let share = tree.share()?;
    if context.session()?.open_count() >= context.life.config.limits.opens_per_session_max {
        context.connection.refuse(Refusal::OpensPerSession, "a session has too many opens");
        return Err(NtStatus::INSUFFICIENT_RESOURCES);
    }
    let query = ServerQuery::find(&request.contexts).map_err(malformed)?;
    let created = match reconnect::wanted(context, &request)? {
        Some(again) => reconnect::answer(context, share, &request, again).await?,
        None => open(context, share, &request).await?,
    };
    let open = Open::new(Arc::clone(&created.open), tree.id, context.header.channel_sequence());
    if let Err(status) = context.session()?.add_open(Arc::new(open)) {
        // The session or the tree connect has ended meanwhile.
        if status == NtStatus::USER_SESSION_DELETED && created.open.is_kept() {
            // The table keeps the open when the session ends, and the client will reconnect or
            // replay it. A close could reach the table first, and would take the handle away.
            created.open.closed.cancel();
        } else {
            Box::pin(created.open.release(&mut context.caller()?)).await.ok();
        }
        return Err(status);
    }
    let apple = match query {
        Some(query) => Box::pin(apple::answer(context, share, query)).await,
        None => None,
    };
    Ok((created, request, apple))
}

async fn open(context: &mut Context, share: &Arc<Share>, request: &CreateRequest<'_>) -> Result<Created, NtStatus> {
    let wanted = check::check(context, request)?;
    if let Some(time) = request.contexts.timewarp {
        let seconds =
            time.to_system().and_then(|time| time.duration_since(UNIX_EPOCH).ok()).ok_or(NtStatus::OBJECT_NAME_NOT_FOUND)?;
        return Box::pin(share.open_version(&mut context.caller()?, wanted, seconds.as_secs().cast_signed())).await.map_err(status);
    }
    context.begin_opening(wanted.lease.map(|lease| lease.key))?;
    if let Some(guid) = wanted.create_guid() {
        // It can be asked for again on another connection, and is found by its CreateGuid.
        context.outlive_connection()?;
        if wanted.replay {
            context.life.tell_use(context.session()?.client, guid).await;
        }
    }
    share.open(&mut context.caller()?, wanted).await.map_err(status)
}
