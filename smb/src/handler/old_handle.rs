//! A request through an open that Linux has not reconnected after a failover (docs/stranded.md).
//!
//! Linux reconnects an open before a read or a write. It sends a lock, an unlock, a flush or a
//! control with the old FileId, so the session borrows the open for that request.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use lease::{OldHandle, OpenId, Seal};

use super::{Answer, answer_command, write};
use crate::ntstatus::status;
use crate::open::Open;
use crate::request::Context;
use crate::wire::{Command, NtStatus};

/// How often a request checks whether its client has reclaimed an orphan.
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// A request fails after this time without that reclaim.
const RECLAIM_AWAITED: Duration = Duration::from_secs(5);

/// The future is boxed, because it calls the handlers again, and they may miss a second open.
pub(super) fn answer<'a>(
    context: &'a mut Context,
    id: OpenId,
    seal: Option<Seal>,
    message: &'a [u8],
    out: &'a mut Vec<u8>,
) -> BoxFuture<'a, Answer> {
    Box::pin(answer_with_loan(context, id, seal, message, out))
}

async fn answer_with_loan(context: &mut Context, id: OpenId, seal: Option<Seal>, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let session = Arc::clone(context.session()?);
    let shared_loan = session.borrowed_opens.loan_of(id);
    let mut loan = shared_loan.lock().await;
    // A reconnect may have run beside this request.
    if session.open(id).is_none() && loan.open.is_none() {
        loan.open = borrow(context, id, seal).await?;
    }
    let Some(open) = loan.open.clone() else {
        drop(loan);
        return answer_without_loan(context, id, seal, message, out).await;
    };
    loan.users += 1;
    drop(loan);
    context.borrowed.push(open);
    let answered = super::answer(context, message, out).await;
    context.borrowed.pop();
    let mut loan = shared_loan.lock().await;
    loan.users -= 1;
    if loan.users == 0
        && let Some(open) = loan.open.take()
        && !open.closed.is_cancelled()
    {
        context.life.service.give_back(session.id, &open).await;
    }
    answered
}

/// None if the table has no stranded open of this client with that id.
async fn borrow(context: &mut Context, id: OpenId, seal: Option<Seal>) -> Result<Option<Arc<Open>>, NtStatus> {
    let service = Arc::clone(&context.life.service);
    let tree = context.tree()?;
    let share = tree.share()?;
    match service.old_handle(context.session()?.id, id).await.map_err(status)? {
        Some(OldHandle::Stranded { file, paths, share: opened_through, is_posix }) if opened_through == share.config().share => {
            let share = if is_posix { tree.posix_share(context.life.config.accounts())? } else { share };
            let file = share.borrow_open(&mut context.caller()?, id, seal, &file, paths).await.map_err(status)?;
            Ok(Some(Arc::new(Open::new(file, tree.id, context.header.channel_sequence()))))
        }
        Some(OldHandle::Lost(path)) => {
            share.note_lost_open(&service, id, path.as_deref());
            Err(NtStatus::FILE_FORCED_CLOSED)
        }
        Some(OldHandle::Stranded { .. }) | None => Ok(None),
    }
}

/// Answers a request whose open is reconnected by now, is an orphan, or was kept by older rules.
async fn answer_without_loan(context: &mut Context, id: OpenId, seal: Option<Seal>, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let session = Arc::clone(context.session()?);
    if session.open(id).is_none() && context.is_of_returned_linux() {
        if context.header.command == Command::Flush {
            return write::flush_left_open(context, id, out).await;
        }
        // Only its reconnect can bring an orphan back, and Linux sends that right after its return.
        let may_be_reclaimed = seal.is_some() && context.header.command != Command::Close;
        while may_be_reclaimed && session.open(id).is_none() && context.begun.elapsed() < RECLAIM_AWAITED {
            context.cancel.run_until_cancelled(tokio::time::sleep(LOOK_EVERY)).await.ok_or(NtStatus::CANCELLED)?;
        }
    }
    if session.open(id).is_some() {
        return super::answer(context, message, out).await;
    }
    // Each handler has its own status for a missing open.
    let answered = answer_command(context, message, out).await;
    context.missing_open = None;
    answered
}
