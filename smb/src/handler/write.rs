//! WRITE (MS-SMB2 3.3.5.13) and FLUSH (MS-SMB2 3.3.5.11).

use files::WriteAt;
use lease::OpenId;

use super::{Answer, malformed, transfer};
use crate::ntstatus::status;
use crate::request::Context;
use crate::wire::create::CreateOptions;
use crate::wire::flush::FlushRequest;
use crate::wire::simple::Empty;
use crate::wire::write::{WriteFlags, WriteRequest, WriteResponse};
use crate::wire::{NtStatus, apple};

/// The offset of a write to wherever the file ends (MS-FSA 2.1.5.4).
const AT_THE_END: u64 = u64::MAX;

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = WriteRequest::decode(message).map_err(malformed)?;
    let open = context.open(request.file_id)?;
    let count = u32::try_from(request.data.len()).map_err(|_| NtStatus::INVALID_PARAMETER)?;
    transfer::check(context, count)?;
    let at = if request.offset == AT_THE_END { WriteAt::End } else { WriteAt::Offset(request.offset) };
    let through = request.flags.contains(WriteFlags::WRITE_THROUGH) || open.mode().contains(CreateOptions::WRITE_THROUGH);
    context.end_truncation(&open).await?;
    let data = context.keep(request.data);
    open.write(&mut context.caller()?, at, data, through).await.map_err(status)?;
    WriteResponse { count }.encode(out);
    Ok(NtStatus::SUCCESS)
}

pub(super) async fn flush(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = FlushRequest::decode(message).map_err(malformed)?;
    let is_full = context.is_mac() && apple::is_full_sync(message);
    let open = context.open(request.file_id)?;
    open.flush_with(&mut context.caller()?, is_full).await.map_err(status)?;
    Empty::default().encode(out);
    Ok(NtStatus::SUCCESS)
}

/// A FLUSH of Linux through an open that its session cannot borrow.
pub(super) async fn flush_left_open(context: &mut Context, open: OpenId, out: &mut Vec<u8>) -> Answer {
    let tree = context.tree()?;
    tree.share()?.flush_left_open(&mut context.caller()?, open).await.map_err(status)?;
    Empty::default().encode(out);
    Ok(NtStatus::SUCCESS)
}
