//! READ (MS-SMB2 3.3.5.12).

use std::sync::Arc;

use super::{Answer, malformed, transfer};
use crate::ntstatus::status;
use crate::request::Context;
use crate::wire::NtStatus;
use crate::wire::read::{RESPONSE_LENGTH, ReadRequest, ReadResponse};

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = ReadRequest::decode(message).map_err(malformed)?;
    let open = context.open(request.file_id)?;
    transfer::check(context, request.length)?;
    let (buffers, begins, length) = (Arc::clone(&context.life.buffers), out.len(), request.length as usize);
    // The data is read to where it is sent from.
    let buffer = || {
        let mut response = buffers.take(begins + RESPONSE_LENGTH + length);
        response.extend_from_slice(out);
        ReadResponse::begin(&mut response, request.length);
        response
    };
    let (response, count) = open.read(&mut context.caller()?, request.offset, length, buffer).await.map_err(status)?;
    let count = u32::try_from(count).map_err(|_| NtStatus::INVALID_PARAMETER)?;
    if count < request.minimum_count || count == 0 && request.length > 0 {
        buffers.give_back(response);
        return Err(NtStatus::END_OF_FILE);
    }
    open.note_position(request.offset.saturating_add(u64::from(count)));
    if count == 0 {
        ReadResponse { data: &[] }.encode(out);
    } else {
        *out = response;
        ReadResponse::set_length(out, begins, count);
    }
    Ok(NtStatus::SUCCESS)
}
