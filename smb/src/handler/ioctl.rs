//! IOCTL (MS-SMB2 3.3.5.15): the controls that clients of a share of files can not do without. All else is refused as by a file system
//! that has no such control (MS-FSA 2.1.5.10).

mod copy;
mod interfaces;
mod ranges;
mod snapshots;
mod testing;
mod validate;

use std::time::Duration;

use super::{Answer, malformed, reparse, transfer};
use crate::ntstatus::status;
use crate::open::Open;
use crate::request::Context;
use crate::wire::ioctl::{IS_FSCTL, IoctlRequest, IoctlResponse, ResiliencyRequest, codes};
use crate::wire::negotiate::Dialect;
use crate::wire::{FileId, NtStatus};

/// COMPRESSION_FORMAT_NONE (MS-FSCC 2.3.18).
const UNCOMPRESSED: u16 = 0;
/// Bytes of FILE_OBJECTID_BUFFER, type 1 (MS-FSCC 2.1.3.1).
const OBJECT_ID_BYTES: u32 = 64;

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = IoctlRequest::decode(message).map_err(malformed)?;
    if request.flags != IS_FSCTL {
        return Err(NtStatus::NOT_SUPPORTED);
    }
    let input = u32::try_from(request.input.len()).map_err(|_| NtStatus::INVALID_PARAMETER)?;
    transfer::check(context, input.max(request.max_input.saturating_add(request.max_output)))?;
    // About the connection and nothing else: it comes without a session.
    if request.code == codes::TEST_FORCE_UNACKED_TIMEOUT {
        testing::lose_unacknowledged(context)?;
        IoctlResponse { code: request.code, file_id: request.file_id, output: &[] }.encode(out);
        return Ok(NtStatus::SUCCESS);
    }
    context.tree()?;
    let (output, named): (Output, FileId) = match request.code {
        codes::VALIDATE_NEGOTIATE_INFO | codes::QUERY_NETWORK_INTERFACE_INFO if request.file_id != FileId::RELATED => {
            // They are about the connection, and about no open (MS-SMB2 3.3.5.15).
            return Err(NtStatus::INVALID_PARAMETER);
        }
        codes::VALIDATE_NEGOTIATE_INFO => (validate::answer(context, &request)?.into(), request.file_id),
        codes::QUERY_NETWORK_INTERFACE_INFO => (Box::pin(interfaces::answer(context, &request)).await?.into(), request.file_id),
        // Nothing here is in a namespace of DFS (MS-SMB2 3.3.5.15.2).
        codes::DFS_GET_REFERRALS | codes::DFS_GET_REFERRALS_EX => return Err(NtStatus::FS_DRIVER_REQUIRED),
        codes::PIPE_WAIT => return Err(NtStatus::OBJECT_NAME_NOT_FOUND),
        _ => {
            let open = context.open(request.file_id)?;
            (of_open(context, &open, &request).await?, context.identity().sealed_id(open.id, open.seal))
        }
    };
    if output.bytes.len() as u64 > u64::from(request.max_output) {
        return Err(NtStatus::BUFFER_TOO_SMALL);
    }
    IoctlResponse { code: request.code, file_id: named, output: &output.bytes }.encode(out);
    Ok(output.status)
}

/// What a control comes to. Some have an output even with an error (MS-SMB2 3.3.4.4).
struct Output {
    status: NtStatus,
    bytes: Vec<u8>,
}

impl From<Vec<u8>> for Output {
    fn from(bytes: Vec<u8>) -> Output {
        Output { status: NtStatus::SUCCESS, bytes }
    }
}

/// Carries out a control of an open.
async fn of_open(context: &mut Context, open: &Open, request: &IoctlRequest<'_>) -> Result<Output, NtStatus> {
    let has_reparse_points = open.share.shows_specials(context.posix);
    let bytes = match request.code {
        codes::SRV_COPYCHUNK | codes::SRV_COPYCHUNK_WRITE => return copy::copy(context, open, request).await,
        codes::QUERY_ALLOCATED_RANGES => return ranges::allocated(context, open, request).await,
        codes::LMR_REQUEST_RESILIENCY => make_resilient(context, open, request.input).await?,
        codes::CREATE_OR_GET_OBJECT_ID | codes::GET_OBJECT_ID => object_id(context, open, request.max_output)?,
        codes::SRV_REQUEST_RESUME_KEY => copy::resume_key(context, open, request.max_output)?,
        codes::SRV_ENUMERATE_SNAPSHOTS => snapshots::list(context, open, request.max_output).await?,
        codes::SET_ZERO_DATA => ranges::zero(context, open, request.input).await?,
        codes::SET_SPARSE => ranges::set_sparse(context, open, request.input).await?,
        codes::GET_COMPRESSION => UNCOMPRESSED.to_le_bytes().to_vec(),
        codes::SET_COMPRESSION => set_compression(request.input)?,
        codes::GET_REPARSE_POINT => return Ok(cut_reparse_point(reparse::get(context, open).await?, request.max_output)),
        codes::SET_REPARSE_POINT if has_reparse_points => {
            Box::pin(reparse::set(context, open, request.input)).await.map(|()| Vec::new())?
        }
        codes::DELETE_REPARSE_POINT if has_reparse_points => {
            Box::pin(reparse::delete(context, open, request.input)).await.map(|()| Vec::new())?
        }
        codes::DELETE_REPARSE_POINT => return Err(NtStatus::NOT_A_REPARSE_POINT),
        codes::TEST_GET_NODE | codes::TEST_STOP_NODE | codes::TEST_START_NODE => testing::nodes(context, request).await?,
        code => {
            tracing::debug!(code = format_args!("{code:#010x}"), "unsupported IOCTL; answering STATUS_INVALID_DEVICE_REQUEST");
            return Err(NtStatus::INVALID_DEVICE_REQUEST);
        }
    };
    Ok(bytes.into())
}

/// A client with room for the header gets as much as fits (MS-FSA 2.1.5.10.14).
fn cut_reparse_point(mut bytes: Vec<u8>, max_output: u32) -> Output {
    if !(crate::wire::reparse::HEADER_BYTES..bytes.len()).contains(&(max_output as usize)) {
        return bytes.into();
    }
    bytes.truncate(max_output as usize);
    Output { status: NtStatus::BUFFER_OVERFLOW, bytes }
}

/// FSCTL_LMR_REQUEST_RESILIENCY: the open is kept without a connection, whatever it caches (MS-SMB2 3.3.5.15.9).
async fn make_resilient(context: &mut Context, open: &Open, input: &[u8]) -> Result<Vec<u8>, NtStatus> {
    if context.connection.negotiated().is_none_or(|negotiated| negotiated.dialect == Dialect::SMB_2_0_2) {
        return Err(NtStatus::INVALID_DEVICE_REQUEST);
    }
    let asked = ResiliencyRequest::decode(input).map_err(malformed)?;
    let timeout = Duration::from_millis(asked.timeout.into());
    // The table refuses what is longer than it keeps anything.
    open.make_resilient(&mut context.caller()?, timeout).await.map_err(status)?;
    Ok(Vec::new())
}

/// FSCTL_CREATE_OR_GET_OBJECT_ID, FSCTL_GET_OBJECT_ID: a file's id is its object id, and was so from its birth (MS-FSA 2.1.5.10.1,
/// 2.1.5.10.13).
fn object_id(context: &Context, open: &Open, max_output: u32) -> Result<Vec<u8>, NtStatus> {
    if max_output < OBJECT_ID_BYTES {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    let (file, volume) = (open.key.file.to_bytes(), u128::from(context.identity().serial_number(open.key.volume)).to_le_bytes());
    // ObjectId, BirthVolumeId, BirthObjectId, DomainId.
    Ok([file, volume, file, [0; 16]].concat())
}

/// FSCTL_SET_COMPRESSION: nothing is compressed here, and may stay so (MS-FSA 2.1.5.10.28).
fn set_compression(input: &[u8]) -> Result<Vec<u8>, NtStatus> {
    let format = input.first_chunk().ok_or(NtStatus::INVALID_PARAMETER)?;
    if u16::from_le_bytes(*format) == UNCOMPRESSED { Ok(Vec::new()) } else { Err(NtStatus::NOT_SUPPORTED) }
}
