//! SET_INFO (MS-SMB2 3.3.5.21): what a client changes about a file other than its data.

mod basic;
mod rename;

use std::sync::Arc;

use files::Caller;

use super::query_info::filesystem::SECTOR_BYTES;
use super::{Answer, extended, malformed, repeats, transfer};
use crate::ntstatus::status;
use crate::open::{MODE_SETTABLE, Open};
use crate::request::Context;
use crate::session::Session;
use crate::wire::create::{AccessMask, CreateOptions};
use crate::wire::info::file::{Mode, Position};
use crate::wire::info::set::{Allocation, Disposition, DispositionEx, DispositionFlags, EndOfFile, Rename};
use crate::wire::info::{FileClass, FileSystemClass, InfoType};
use crate::wire::query_info::SecurityInformation;
use crate::wire::set_info::{SetInfoRequest, SetInfoResponse};
use crate::wire::{NtStatus, WireError};

/// Classes that MS-FSCC lets a program set and SMB does not carry: object id, the remote end of a pipe, I/O reservation and others (MS-SMB2 3.3.5.21.1).
const CLASSES_NOT_CARRIED: [u8; 7] = [25, 29, 30, 41, 42, 43, 44];
/// No file system lets a client set any other class of a volume (MS-FSA 2.1.5.16).
const SETTABLE_OF_VOLUME: [FileSystemClass; 3] = [FileSystemClass::Label, FileSystemClass::Control, FileSystemClass::ObjectId];
/// The rights that classes need (MS-SMB2 3.3.5.21.1). The service checks the right to delete, which a symbolic link can give too.
const RIGHTS: [(&[FileClass], AccessMask); 4] = [
    (&[FileClass::Basic, FileClass::Pipe], AccessMask::WRITE_ATTRIBUTES),
    (&[FileClass::Rename, FileClass::RenameEx, FileClass::ShortName], AccessMask::DELETE),
    (&[FileClass::EndOfFile, FileClass::Allocation, FileClass::ValidDataLength], AccessMask::WRITE_DATA),
    (&[FileClass::FullEa], AccessMask::WRITE_EA),
];

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = SetInfoRequest::decode(message).map_err(malformed)?;
    transfer::check(context, u32::try_from(request.data.len()).unwrap_or(u32::MAX))?;
    let open = context.open(request.file_id)?;
    match InfoType::from_code(request.info_type).ok_or(NtStatus::INVALID_PARAMETER)? {
        InfoType::File if Box::pin(repeats::was_truncated_before(context, &open, &request)).await? => {}
        InfoType::File => {
            let session = Arc::clone(context.session()?);
            file(&mut context.caller()?, &session, &open, request.class, request.data).await?;
        }
        InfoType::Security => {
            let parts = SecurityInformation::from_bits_retain(request.additional);
            open.set_security(&mut context.caller()?, parts, request.data).await.map_err(status)?;
        }
        InfoType::FileSystem if !SETTABLE_OF_VOLUME.iter().any(|class| class.code() == request.class) => {
            return Err(NtStatus::INVALID_INFO_CLASS);
        }
        // Neither labels nor quotas are kept.
        InfoType::FileSystem | InfoType::Quota => return Err(NtStatus::NOT_SUPPORTED),
    }
    SetInfoResponse.encode(out);
    Ok(NtStatus::SUCCESS)
}

/// Sets one class of information about a file (MS-SMB2 3.3.5.21.1).
async fn file(caller: &mut Caller<'_>, session: &Session, open: &Open, class: u8, data: &[u8]) -> Result<(), NtStatus> {
    if CLASSES_NOT_CARRIED.contains(&class) {
        return Err(NtStatus::NOT_SUPPORTED);
    }
    let class = FileClass::from_code(class).ok_or(NtStatus::INVALID_INFO_CLASS)?;
    // A missing right is reported before a wrong buffer.
    let needed = RIGHTS.iter().find(|(classes, _)| classes.contains(&class));
    needed.map_or(Ok(()), |(_, right)| open.require(*right)).map_err(status)?;
    match class {
        FileClass::Basic => basic::set(caller, session, open, read(crate::wire::info::file::Basic::decode(data))?).await,
        FileClass::Rename | FileClass::RenameEx => rename::rename(caller, session, open, &read(Rename::decode(data))?).await,
        FileClass::Link => rename::link(caller, open, &read(Rename::decode(data))?).await,
        FileClass::Disposition => {
            open.check_deleting().map_err(status)?;
            open.set_disposition(caller, read(Disposition::decode(data))?.delete_pending, false).await.map_err(status)
        }
        FileClass::DispositionEx => set_disposition(caller, open, read(DispositionEx::decode(data))?.flags).await,
        FileClass::EndOfFile => open.set_end(caller, read(EndOfFile::decode(data))?.end_of_file).await.map_err(status),
        FileClass::Allocation => open.set_allocation(caller, read(Allocation::decode(data))?.allocation_size).await.map_err(status),
        FileClass::Position => set_position(caller, open, read(Position::decode(data))?.current_byte_offset).await,
        FileClass::Mode => set_mode(open, read(Mode::decode(data))?.mode),
        FileClass::FullEa => open.set_extended(caller, extended::parse(data)?).await.map_err(extended::refusal),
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
    let known =
        DispositionFlags::DELETE | DispositionFlags::FORCE_IMAGE_SECTION_CHECK | DispositionFlags::IGNORE_READONLY_ATTRIBUTE;
    if !known.contains(flags) {
        return Err(NtStatus::NOT_SUPPORTED);
    }
    let even_read_only = flags.contains(DispositionFlags::IGNORE_READONLY_ATTRIBUTE);
    open.set_disposition(caller, flags.contains(DispositionFlags::DELETE), even_read_only).await.map_err(status)
}

/// FilePositionInformation (MS-FSA 2.1.5.15.10).
async fn set_position(caller: &mut Caller<'_>, open: &Open, position: u64) -> Result<(), NtStatus> {
    if open.mode().contains(CreateOptions::NO_INTERMEDIATE_BUFFERING) && !position.is_multiple_of(SECTOR_BYTES.into()) {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    open.set_position(caller, position).await.map_err(status)
}

/// FileModeInformation (MS-FSA 2.1.5.15.8).
fn set_mode(open: &Open, mode: CreateOptions) -> Result<(), NtStatus> {
    if !MODE_SETTABLE.contains(mode) {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    open.set_mode(mode);
    Ok(())
}
