//! CLOSE (MS-SMB2 3.3.5.10).

use files::Stat;

use super::{Answer, malformed};
use crate::ntstatus::status;
use crate::request::Context;
use crate::wire::close::{CloseFlags, CloseRequest, CloseResponse};
use crate::wire::create::FileAttributes;
use crate::wire::{FileTime, NtStatus};

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = CloseRequest::decode(message).map_err(malformed)?;
    let open = context.open(request.file_id)?;
    let mut response = CloseResponse::default();
    if request.flags.contains(CloseFlags::POSTQUERY_ATTRIB)
        && let Ok(stat) = open.stat(&mut context.caller()?).await
    {
        response = response_of(&stat);
    }
    let id = open.id;
    drop(open);
    // A rename may have moved the open to another stream since it was looked up.
    let open = context.session()?.remove_open(id).or_else(|| context.borrowed_open(id)).ok_or(NtStatus::FILE_CLOSED)?.into_file();
    open.close(&mut context.caller()?).await.map_err(status)?;
    response.encode(out);
    Ok(NtStatus::SUCCESS)
}

fn response_of(stat: &Stat) -> CloseResponse {
    CloseResponse {
        flags: CloseFlags::POSTQUERY_ATTRIB,
        creation_time: FileTime::from_system(stat.created),
        last_access_time: FileTime::from_system(stat.accessed),
        last_write_time: FileTime::from_system(stat.written),
        change_time: FileTime::from_system(stat.changed),
        allocation_size: stat.allocated,
        end_of_file: stat.size,
        attributes: FileAttributes::from_bits_retain(stat.attributes.bits()),
    }
}
