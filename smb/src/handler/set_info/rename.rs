//! FileRenameInformation and FileLinkInformation (MS-FSA 2.1.5.15.12, 2.1.5.15.7).

use files::{Caller, Kind, Name, SmbPath};

use crate::handler::names;
use crate::ntstatus::status;
use crate::open::Open;
use crate::session::Session;
use crate::wire::NtStatus;
use crate::wire::info::set::Rename;

/// A stream can be created with these in its name, but Windows refuses them in a rename.
const WILDCARDS: [char; 5] = ['*', '?', '<', '>', '"'];

pub(super) async fn rename(caller: &mut Caller<'_>, session: &Session, open: &Open, asked: &Rename) -> Result<(), NtStatus> {
    if asked.root_directory != 0 || asked.name.is_empty() {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    if let Some(stream) = asked.name.strip_prefix(':').filter(|_| !open.has_posix_extensions()) {
        return Box::pin(rename_stream(caller, session, open, stream_name(stream, open)?, asked.replace_if_exists)).await;
    }
    if open.is_stream() {
        // As Windows says it, which looks for the file of that path first and finds it in use (smb2.streams.rename2).
        return Err(NtStatus::SHARING_VIOLATION);
    }
    open.rename(caller, new_path(open, asked)?, asked.replace_if_exists).await.map_err(status)
}

pub(super) async fn link(caller: &mut Caller<'_>, open: &Open, asked: &Rename) -> Result<(), NtStatus> {
    if open.is_stream() {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    open.check_linking(&caller.token).map_err(status)?;
    if asked.root_directory != 0 {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    open.link(caller, new_path(open, asked)?, asked.replace_if_exists).await.map_err(status)
}

fn new_path(open: &Open, asked: &Rename) -> Result<SmbPath, NtStatus> {
    if open.is_deleting() {
        return Err(NtStatus::ACCESS_DENIED);
    }
    let path = names::path_for(&asked.name, open.has_posix_extensions())?;
    if path.has_trailing_separator() && open.kind() == Kind::File { Err(NtStatus::OBJECT_NAME_INVALID) } else { Ok(path) }
}

/// Reads `name` or `name:type`, with the checks of MS-FSA 2.1.5.15.12.1 in their order. None is the unnamed stream.
fn stream_name(text: &str, open: &Open) -> Result<Option<Name>, NtStatus> {
    let own_type = if open.kind() == Kind::Directory { names::FOLDER_TYPE } else { "$DATA" };
    let (name, kind) = text.split_once(':').unwrap_or((text, own_type));
    let is_legal_type = !kind.is_empty() && !kind.contains(['\0', '/', ':', '\\']);
    if text.is_empty() || !is_legal_type || name.contains(WILDCARDS) || name.is_empty() && open.file_kind() == Kind::Directory {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    let name = (!name.is_empty()).then(|| Name::stream(name)).transpose().map_err(|_| NtStatus::INVALID_PARAMETER)?;
    if !kind.eq_ignore_ascii_case(own_type) {
        return Err(NtStatus::OBJECT_TYPE_MISMATCH);
    }
    if open.kind() == Kind::Directory { Err(NtStatus::INVALID_PARAMETER) } else { Ok(name) }
}

async fn rename_stream(
    caller: &mut Caller<'_>,
    session: &Session,
    open: &Open,
    name: Option<Name>,
    replace: bool,
) -> Result<(), NtStatus> {
    let moved = match (name, open.is_stream()) {
        (None, false) => return Ok(()),
        (Some(name), true) => return open.rename_stream(caller, name, replace).await.map_err(status),
        (name, _) => open.move_stream(caller, name, replace).await.map_err(status)?,
    };
    session.replace_file(open, moved, caller).await
}
