//! WRITE (MS-SMB2 3.3.5.13) and FLUSH (MS-SMB2 3.3.5.11).

use std::sync::Arc;

use lease::{ByteRange, Operation};
use smb_files::{Attributes, Error, Handle, Kind, Result as FileResult, Stat, SyncMark};

use super::{Answer, malformed, operate, transfer};
use crate::connection::Context;
use crate::notify::Event;
use crate::ntstatus::of_file;
use crate::open::Open;
use crate::share::blocking;
use crate::wire::NtStatus;
use crate::wire::create::{AccessMask, CreateOptions};
use crate::wire::flush::FlushRequest;
use crate::wire::simple::Empty;
use crate::wire::write::{WriteFlags, WriteRequest, WriteResponse};

/// The most bytes that a file can have, as on a volume of Windows with clusters of 4 KiB: clients are made for that (MS-FSA 2.1.5.4 has
/// STATUS_INVALID_PARAMETER for what is beyond the volume's limit).
pub(super) const FILE_BYTES_MAX: u64 = (1 << 44) - (64 << 10);
/// The offset of a write to wherever the file ends (MS-FSA 2.1.5.4).
const AT_THE_END: u64 = u64::MAX;

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = WriteRequest::decode(message).map_err(malformed)?;
    let open = context.open(request.file_id)?;
    let count = u32::try_from(request.data.len()).map_err(|_| NtStatus::INVALID_PARAMETER)?;
    transfer::check(context, count)?;
    check(&open, &request)?;
    if count > 0 {
        write(context, &open, &request).await?;
    }
    WriteResponse { count }.encode(out);
    Ok(NtStatus::SUCCESS)
}

/// Whether an open may only append. It may say so by its offset; where it names another, the data goes there all the same, as with Windows
/// (smb2.rw.append): who may append may fill a file, and clients count on being written to where they said.
fn only_appends(open: &Open) -> bool {
    !open.access.contains(AccessMask::WRITE_DATA)
}

/// What can be said without looking at the file.
fn check(open: &Open, request: &WriteRequest<'_>) -> Result<(), NtStatus> {
    if open.handle.kind() == Kind::Directory {
        return Err(NtStatus::INVALID_DEVICE_REQUEST);
    }
    if !open.access.intersects(AccessMask::WRITE_DATA | AccessMask::APPEND_DATA) {
        return Err(NtStatus::ACCESS_DENIED);
    }
    if request.offset == AT_THE_END && only_appends(open) {
        return Ok(());
    }
    let end = request.offset.checked_add(request.data.len() as u64);
    let max = if request.data.is_empty() { i64::MAX.unsigned_abs() } else { FILE_BYTES_MAX };
    if end.is_none_or(|end| end > max) { Err(NtStatus::INVALID_PARAMETER) } else { Ok(()) }
}

async fn write(context: &mut Context, open: &Arc<Open>, request: &WriteRequest<'_>) -> Result<(), NtStatus> {
    let through = is_through(open, request.flags);
    let available = open.share.config.continuously_available;
    if through || request.data.len() > transfer::SHORT_MAX {
        context.expect_disk();
    }
    let (offset, data) = (request.offset, context.keep(request.data));
    // Where the end is shows when it is written: until then it may be anywhere.
    let range = (offset != AT_THE_END).then_some(ByteRange::new(offset, data.len() as u64));
    let operation = Operation::Write { range };
    let end = operate::change(context, open, &operation, move |handle| {
        let mark = handle.sync_mark();
        let offset = if offset == AT_THE_END {
            handle.append(&data)?
        } else {
            check_room(handle, offset, data.len() as u64)?;
            handle.write_at(&data, offset)?;
            offset
        };
        if available && handle.has_new_name() {
            handle.flush_with_names()?;
        } else if through {
            handle.flush()?;
        }
        // The sync of another request may have received the error of this write.
        handle.check_syncs_since(mark)?;
        Ok(offset.saturating_add(data.len() as u64))
    });
    let end = end.await?;
    open.set_position(end);
    open.share.changes.tell(&[Event::written(&open.handle)]);
    Ok(())
}

/// Whether data has to be on disk before it is answered for: where the request says so or the open does, and on a share that is to
/// survive its node (LS-186).
pub(super) fn is_through(open: &Open, flags: WriteFlags) -> bool {
    flags.contains(WriteFlags::WRITE_THROUGH)
        || open.options.contains(CreateOptions::WRITE_THROUGH)
        || open.share.config.continuously_available
}

/// Checks whether there is room for data behind the end of a file, and for what would lie in between. The host would leave a hole there; clients
/// know files that take the room that they say they have, unless they are sparse.
pub(super) fn check_room(handle: &Handle, offset: u64, length: u64) -> FileResult<()> {
    if offset <= handle.size()? {
        return Ok(());
    }
    let Stat { size, attributes, .. } = handle.stat()?;
    if attributes.contains(Attributes::SPARSE) {
        return Ok(());
    }
    let end = offset.checked_add(length).ok_or(Error::InvalidParameter)?;
    let space = handle.volume().space()?;
    let available = space.available_units.saturating_mul(space.unit_bytes);
    if end - size > available { Err(Error::DiskFull) } else { Ok(()) }
}

/// FLUSH: what this client has written is on disk when it is answered, and what others have not written yet is waited for.
pub(super) async fn flush(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = FlushRequest::decode(message).map_err(malformed)?;
    let open = context.open(request.file_id)?;
    // The rights to add a file or a directory have the same bits (MS-FSA 2.1.5.7).
    if !open.access.intersects(AccessMask::WRITE_DATA | AccessMask::APPEND_DATA) {
        return Err(NtStatus::ACCESS_DENIED);
    }
    if open.handle.kind() == Kind::File {
        operate::ask(context, &open, &Operation::Read { range: None }).await?;
    }
    let handle = Arc::clone(&open.handle);
    context.expect_disk();
    let available = open.share.config.continuously_available;
    if available {
        context.connection.life.follow_rename(&open).await;
    }
    // After a failed sync the host may have discarded answered writes, unless each of them was synced before its answer.
    let mark = if is_through(&open, WriteFlags::empty()) { handle.sync_mark() } else { SyncMark::default() };
    let flush = move || {
        if available { handle.flush_with_names() } else { handle.flush() }?;
        handle.check_syncs_since(mark)
    };
    blocking(flush).await.map_err(of_file)?;
    Empty::default().encode(out);
    Ok(NtStatus::SUCCESS)
}
