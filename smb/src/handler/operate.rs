//! The SMB server asks the lease table about operations through an open (MS-FSA 2.1.4.12, docs/rules.md).

use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{Folder, ForeignAccess, Operation, Rejection};
use rpc::client::CallError;
use smb_files::{self as files, Handle, Kind};

use super::wait::{answer_to, answer_to_last};
use crate::connection::Context;
use crate::ntstatus::{of_call, of_file};
use crate::open::Open;
use crate::share::shortly_if;
use crate::wire::NtStatus;

/// How long after the table was asked a file may be changed on the strength of its answer. A process that was stopped in between does not know it;
/// meanwhile its client may have gone on through another node, and others may have written. No client gives a node up that soon.
const ANSWER_HOLDS: Duration = Duration::from_millis(500);

/// Waits until nobody is in the way of an operation, with the client being told that it waits.
pub(super) async fn ask(context: &mut Context, open: &Open, operation: &Operation) -> Result<(), NtStatus> {
    clear(context, open, operation).await.map(drop)
}

/// The same. Returns since when the answer holds. What this server may do without asking holds since it has last heard from the cluster.
async fn clear(context: &mut Context, open: &Open, operation: &Operation) -> Result<Instant, NtStatus> {
    open.note_use();
    if let Some(since) = context.connection.life.table.uses_freely(open.id, operation) {
        return Ok(since);
    }
    let asked = Instant::now();
    let session = context.session()?.id;
    let id = context.connection.life.known(session, open).await.map_err(|error| of_call(&error))?;
    let pending = context.connection.life.table.begin_operation(session, id, operation);
    answer_to(context, pending).await.map_err(|error| of_call(&error))?;
    Ok(asked)
}

/// Changes a file between two questions: who is in the way is asked to step aside, and what was granted until the change was
/// made is taken away. The answer to the client comes after both.
pub(super) async fn change<T: Send + 'static>(
    context: &mut Context,
    open: &Arc<Open>,
    operation: &Operation,
    change: impl FnOnce(&Handle) -> files::Result<T> + Send + 'static,
) -> Result<T, NtStatus> {
    // Attributes are nobody else's to have: only the folder hears of them, when they are set.
    let asked = if *operation == Operation::SetAttributes { Instant::now() } else { clear(context, open, operation).await? };
    make(context, open, operation, asked, change).await
}

/// The second half of [`change`], for who began to ask at this time, and has had to ask about something else since.
pub(super) async fn make<T: Send + 'static>(
    context: &mut Context,
    open: &Arc<Open>,
    operation: &Operation,
    asked: Instant,
    change: impl FnOnce(&Handle) -> files::Result<T> + Send + 'static,
) -> Result<T, NtStatus> {
    let _underway = context.connection.life.changes.token();
    let changed = attempt(context, open, operation, asked, change).await?;
    // A change that failed may have been made in part.
    let settled = settle(context, open, operation).await;
    let changed = changed?;
    settled.map(|()| changed)
}

/// The same for who alone caches the file, and writes it: nobody else was granted anything meanwhile.
pub(super) async fn make_alone<T: Send + 'static>(
    context: &mut Context,
    open: &Arc<Open>,
    operation: &Operation,
    asked: Instant,
    change: impl FnOnce(&Handle) -> files::Result<T> + Send + 'static,
) -> Result<T, NtStatus> {
    let _underway = context.connection.life.changes.token();
    attempt(context, open, operation, asked, change).await?
}

/// Changes a file on the strength of what was answered to who began to ask at this time, and asks again where that is too long ago. What came of the
/// change, or why it was not made.
async fn attempt<T: Send + 'static>(
    context: &mut Context,
    open: &Arc<Open>,
    operation: &Operation,
    mut asked: Instant,
    mut change: impl FnOnce(&Handle) -> files::Result<T> + Send + 'static,
) -> Result<Result<T, NtStatus>, NtStatus> {
    if open.share.config.read_only {
        return Err(NtStatus::ACCESS_DENIED);
    }
    let archive = Archive::after(operation, open.handle.file_kind());
    let mut holds = ANSWER_HOLDS;
    loop {
        let (life, handle) = (Arc::clone(&context.connection.life), Arc::clone(&open.handle));
        // Both are looked at where nothing can come between them and the change but the host itself.
        let volume = handle.volume().clone();
        let attempt = move || {
            if asked.elapsed() > holds {
                Ok(Attempt::TooLate(change))
            } else if life.allows() {
                archive.set(&handle, change(&handle)).map(Attempt::Made)
            } else {
                Ok(Attempt::Fenced)
            }
        };
        // To cut a large file off or to find one that was moved can take seconds.
        let short = matches!(operation, Operation::Write { .. }) && !context.takes_long();
        match shortly_if(short, &volume, attempt).await {
            Ok(Attempt::TooLate(again)) => change = again,
            Ok(Attempt::Made(made)) => return Ok(Ok(made)),
            Ok(Attempt::Fenced) => return Ok(Err(NtStatus::FILE_NOT_AVAILABLE)),
            Err(error) => return Ok(Err(of_file(error))),
        }
        // Twice as long, so that a node that is slow all the time comes to an end too; the fence holds whatever this is.
        holds *= 2;
        asked = clear(context, open, operation).await?;
    }
}

/// The effect of an operation on its file's archive attribute.
#[derive(Clone, Copy)]
enum Archive {
    Unchanged,
    /// MS-FSA 2.1.5.4. A write that fails may have changed a part of the data.
    Written,
    /// MS-FSA 2.1.5.15.1, 2.1.5.15.5, 2.1.5.17.
    Changed,
    /// MS-FSA 2.1.5.15.7, 2.1.5.15.12.
    Named,
}

impl Archive {
    fn after(operation: &Operation, kind: Kind) -> Archive {
        match (operation, kind) {
            (Operation::Write { .. }, _) => Archive::Written,
            (Operation::Resize { .. }, _) | (Operation::SetSecurity, Kind::File) => Archive::Changed,
            (Operation::Rename { .. } | Operation::Link { .. }, Kind::File) => Archive::Named,
            _ => Archive::Unchanged,
        }
    }

    /// Sets the attribute after a change with this result. The error of the change comes first.
    fn set<T>(self, handle: &Handle, changed: files::Result<T>) -> files::Result<T> {
        let set = match (self, &changed) {
            (Archive::Written, _) | (Archive::Changed, Ok(_)) => handle.set_archive(),
            (Archive::Named, Ok(_)) => {
                handle.note_names_changed();
                Ok(())
            }
            (Archive::Unchanged, _) | (_, Err(_)) => Ok(()),
        };
        changed.and_then(|changed| set.map(|()| changed))
    }
}

/// What came of trying to change a file.
enum Attempt<T, C> {
    Made(T),
    /// Clients of this server may not cache any more, and others may have been told so.
    Fenced,
    /// The table was asked too long ago: here is the change again.
    TooLate(C),
}

/// Asks again, when the change is made: for what was granted in between, to somebody who knows the file as it was. Nobody was granted anything that the
/// change would touch if this server may still do it without asking.
pub(super) async fn settle(context: &mut Context, open: &Open, operation: &Operation) -> Result<(), NtStatus> {
    if context.connection.life.table.uses_freely(open.id, operation).is_some() {
        return Ok(());
    }
    if open.look.as_ref().is_some_and(|look| !look.initialized()) {
        return tell(context, open, operation).await;
    }
    let session = context.session()?.id;
    let id = context.connection.life.known(session, open).await.map_err(|error| of_call(&error))?;
    let pending = context.connection.life.table.begin_operation(session, id, operation);
    // No CANCEL ends this: what is done is done.
    match answer_to_last(context, pending).await {
        // Whoever has locked it since has locked it as it is now, and whoever has opened what a rename leads to knows the new name.
        Ok(()) | Err(CallError::Rejected(Rejection::FileLockConflict | Rejection::SharingViolation | Rejection::AccessDenied)) => {
            Ok(())
        }
        Err(CallError::Rejected(Rejection::NoSuchOpen | Rejection::NoSuchSession | Rejection::Cancelled)) => {
            // The open has ended meanwhile, but not what others may believe of its file.
            tell(context, open, operation).await
        }
        Err(error) => Err(of_call(&error)),
    }
}

/// Tells what was done through an open that the table does not know, or not any more.
async fn tell(context: &Context, open: &Open, operation: &Operation) -> Result<(), NtStatus> {
    if open.share.config.early_answers && *operation == Operation::SetAttributes {
        context.connection.life.borrow_folder(Folder::beside(&open.key, open.handle.parent())).await;
    }
    let access = ForeignAccess { file: open.key.clone(), parent: Some(open.handle.parent()), operation: operation.clone() };
    context.connection.life.table.foreign_access(&access).await.map_err(|error| of_call(&error))
}
