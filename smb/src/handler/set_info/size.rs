//! FileEndOfFileInformation and FileAllocationInformation (MS-FSA 2.1.5.15.5, 2.1.5.15.1).

use std::sync::Arc;

use lease::Operation;
use smb_files::{Handle, Kind, Result as FileResult};

use crate::connection::Context;
use crate::handler::operate;
use crate::handler::write::{FILE_BYTES_MAX, check_room};
use crate::notify::Event;
use crate::open::Open;
use crate::wire::NtStatus;

/// What the host keeps for a file comes in pieces of so many bytes, as far as locks are concerned.
const UNIT_BYTES: u64 = 4096;

pub(super) async fn set_end(context: &mut Context, open: &Arc<Open>, bytes: u64) -> Result<(), NtStatus> {
    resize(context, open, bytes, |handle, bytes| {
        check_room(handle, bytes, 0)?;
        handle.set_len(bytes)
    })
    .await
}

pub(super) async fn set_allocation(context: &mut Context, open: &Arc<Open>, bytes: u64) -> Result<(), NtStatus> {
    resize(context, open, bytes, Handle::allocate).await
}

async fn resize(
    context: &mut Context,
    open: &Arc<Open>,
    bytes: u64,
    change: fn(&Handle, u64) -> FileResult<()>,
) -> Result<(), NtStatus> {
    if open.handle.kind() == Kind::Directory || bytes > FILE_BYTES_MAX {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    let operation = Operation::Resize { allocation: Some(bytes.next_multiple_of(UNIT_BYTES)) };
    operate::change(context, open, &operation, move |handle| change(handle, bytes)).await?;
    open.share.changes.tell(&[Event::written(&open.handle)]);
    Ok(())
}
