//! CREATE (MS-SMB2 3.3.5.9).

mod apple;
mod check;
mod open;
mod reconnect;
mod respond;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use files::{CreateAction, Created, Share};

use self::open::Refused;
pub(super) use self::respond::without_file;
use super::{Answer, malformed, posix, repeats};
use crate::limits::Refusal;
use crate::open::Open;
use crate::request::Context;
use crate::wire::apple::ServerQuery;
use crate::wire::create::CreateDisposition::{Overwrite, OverwriteIf, Supersede};
use crate::wire::create::CreateRequest;
use crate::wire::create::contexts::RawContext;
use crate::wire::negotiate::Dialect;
use crate::wire::{self, FileId, NtStatus};

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let created = create(context, message).await;
    context.relate(created.as_ref().map(|(created, ..)| created.open.id).map_err(Refused::status));
    match created {
        Ok((created, request, extension)) => {
            let name = if context.posix { wire::posix::TAG } else { wire::apple::CONTEXT };
            let extension = extension.as_deref().map(|data| RawContext { name, data });
            respond::response(&created, &request.contexts, context.identity()).encode_with(extension, out);
        }
        Err(Refused::AtLink { link, unparsed }) => {
            let is_311 = context.connection.negotiated().is_some_and(|negotiated| negotiated.dialect == Dialect::SMB_3_1_1);
            link.encode_error(&unparsed, is_311, out);
            return Ok(NtStatus::STOPPED_ON_SYMLINK);
        }
        Err(Refused::DoneBefore) => {
            context.relate_as_done();
            without_file(FileId::default()).encode(out);
        }
        Err(Refused::With(status)) => return Err(status),
    }
    Ok(NtStatus::SUCCESS)
}

/// The share as this request sees it. It also notes the kind of the client, and whether the request
/// uses the POSIX extensions.
fn share_for(context: &mut Context, request: &CreateRequest<'_>) -> Result<Arc<Share>, NtStatus> {
    let tree = context.tree()?;
    let (share, is_negotiated) = (tree.share()?, context.connection.negotiated().is_some_and(|negotiated| negotiated.posix));
    context.posix = is_negotiated && wire::posix::requested_mode(&request.contexts).map_err(malformed)?.is_some();
    if !context.posix {
        if let Some(negotiated) = context.connection.negotiated() {
            context.session()?.client_traits.note_create(negotiated, &request.contexts);
        }
        return Ok(Arc::clone(share));
    }
    if !share.config().unix_files {
        tracing::debug!(share = share.config().name, "a client asks for the POSIX extensions, which need the key unix_files");
        return Err(NtStatus::NOT_SUPPORTED);
    }
    tree.posix_share(context.life.config.accounts()).cloned()
}

/// Also returns the data of the response's POSIX context, or the answer to a Mac's query.
async fn create<'m>(context: &mut Context, message: &'m [u8]) -> Result<(Created, CreateRequest<'m>, Option<Vec<u8>>), Refused> {
    let request = CreateRequest::decode(message).map_err(malformed)?;
    let (tree, share) = (context.tree()?, &share_for(context, &request)?);
    if context.session()?.open_count() >= context.life.config.limits.opens_per_session_max {
        context.connection.refuse(Refusal::OpensPerSession, "a session has too many opens");
        return Err(NtStatus::INSUFFICIENT_RESOURCES.into());
    }
    let query = ServerQuery::find(&request.contexts).map_err(malformed)?;
    let _reservation = match &request.contexts.durable_v2 {
        Some(durable) => {
            let is_replay = context.header.flags.contains(wire::HeaderFlags::REPLAY);
            let refusal = if is_replay { NtStatus::FILE_NOT_AVAILABLE } else { NtStatus::DUPLICATE_OBJECTID };
            Some(context.session()?.running_creates.reserve(durable.create_guid).await.ok_or(refusal)?)
        }
        None => None,
    };
    let standing = *tree.standing.lock();
    let is_of_linux = context.connection.has_negotiated_posix();
    let may_be_repeated = request.contexts.durable_v2.is_some() || is_of_linux && request.contexts.durable;
    let may_be_repeated_overwrite = may_be_repeated && matches!(request.disposition, Some(Supersede | Overwrite | OverwriteIf));
    let _running = may_be_repeated_overwrite.then_some(context.session()?).map(|session| session.running_creates.begin_overwrite());
    let again = match reconnect::wanted(context, &request)? {
        None if context.is_of_returned_client() => Box::pin(reconnect::wanted_by_old_guid(context, &request)).await?,
        again => again,
    };
    // The lock keeps other requests from borrowing the open or giving it back during its reconnect.
    let mut loan = match again.as_ref().and_then(|again| again.open) {
        Some(open) => Some(context.session()?.borrowed_opens.loan_of(open).lock_owned().await),
        None => None,
    };
    context.borrowed.extend(loan.as_ref().and_then(|loan| loan.open.clone()));
    let created = match again {
        Some(again) => reconnect::answer(context, share, &request, again).await?,
        None if context.client_repeats_requests() && Box::pin(repeats::was_done_before(context, share, &request)).await? => {
            return Err(Refused::DoneBefore);
        }
        None => open::open(context, share, &request).await?,
    };
    if let Some(loan) = &mut loan {
        loan.open = None;
    }
    let open = Arc::new(Open::new(Arc::clone(&created.open), tree.id, context.header.channel_sequence()));
    open.may_have_record.store(context.is_of_returned_client() && context.client_repeats_requests(), Ordering::Relaxed);
    // Linux creates most files with an overwriting disposition. The node does not track the
    // delivery of those replies, because that would cost a task for each new file.
    let is_new_file_of_linux = is_of_linux && created.action == CreateAction::Created;
    if may_be_repeated_overwrite && !is_new_file_of_linux {
        context.confirm_on_delivery(&open);
    }
    if let Err(status) = context.session()?.add_open(open) {
        // The session or the tree connect has ended meanwhile.
        if status == NtStatus::USER_SESSION_DELETED && created.open.is_kept() {
            // The table keeps the open when the session ends, and the client will reconnect or
            // replay it. A close could reach the table first, and would take the handle away.
            created.open.closed.cancel();
        } else {
            created.open.release(&mut context.caller()?).await.ok();
        }
        return Err(status.into());
    }
    tree.note_open_since(standing);
    drop(loan);
    if created.action == CreateAction::Created && created.open.is_through_link() {
        tree.saving.note_made(&created.open.path());
    }
    if created.action == CreateAction::Created && context.client_repeats_requests() && context.is_of_returned_client() {
        Box::pin(repeats::note_created(context, share, &request)).await;
    }
    let extension = match query {
        _ if context.posix => Box::pin(posix::attributes(&mut context.caller()?, &created.open))
            .await
            // The client has its open already, and gets this error when it asks for the attributes.
            .inspect_err(|error| tracing::debug!(%error, "cannot read the mode and the owners for a CREATE response"))
            .ok()
            .map(|(attributes, _)| attributes.context()),
        Some(query) => apple::answer(context, share, query),
        None => None,
    };
    Ok((created, request, extension))
}
