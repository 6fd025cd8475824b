//! FileBasicInformation: times and attributes (MS-FSA 2.1.5.15.2).

use std::time::SystemTime;

use smb_service::{Attributes, Caller, Kind, Open, Times};

use crate::ntstatus::status;
use crate::wire::create::FileAttributes;
use crate::wire::info::file::Basic;
use crate::wire::{FileTime, NtStatus};

pub(super) async fn set(caller: &mut Caller<'_>, open: &Open, asked: Basic) -> Result<(), NtStatus> {
    let directory = open.kind() == Kind::Directory;
    let attributes = attributes(asked.attributes, directory)?;
    let times = Times {
        created: time(asked.creation_time)?,
        accessed: time(asked.last_access_time)?,
        written: time(asked.last_write_time)?,
        changed: time(asked.change_time)?,
    };
    let keep_written = match asked.last_write_time {
        FileTime::FREEZE => Some(true),
        FileTime::THAW => Some(false),
        _ => None,
    };
    open.set_attributes(caller, attributes, times, keep_written).await.map_err(status)
}

/// The attributes to set; none of them says "leave them as they are".
fn attributes(asked: FileAttributes, directory: bool) -> Result<Option<Attributes>, NtStatus> {
    if asked.contains(FileAttributes::DIRECTORY) && !directory || asked.contains(FileAttributes::TEMPORARY) && directory {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    Ok((!asked.is_empty()).then(|| Attributes::new(asked.bits())))
}

/// The time to set. Zero leaves it as it is, and so do the two marks that say whether what is done through this open may change it. They are
/// heeded for the last write alone: the host's other times follow it.
fn time(asked: FileTime) -> Result<Option<SystemTime>, NtStatus> {
    match asked {
        FileTime::KEEP | FileTime::FREEZE | FileTime::THAW => Ok(None),
        FileTime(units) if units > i64::MAX.unsigned_abs() => Err(NtStatus::INVALID_PARAMETER),
        other => other.to_system().map(Some).ok_or(NtStatus::INVALID_PARAMETER),
    }
}
