//! READ (MS-SMB2 3.3.5.12).

use std::sync::Arc;

use lease::{ByteRange, Operation};
use smb_files::Kind;

use super::{Answer, malformed, operate, transfer};
use crate::connection::Context;
use crate::ntstatus::of_file;
use crate::open::Open;
use crate::share::shortly_if;
use crate::wire::NtStatus;
use crate::wire::create::AccessMask;
use crate::wire::read::{RESPONSE_LENGTH, ReadRequest, ReadResponse};

/// The offset behind the last byte that can be read: offsets are signed where files are kept (MS-FSA 2.1.5.3).
const END_MAX: u64 = i64::MAX.unsigned_abs();

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = ReadRequest::decode(message).map_err(malformed)?;
    let open = context.open(request.file_id)?;
    transfer::check(context, request.length)?;
    check(&open, &request)?;
    let count = if request.length == 0 { 0 } else { read(context, &open, &request, out).await? };
    if count < request.minimum_count || count == 0 && request.length > 0 {
        return Err(NtStatus::END_OF_FILE);
    }
    open.set_position(request.offset.saturating_add(u64::from(count)));
    if count == 0 {
        ReadResponse { data: &[] }.encode(out);
    }
    Ok(NtStatus::SUCCESS)
}

/// What can be said without looking at the file.
fn check(open: &Open, request: &ReadRequest) -> Result<(), NtStatus> {
    if open.handle.kind() == Kind::Directory {
        return Err(NtStatus::INVALID_DEVICE_REQUEST);
    }
    if !open.access.intersects(AccessMask::READ_DATA | AccessMask::EXECUTE) {
        return Err(NtStatus::ACCESS_DENIED);
    }
    let end = request.offset.checked_add(u64::from(request.length));
    if end.is_none_or(|end| end > END_MAX) { Err(NtStatus::INVALID_PARAMETER) } else { Ok(()) }
}

/// Reads when nobody has anything of it that is not written yet: to where it is sent from. Returns how many bytes there were; for none the response is not
/// begun.
async fn read(context: &mut Context, open: &Arc<Open>, request: &ReadRequest, out: &mut Vec<u8>) -> Result<u32, NtStatus> {
    let range = ByteRange::new(request.offset, u64::from(request.length));
    operate::ask(context, open, &Operation::Read { range: Some(range) }).await?;
    let handle = Arc::clone(&open.handle);
    let length = usize::try_from(request.length).map_err(|_| NtStatus::INVALID_PARAMETER)?;
    let begins = out.len();
    let mut response = context.connection.life.buffers.take(begins + RESPONSE_LENGTH + length);
    response.extend_from_slice(out);
    let volume = handle.volume().clone();
    let read = move || {
        ReadResponse::begin(&mut response, u32::try_from(length).unwrap_or(u32::MAX));
        let read = handle.read_into(&mut response, length, range.offset);
        if !matches!(read, Ok(count) if count > 0) {
            response.truncate(begins);
        }
        Ok((response, read))
    };
    let read = shortly_if(length <= transfer::SHORT_MAX, &volume, read).await;
    let (response, read) = read.map_err(of_file)?;
    *out = response;
    let count = read.map_err(of_file)?;
    let count = u32::try_from(count).map_err(|_| NtStatus::INVALID_PARAMETER)?;
    if count > 0 {
        ReadResponse::set_length(out, begins, count);
    }
    Ok(count)
}
