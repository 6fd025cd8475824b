//! FileRenameInformation of a named stream, which stays with its file (MS-FSA 2.1.5.15.12.1).

use std::sync::Arc;

use lease::Operation;
use smb_files::StreamPart;

use crate::connection::Context;
use crate::handler::operate;
use crate::notify::Event;
use crate::open::Open;
use crate::wire::NtStatus;
use crate::wire::info::set::Rename;

/// Gives the stream another name. One that has it gives way, if the client says so: who has that open goes on with it, without a name.
pub(super) async fn rename(context: &mut Context, open: &Arc<Open>, asked: &Rename) -> Result<(), NtStatus> {
    if asked.root_directory != 0 {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    let Some(name) = asked.name.strip_prefix(':') else {
        // As Windows says it, which looks for the file of that path first and finds it in use (smb2.streams.rename2).
        return Err(NtStatus::SHARING_VIOLATION);
    };
    let name = match StreamPart::parse(name) {
        Ok(StreamPart::Named(name)) => name,
        // The data of the file itself would have to go for it, which nobody has been asked about.
        Ok(StreamPart::Data) => return Err(NtStatus::NOT_SUPPORTED),
        Err(_) => return Err(NtStatus::INVALID_PARAMETER),
    };
    let replace = asked.replace_if_exists;
    // In the directory nothing has another name. The table goes by what the stream is, and need not know what it is called.
    let renamed = operate::change(context, open, &Operation::SetAttributes, move |handle| {
        let old = handle.path();
        handle.rename_stream(&name, replace)?;
        handle.note_names_changed();
        Ok((old, handle.path()))
    });
    let (old, new) = renamed.await?;
    open.share.changes.tell(&Event::stream_renamed(old, new));
    Ok(())
}
