//! CHANGE_NOTIFY (MS-SMB2 3.3.5.19): waits until something happens in a directory.

use files::Notification;

use super::{Answer, malformed, transfer};
use crate::ntstatus::status;
use crate::request::Context;
use crate::wire::NtStatus;
use crate::wire::buffer::BufferResponse;
use crate::wire::change_notify::{ChangeNotifyFlags, ChangeNotifyRequest, encode_changes};

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = ChangeNotifyRequest::decode(message).map_err(malformed)?;
    transfer::check(context, request.output_length)?;
    let open = context.open(request.file_id)?;
    let (limit, tree) = (request.output_length as usize, request.flags.contains(ChangeNotifyFlags::WATCH_TREE));
    let watch = open.watch(&mut context.caller()?, tree, request.filter, limit).await.map_err(status)?;
    let mut is_pending = false;
    let told = loop {
        let told = match watch.try_next() {
            Some(told) => told,
            None if context.cancel.is_cancelled() => return Err(NtStatus::CANCELLED),
            // Nothing behind it in its compound is held up until something happens somewhere: Windows says so, and not very politely.
            None if !context.is_last() => return Err(NtStatus::INTERNAL_ERROR),
            None => {
                if !std::mem::replace(&mut is_pending, true) {
                    context.pend()?;
                }
                tokio::select! {
                    biased;
                    told = watch.next() => told,
                    () = open.closed.cancelled() => return Ok(empty(NtStatus::NOTIFY_CLEANUP, out)),
                    () = context.cancel.cancelled() => return Err(NtStatus::CANCELLED),
                }
            }
        };
        if let Some(shown) = open.shown(&mut context.caller()?, told).await.map_err(status)? {
            break shown;
        }
    };
    let data = match told {
        Notification::Changes(changes) => encode_changes(&changes, limit.min(watch.budget())),
        Notification::TooMany => None,
        Notification::Ended => return Err(NtStatus::DELETE_PENDING),
    };
    let Some(data) = data else { return Ok(empty(NtStatus::NOTIFY_ENUM_DIR, out)) };
    BufferResponse { data: &data }.encode(out);
    Ok(NtStatus::SUCCESS)
}

fn empty(status: NtStatus, out: &mut Vec<u8>) -> NtStatus {
    BufferResponse::default().encode(out);
    status
}
