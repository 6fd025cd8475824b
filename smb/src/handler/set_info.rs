//! SET_INFO (MS-SMB2 3.3.5.21): what a client changes about a file other than its data.

mod basic;
mod rename;

use smb_service::Caller;

use super::{Answer, extended, malformed, transfer};
use crate::ntstatus::status;
use crate::open::Open;
use crate::request::Context;
use crate::wire::create::{AccessMask, CreateOptions};
use crate::wire::info::file::{Mode, Position};
use crate::wire::info::set::{Allocation, Disposition, DispositionEx, DispositionFlags, EndOfFile, Rename};
use crate::wire::info::{FileClass, InfoType};
use crate::wire::query_info::SecurityInformation;
use crate::wire::set_info::{SetInfoRequest, SetInfoResponse};
use crate::wire::{NtStatus, WireError};

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = SetInfoRequest::decode(message).map_err(malformed)?;
    transfer::check(context, u32::try_from(request.data.len()).unwrap_or(u32::MAX))?;
    let open = context.open(request.file_id)?;
    match InfoType::from_code(request.info_type).ok_or(NtStatus::INVALID_PARAMETER)? {
        InfoType::File => file(&mut context.caller()?, &open, request.class, request.data).await?,
        InfoType::Security => {
            let parts = SecurityInformation::from_bits_retain(request.additional);
            open.set_security(&mut context.caller()?, parts, request.data).await.map_err(status)?;
        }
        // Neither labels nor quotas are kept.
        InfoType::FileSystem | InfoType::Quota => return Err(NtStatus::NOT_SUPPORTED),
    }
    SetInfoResponse.encode(out);
    Ok(NtStatus::SUCCESS)
}

/// Sets one class of information about a file (MS-SMB2 3.3.5.21.1).
async fn file(caller: &mut Caller<'_>, open: &Open, class: u8, data: &[u8]) -> Result<(), NtStatus> {
    let class = FileClass::from_code(class).ok_or(NtStatus::INVALID_INFO_CLASS)?;
    // A missing right is reported before a wrong buffer (MS-SMB2 3.3.5.21.1).
    let needs = |access| open.require(access).map_err(status);
    match class {
        FileClass::Basic => {
            needs(AccessMask::WRITE_ATTRIBUTES)?;
            basic::set(caller, open, read(crate::wire::info::file::Basic::decode(data))?).await
        }
        FileClass::Rename | FileClass::RenameEx => {
            needs(AccessMask::DELETE)?;
            rename::rename(caller, open, &read(Rename::decode(data))?).await
        }
        FileClass::Link => rename::link(caller, open, &read(Rename::decode(data))?).await,
        FileClass::Disposition => {
            open.check_deleting().map_err(status)?;
            open.set_disposition(caller, read(Disposition::decode(data))?.delete_pending, false).await.map_err(status)
        }
        FileClass::DispositionEx => {
            open.check_deleting().map_err(status)?;
            set_disposition(caller, open, read(DispositionEx::decode(data))?.flags).await
        }
        FileClass::EndOfFile => {
            needs(AccessMask::WRITE_DATA)?;
            open.set_end(caller, read(EndOfFile::decode(data))?.end_of_file).await.map_err(status)
        }
        FileClass::Allocation => {
            needs(AccessMask::WRITE_DATA)?;
            open.set_allocation(caller, read(Allocation::decode(data))?.allocation_size).await.map_err(status)
        }
        FileClass::Position => open.set_position(caller, read(Position::decode(data))?.current_byte_offset).await.map_err(status),
        FileClass::Mode => set_mode(open, read(Mode::decode(data))?.mode),
        FileClass::FullEa => {
            needs(AccessMask::WRITE_EA)?;
            open.set_extended(caller, extended::parse(data)?).await.map_err(status)
        }
        FileClass::ValidDataLength | FileClass::ShortName | FileClass::Pipe | FileClass::Quota => Err(NtStatus::NOT_SUPPORTED),
        // What is only ever asked for, and what directories are listed as.
        FileClass::Directory
        | FileClass::FullDirectory
        | FileClass::BothDirectory
        | FileClass::Standard
        | FileClass::Internal
        | FileClass::Ea
        | FileClass::Access
        | FileClass::Name
        | FileClass::Names
        | FileClass::Alignment
        | FileClass::All
        | FileClass::AlternateName
        | FileClass::Stream
        | FileClass::PipeLocal
        | FileClass::PipeRemote
        | FileClass::Compression
        | FileClass::NetworkOpen
        | FileClass::AttributeTag
        | FileClass::IdBothDirectory
        | FileClass::IdFullDirectory
        | FileClass::HardLink
        | FileClass::NormalizedName
        | FileClass::Id
        | FileClass::IdExtdDirectory
        | FileClass::Stat => Err(NtStatus::INVALID_INFO_CLASS),
    }
}

/// The buffer has to hold what the class says (MS-FSA 2.1.5.15).
fn read<T>(decoded: Result<T, WireError>) -> Result<T, NtStatus> {
    decoded.map_err(|error| match error {
        WireError::Truncated(_) => NtStatus::INFO_LENGTH_MISMATCH,
        WireError::Mark(_) | WireError::Range(_) | WireError::Value(_) | WireError::Text(_) | WireError::TooLong(_) => {
            malformed(error)
        }
    })
}

/// FileDispositionInformationEx (MS-FSA 2.1.5.15.4).
async fn set_disposition(caller: &mut Caller<'_>, open: &Open, flags: DispositionFlags) -> Result<(), NtStatus> {
    // A name that goes while others have the file open, and deletion that depends on how this open was made, are not known here: clients
    // then ask by the older class.
    if flags.intersects(DispositionFlags::POSIX_SEMANTICS | DispositionFlags::ON_CLOSE) {
        return Err(NtStatus::NOT_SUPPORTED);
    }
    let even_read_only = flags.contains(DispositionFlags::IGNORE_READONLY_ATTRIBUTE);
    open.set_disposition(caller, flags.contains(DispositionFlags::DELETE), even_read_only).await.map_err(status)
}

/// What FileModeInformation may set (MS-FSA 2.1.5.15.10): whether writes go through, and how the client's own side waits.
fn set_mode(open: &Open, mode: CreateOptions) -> Result<(), NtStatus> {
    let synchronous = CreateOptions::SYNCHRONOUS_IO_ALERT | CreateOptions::SYNCHRONOUS_IO_NONALERT;
    let settable = CreateOptions::WRITE_THROUGH | CreateOptions::SEQUENTIAL_ONLY | synchronous;
    if mode.bits() & !settable.bits() != 0 || mode.contains(synchronous) {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    open.set_mode(mode);
    Ok(())
}
