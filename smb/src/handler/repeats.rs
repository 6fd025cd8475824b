//! Answers a deletion, a rename or a link that Linux or a Mac repeats after a failover
//! (docs/repeats.md).

use std::sync::Arc;

use files::{RepeatedChange, Share, SmbPath};

use super::names;
use crate::request::Context;
use crate::wire::close::CloseResponse;
use crate::wire::create::{CreateDisposition, CreateOptions, CreateRequest};
use crate::wire::info::set::{Disposition, Rename};
use crate::wire::info::{FileClass, InfoType};
use crate::wire::set_info::{SetInfoRequest, SetInfoResponse};
use crate::wire::{Command, NtStatus};

/// Runs before a CREATE of a client whose requests get keys. True if an earlier try has made the
/// change that its compound asks for.
pub(super) async fn was_done_before(
    context: &mut Context,
    share: &Arc<Share>,
    request: &CreateRequest<'_>,
) -> Result<bool, NtStatus> {
    let Some(path) = path_of_entry(context, request) else { return Ok(false) };
    let may_create = !matches!(request.disposition, Some(CreateDisposition::Open | CreateDisposition::Overwrite));
    if may_create {
        context.begin_creation(share, &path)?;
        return Ok(false);
    }
    match change_of(context, request) {
        Some(change) if request.contexts.timewarp.is_none() => context.begin_change(share, &change).await,
        _ => Ok(false),
    }
}

/// None for a named stream, because a Mac changes one without the lock of its folder.
fn path_of_entry(context: &Context, request: &CreateRequest<'_>) -> Option<SmbPath> {
    let path = names::path_for(&request.name, context.posix).ok()?;
    path.stream_name().is_none().then_some(path)
}

/// Runs after such a CREATE has made an entry. A failure must not cost the client its open.
pub(super) async fn note_created(context: &mut Context, share: &Share, request: &CreateRequest<'_>) {
    if let Some(path) = path_of_entry(context, request)
        && let Err(status) = context.forget_inherited_record(share, &path).await
    {
        tracing::debug!(?status, "cannot end the record of the last change in a new entry's folder");
    }
}

/// The deletion, rename or link that a compound with this CREATE asks for.
fn change_of(context: &Context, create: &CreateRequest<'_>) -> Option<RepeatedChange> {
    let (path, (command, message)) = (names::path_for(&create.name, context.posix).ok()?, context.next.as_ref()?);
    if *command == Command::Close {
        return create.options.contains(CreateOptions::DELETE_ON_CLOSE).then_some(RepeatedChange::Removal(path));
    }
    let set = SetInfoRequest::decode(message)
        .ok()
        .filter(|set| *command == Command::SetInfo && set.info_type == InfoType::File.code())?;
    if set.class == FileClass::Rename.code() {
        return Some(RepeatedChange::Rename(path, new_path(context, &set)?));
    }
    if set.class == FileClass::Link.code() {
        return Some(RepeatedChange::Link(path, new_path(context, &set)?));
    }
    (set.class == FileClass::Disposition.code() && Disposition::decode(set.data).ok()?.delete_pending)
        .then_some(RepeatedChange::Removal(path))
}

fn new_path(context: &Context, request: &SetInfoRequest<'_>) -> Option<SmbPath> {
    names::path_for(&Rename::decode(request.data).ok()?.name, context.posix).ok()
}

/// Answers the SET_INFO or the CLOSE of a compound whose work is done.
pub(super) fn answer_related(context: &Context, out: &mut Vec<u8>) -> NtStatus {
    if context.header.command == Command::Close {
        CloseResponse::default().encode(out);
    } else {
        SetInfoResponse.encode(out);
    }
    NtStatus::SUCCESS
}
