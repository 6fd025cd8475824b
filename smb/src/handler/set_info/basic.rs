//! FileBasicInformation: times and attributes (MS-FSA 2.1.5.15.2).

use std::time::SystemTime;

use files::{Attributes, Caller, Kind, Open, Times};

use crate::ntstatus::status;
use crate::session::{ClientKind, Session};
use crate::wire::create::FileAttributes;
use crate::wire::info::file::Basic;
use crate::wire::{FileTime, NtStatus};

pub(super) async fn set(caller: &mut Caller<'_>, session: &Session, open: &Open, mut asked: Basic) -> Result<(), NtStatus> {
    // Linux sends the current time as the change time whenever it sets the modification time. The node
    // ignores it, because the host updates the ctime anyway. Storing it would cost a cluster lock.
    if session.client_traits.kind() == ClientKind::Linux && time(asked.last_write_time)?.is_some() {
        asked.change_time = FileTime::KEEP;
    }
    let attributes = attributes(asked.attributes, open)?;
    let times = Times {
        created: time(asked.creation_time)?,
        accessed: time(asked.last_access_time)?,
        written: time(asked.last_write_time)?,
        changed: time(asked.change_time)?,
    };
    // Setting a change time keeps it anyway.
    let keeps_changed = keeps(asked.change_time).filter(|_| times.changed.is_none());
    open.keep_times(caller, keeps(asked.last_access_time), keeps_changed).await.map_err(status)?;
    open.set_attributes(caller, attributes, times, keeps(asked.last_write_time)).await.map_err(status)
}

/// True if later requests through this open leave the time alone, as they do after -1 or a time. False after -2, and none after zero.
fn keeps(asked: FileTime) -> Option<bool> {
    (asked != FileTime::KEEP).then_some(asked != FileTime::THAW)
}

/// The attributes to set; none of them says "leave them as they are".
fn attributes(asked: FileAttributes, open: &Open) -> Result<Option<Attributes>, NtStatus> {
    if asked.contains(FileAttributes::DIRECTORY) && open.kind() == Kind::File && open.special_file().is_none()
        || asked.contains(FileAttributes::TEMPORARY) && open.file_kind() == Kind::Directory
    {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    Ok((!asked.is_empty()).then(|| Attributes::new(asked.bits())))
}

/// The time to set. Zero, -1 and -2 set none.
fn time(asked: FileTime) -> Result<Option<SystemTime>, NtStatus> {
    match asked {
        FileTime::KEEP | FileTime::FREEZE | FileTime::THAW => Ok(None),
        FileTime(units) if units > i64::MAX.unsigned_abs() => Err(NtStatus::INVALID_PARAMETER),
        other => other.to_system().map(Some).ok_or(NtStatus::INVALID_PARAMETER),
    }
}
