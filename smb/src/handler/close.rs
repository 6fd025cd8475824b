//! CLOSE (MS-SMB2 3.3.5.10).

use std::sync::Arc;
use std::time::Instant;

use lease::Operation;
use smb_files::{self as files, Stat};

use super::operate::ask;
use super::{Answer, malformed};
use crate::connection::Context;
use crate::life::Life;
use crate::notify::Event;
use crate::ntstatus::{of_call, of_file};
use crate::open::Open;
use crate::session::Session;
use crate::share::{blocking, shortly};
use crate::wire::close::{CloseFlags, CloseRequest, CloseResponse};
use crate::wire::create::{CreateOptions, FileAttributes};
use crate::wire::{FileTime, NtStatus};

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = CloseRequest::decode(message).map_err(malformed)?;
    let open = context.open(request.file_id)?;
    let session = Arc::clone(context.session()?);
    let mut response = CloseResponse::default();
    if request.flags.contains(CloseFlags::POSTQUERY_ATTRIB) {
        let handle = Arc::clone(&open.handle);
        if let Ok(stat) = shortly(&open.share.volume, move || handle.stat()).await {
            response = response_of(&stat);
        }
    }
    session.remove_open(open.id).ok_or(NtStatus::FILE_CLOSED)?;
    if open.options.contains(CreateOptions::DELETE_ON_CLOSE) && !context.connection.life.table.writes_freely(open.id) {
        // Who caches a handle of the file has closed it, or knows, before the client is told that it is gone (smb2.lease.unlink). Whether the
        // file goes is then the close's to find out.
        ask(context, &open, &Operation::Dispose { delete: true }).await.ok();
    }
    close(&context.connection.life, &session, &open).await?;
    response.encode(out);
    Ok(NtStatus::SUCCESS)
}

/// Closes what no request can name any more, and deletes its file if it was the last open of one that is to be deleted.
///
/// The open ends even if the file system reports that a write has failed. The client then gets that error.
pub(super) async fn close(life: &Arc<Life>, session: &Session, open: &Arc<Open>) -> Result<(), NtStatus> {
    let ended = end(life, session, open).await;
    if open.handle.may_fail_at_close() && !open.deletes() {
        let handle = Arc::clone(&open.handle);
        blocking(move || handle.check_close()).await.map_err(|error| {
            tracing::error!(file = %open.key, %error, "the file system reports at the close of a file that a write has failed");
            of_file(error)
        })?;
    }
    ended
}

async fn end(life: &Arc<Life>, session: &Session, open: &Arc<Open>) -> Result<(), NtStatus> {
    life.forget_breaks(session.client, open);
    let Some(id) = life.end_look(open) else { return Ok(()) };
    if open.deletes() {
        life.follow_rename(open).await;
        // Whoever looks at the file keeps it until he has closed it.
        life.tell_looks_at(&open.key).await;
    }
    let mut unlinked = Ok(false);
    if open.deletes_one_name() {
        unlinked = delete_one_name(life, open).await;
        let told: &[Operation] = match (unlinked == Ok(true), open.linked) {
            // The file stays, and its directory has changed.
            (true, _) => &[Operation::Dispose { delete: false }, Operation::SetAttributes],
            // It has no other name any more: who deleted that took back what was said here.
            (false, true) => &[Operation::Dispose { delete: true }],
            (false, false) => &[],
        };
        for operation in told {
            // If the table can not be told, the close fails too.
            life.table.operate(session.id, id, operation).await.ok();
        }
    }
    let (delete, early_until) = life.close(session.id, id).await.map_err(|error| of_call(&error))?;
    if !delete {
        if open.options.contains(CreateOptions::DELETE_ON_CLOSE) {
            // It goes with the opens that others have.
            open.share.changes.tell_deletion(open.key.file);
        }
        return unlinked.map(drop);
    }
    if open.share.config.read_only {
        // The open that asked for the deletion is older than this setting, so the file stays.
        return life.table.report_deleted(open.key.clone()).await.map_err(|error| of_call(&error));
    }
    delete_file(life, session, open, early_until).await
}

/// Deletes the file whose last open is closed. An early answer allows that only until a time: a node that was paused may have lost the folder.
async fn delete_file(life: &Arc<Life>, session: &Session, open: &Arc<Open>, early_until: Option<Instant>) -> Result<(), NtStatus> {
    // A life that has ended owes nothing any more: another server is told to.
    if !life.allows() {
        return Err(NtStatus::FILE_NOT_AVAILABLE);
    }
    let (handle, meant) = (Arc::clone(&open.handle), open.deletes());
    // The file is open here, so the host does not free its blocks yet.
    let deleted = shortly(&open.share.volume, move || {
        if !meant && handle.has_other_names()? {
            // Who wanted one name of several gone is not here any more to say which.
            return Err(files::Error::NotFound);
        }
        match handle.unlink_until(early_until) {
            Err(files::Error::Unavailable) if early_until.is_some() => Ok(false),
            Err(files::Error::NotFound) if handle.stream_name().is_none() && handle.stat()?.links > 0 => Ok(false),
            unlinked => unlinked.map(|()| true),
        }
    });
    match deleted.await {
        Ok(false) if early_until.is_some() => {
            // The table orders the deletion only if it has recorded the close. The server does not know that, so the CLOSE fails.
            life.confirm(session.id, open.id).await.ok();
            life.table.fetch_owed();
            return Err(NtStatus::FILE_NOT_AVAILABLE);
        }
        Ok(false) => {
            // Another machine has renamed it. The table knows how it is called, and says so to whom it still has to delete it.
            life.table.fetch_owed();
            return Ok(());
        }
        Ok(true) => {
            open.share.changes.tell(&[Event::removed(&open.handle)]);
            life.report_gone(open.key.clone()).await;
            return Ok(());
        }
        // A directory in which something was made meanwhile stays, and who wanted it gone is not told (MS-FSA 2.1.5.5).
        Err(files::Error::NotFound | files::Error::NotEmpty) => {}
        Err(error) => {
            tracing::warn!(file = %open.key, %error, "cannot delete a file at its last close; the file remains");
            life.table.report_deleted(open.key.clone()).await.ok();
            return Err(of_file(error));
        }
    }
    life.table.report_deleted(open.key.clone()).await.map_err(|error| of_call(&error))
}

/// Deletes the name by which the file was opened, if it has others (MS-FSA 2.1.5.5). Whether it did.
async fn delete_one_name(life: &Arc<Life>, open: &Arc<Open>) -> Result<bool, NtStatus> {
    let (fence, handle) = (Arc::clone(life), Arc::clone(&open.handle));
    let deleted = blocking(move || {
        let one = handle.has_other_names()? && fence.allows();
        if one { handle.unlink().inspect(|()| handle.note_names_changed()).map(|()| true) } else { Ok(false) }
    });
    match deleted.await {
        Ok(deleted) => {
            if deleted {
                open.share.changes.tell(&[Event::removed(&open.handle)]);
            }
            Ok(deleted)
        }
        Err(files::Error::NotFound) => Ok(false),
        Err(error) => {
            tracing::warn!(file = %open.key, %error, "cannot delete a hard link on close; the link remains");
            Err(of_file(error))
        }
    }
}

fn response_of(stat: &Stat) -> CloseResponse {
    CloseResponse {
        flags: CloseFlags::POSTQUERY_ATTRIB,
        creation_time: FileTime::from_system(stat.created),
        last_access_time: FileTime::from_system(stat.accessed),
        last_write_time: FileTime::from_system(stat.written),
        change_time: FileTime::from_system(stat.changed),
        allocation_size: stat.allocated,
        end_of_file: stat.size,
        attributes: FileAttributes::from_bits_retain(stat.attributes.bits()),
    }
}
