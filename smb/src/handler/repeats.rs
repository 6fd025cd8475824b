//! Finds out what a compound of Linux or a Mac changes, and answers one that the client repeats
//! after a failover (docs/inside-failover.md).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use files::{Purpose, Share, SmbPath, Wanted};

use super::names;
use crate::ntstatus::status;
use crate::open::Open;
use crate::request::{Change, Context};
use crate::wire::close::CloseResponse;
use crate::wire::create::{AccessMask, CreateDisposition, CreateOptions, CreateRequest};
use crate::wire::info::set::{Disposition, EndOfFile, Rename};
use crate::wire::info::{FileClass, InfoType};
use crate::wire::set_info::{SetInfoRequest, SetInfoResponse};
use crate::wire::{Command, NtStatus};

/// The effect of the requests that follow a CREATE in its compound, whatever their order is.
#[derive(Debug, Default)]
struct Steps {
    new_name: Option<SmbPath>,
    further_name: Option<SmbPath>,
    marks_for_deletion: bool,
    /// The class and the data of each other SET_INFO.
    settings: Vec<Vec<u8>>,
    closes: bool,
}

impl Steps {
    fn after_create(context: &Context) -> Steps {
        let mut steps = Steps::default();
        for (command, message) in &context.following {
            steps.closes |= *command == Command::Close;
            if *command == Command::SetInfo {
                steps.add(context, message);
            }
        }
        steps
    }

    /// A malformed request adds nothing, because it will fail.
    fn add(&mut self, context: &Context, message: &[u8]) {
        let Ok(set) = SetInfoRequest::decode(message) else { return };
        let is = |class: FileClass| set.info_type == InfoType::File.code() && set.class == class.code();
        let name = || names::path_for(&Rename::decode(set.data).ok()?.name, context.posix).ok();
        if is(FileClass::Rename) {
            self.new_name = name();
        } else if is(FileClass::Link) {
            self.further_name = name();
        } else if is(FileClass::Disposition) {
            self.marks_for_deletion = Disposition::decode(set.data).is_ok_and(|asked| asked.delete_pending);
        } else {
            self.settings.push(setting_of(&set));
        }
    }

    /// A change of names counts before the settings that come with it.
    fn change(&self, path: SmbPath, create: &CreateRequest<'_>) -> Option<Change> {
        let deletes_at_close = self.closes && create.options.contains(CreateOptions::DELETE_ON_CLOSE);
        Some(match (self.new_name.clone(), self.further_name.clone()) {
            (Some(new), _) => Change::Rename(path, new),
            (None, Some(new)) => Change::Link(path, new),
            (None, None) if self.marks_for_deletion || deletes_at_close => Change::Removal(path),
            (None, None) if self.settings.is_empty() => return None,
            (None, None) => Change::Alteration(path, self.settings.clone()),
        })
    }
}

/// Runs before a CREATE of a client whose requests get keys. True if an earlier try has made the
/// change that its compound asks for.
pub(super) async fn was_done_before(
    context: &mut Context,
    share: &Arc<Share>,
    request: &CreateRequest<'_>,
) -> Result<bool, NtStatus> {
    let Some(path) = path_of_entry(context, request).filter(|_| request.contexts.timewarp.is_none()) else { return Ok(false) };
    let steps = Steps::after_create(context);
    // A Mac repeats a CREATE with its CreateGuid, by which the table knows it.
    let has_lasting_guid = context.is_mac() && request.contexts.durable_v2.is_some();
    // A special file gets its key once the control is decoded.
    let may_make_special = matches!(context.following.first(), Some((Command::Ioctl, _)));
    let change = match request.disposition {
        Some(CreateDisposition::Create) if !has_lasting_guid && !may_make_special => Some(Change::Creation(path.clone())),
        Some(CreateDisposition::Open) => steps.change(path.clone(), request),
        _ => None,
    };
    let Some(change) = change else { return context.begin_open(share, &path, request).await.map(|()| false) };
    if steps.marks_for_deletion && matches!(change, Change::Removal(_)) {
        context.purpose = Some(Purpose::Mark);
    }
    let is_done = context.begin_change(share, &change).await?;
    if let (true, Change::Rename(_, hidden)) = (is_done && steps.marks_for_deletion, change) {
        finish_deletion(context, share, hidden).await?;
    }
    Ok(is_done)
}

/// Runs before a SET_INFO of a file. True if it is a truncation through a handle of Linux, and an
/// earlier try has made it. Linux repeats that through the reconnected handle, or by path.
pub(super) async fn was_truncated_before(context: &mut Context, open: &Open, set: &SetInfoRequest<'_>) -> Result<bool, NtStatus> {
    let is_linux = context.client_repeats_requests() && !context.is_mac();
    if !is_linux || context.request_key().is_some() {
        return Ok(false);
    }
    if set.class != FileClass::EndOfFile.code() {
        return context.end_truncation(open).await.map(|()| false);
    }
    let (Ok(asked), Some(share)) = (EndOfFile::decode(set.data), context.share()) else { return Ok(false) };
    // Linux follows each overwrite with a truncation that changes nothing, and so needs no key.
    if open.stat(&mut context.caller()?).await.map_err(status)?.size == asked.end_of_file {
        return Ok(false);
    }
    open.may_have_record.store(true, Ordering::Relaxed);
    context.begin_change(&share, &Change::Alteration(open.path(), vec![setting_of(set)])).await
}

fn setting_of(set: &SetInfoRequest<'_>) -> Vec<u8> {
    [&[set.info_type, set.class], set.data].concat()
}

/// Linux 7 deletes an open file by a rename to a hidden name and a mark. The first try may have
/// stopped between the two.
async fn finish_deletion(context: &mut Context, share: &Arc<Share>, hidden: SmbPath) -> Result<(), NtStatus> {
    let options = CreateOptions::DELETE_ON_CLOSE;
    let wanted = Wanted { options, ..Wanted::new(hidden, AccessMask::DELETE, CreateDisposition::Open) };
    let caller = &mut context.caller()?;
    match share.open(caller, wanted).await.map_err(status) {
        Ok(created) => created.open.close(caller).await.map_err(status),
        Err(NtStatus::OBJECT_NAME_NOT_FOUND | NtStatus::DELETE_PENDING) => Ok(()),
        Err(refusal) => Err(refusal),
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

/// Answers the SET_INFO or the CLOSE of a compound whose work is done.
pub(super) fn answer_related(context: &Context, out: &mut Vec<u8>) -> NtStatus {
    if context.header.command == Command::Close {
        CloseResponse::default().encode(out);
    } else {
        SetInfoResponse.encode(out);
    }
    NtStatus::SUCCESS
}

/// The refusal to send for a request that may be part of a rename. After EACCES or EEXIST, Linux
/// deletes the rename's target and tries again, so a second refusal would leave neither file there.
pub(super) async fn harmless_refusal(context: &mut Context, message: &[u8], refusal: NtStatus) -> NtStatus {
    let is_harmful = matches!(refusal, NtStatus::ACCESS_DENIED | NtStatus::CANNOT_DELETE | NtStatus::OBJECT_NAME_COLLISION);
    if !is_harmful || !context.is_linux() {
        return refusal;
    }
    let mut steps = Steps::after_create(context);
    if context.header.command == Command::SetInfo {
        steps.add(context, message);
    }
    let (Some(target), Some(share)) = (steps.new_name, context.share()) else { return refusal };
    let Ok(mut caller) = context.caller() else { return refusal };
    match share.has_entry(&mut caller, target).await.map_err(status) {
        // Linux cannot delete a target that it cannot reach.
        Ok(false) | Err(NtStatus::ACCESS_DENIED) => return refusal,
        Ok(true) | Err(_) => {}
    }
    if context.header.command == Command::Create {
        context.relate(Err(NtStatus::SHARING_VIOLATION));
    }
    NtStatus::SHARING_VIOLATION
}
