//! FileRenameInformation and FileLinkInformation (MS-FSCC 2.4.42, 2.4.28).

use smb_service::{Caller, Open, SmbPath, StreamPart};

use crate::handler::names;
use crate::ntstatus::status;
use crate::wire::NtStatus;
use crate::wire::info::set::Rename;

pub(super) async fn rename(caller: &mut Caller<'_>, open: &Open, asked: &Rename) -> Result<(), NtStatus> {
    if open.is_stream() {
        return rename_stream(caller, open, asked).await;
    }
    if asked.name.starts_with(':') {
        // The unnamed stream stays where it is: a file has no other place for its data.
        return Err(NtStatus::NOT_SUPPORTED);
    }
    open.rename(caller, path(asked)?, asked.replace_if_exists).await.map_err(status)
}

pub(super) async fn link(caller: &mut Caller<'_>, open: &Open, asked: &Rename) -> Result<(), NtStatus> {
    open.check_linking(&caller.token).map_err(status)?;
    open.link(caller, path(asked)?, asked.replace_if_exists).await.map_err(status)
}

fn path(asked: &Rename) -> Result<SmbPath, NtStatus> {
    if asked.root_directory == 0 { names::path(&asked.name) } else { Err(NtStatus::INVALID_PARAMETER) }
}

/// A named stream stays with its file (MS-FSA 2.1.5.15.12.1).
async fn rename_stream(caller: &mut Caller<'_>, open: &Open, asked: &Rename) -> Result<(), NtStatus> {
    if asked.root_directory != 0 {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    // As Windows says it, which looks for the file of that path first and finds it in use (smb2.streams.rename2).
    let name = asked.name.strip_prefix(':').ok_or(NtStatus::SHARING_VIOLATION)?;
    match StreamPart::parse(name) {
        Ok(StreamPart::Named(name)) => open.rename_stream(caller, name, asked.replace_if_exists).await.map_err(status),
        // The data of the file itself would have to go for it, which nobody has been asked about.
        Ok(StreamPart::Data) => Err(NtStatus::NOT_SUPPORTED),
        Err(_) => Err(NtStatus::INVALID_PARAMETER),
    }
}
