//! Closes an open, and deletes its file if that was the last open of one marked for deletion (MS-FSA 2.1.5.5).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use lease::{Command, FileKey, OpenId, Operation, Outcome};
use storage::{ChangedFolders, Handle};
use tenure_boxed::boxed;

use super::{AppleStream, Open};
use crate::base::{Cost, CreateOptions, Error, Result};
use crate::operations::names::{By, Entry, Retry};
use crate::operations::{Caller, Progress, recycle};

impl Open {
    /// Closes an open that the node has made for its own use. No client has asked for that, so the
    /// close shares a log entry with the node's next request.
    #[boxed]
    pub async fn close_idle(self: Arc<Self>, caller: &mut Caller<'_>) -> Result<()> {
        self.defers_close.store(true, Ordering::Relaxed);
        self.close(caller).await
    }

    /// Closes the open at its client's request. After a write or a deletion, the last reference closes the descriptor before the answer.
    ///
    /// The open ends even if the file system reports that a write has failed. The client then gets that error.
    #[boxed]
    pub async fn close(self: Arc<Self>, caller: &mut Caller<'_>) -> Result<()> {
        if self.special.is_some() {
            return self.release(caller).await;
        }
        if self.options.contains(CreateOptions::DELETE_ON_CLOSE) && !caller.service.table.writes_freely(self.id) {
            // Clients that cache a handle of the file close it, or learn of it, before this client hears that it is gone (smb2.lease.unlink).
            // Whether the file goes is then the close's to find out.
            self.ask(caller, &self.before_deletion()).await.ok();
        }
        let unlinked = if self.link.lock().is_some() { Box::pin(self.delete_link(caller)).await } else { Ok(()) };
        let stored = if self.deletes() { Ok(()) } else { self.check_earlier_writes(caller).await };
        self.release(caller).await.and(unlinked).and(stored)
    }

    /// The same without waiting for other clients, for an open that its client has left behind or never got.
    #[boxed]
    pub async fn release(self: Arc<Self>, caller: &mut Caller<'_>) -> Result<()> {
        if self.special.is_some() {
            self.closed.cancel();
            let released = if let Some(placeholder) = self.take_placeholder() { placeholder.release(caller).await } else { Ok(()) };
            let removed = if self.deletes() { Box::pin(self.remove_special(caller)).await } else { Ok(()) };
            return removed.and(released);
        }
        if self.is_deleting() && self.apple_stream(false) == Some(AppleStream::Fork) {
            // If the table cannot be told, the close fails too.
            self.set_deleting(Box::pin(self.ask(caller, &Operation::Dispose { delete: false })).await.is_err());
        }
        self.tracked().inspect(|tracked| tracked.is_closing.store(true, Ordering::SeqCst));
        let syncs = self.tracked().filter(|_| !self.deletes()).map(|tracked| Arc::clone(&tracked.syncs));
        self.closed.cancel();
        caller.waiter.note(Progress::Closing(&self));
        let is_deferred = self.may_defer_close() && self.defer_close(caller).await;
        let mut may_stay = false;
        let ended = if is_deferred { Ok(()) } else { self.end(caller, &mut may_stay).await };
        if let Some(tracked) = self.tracked() {
            // The sweep has to sync an open that its client can reconnect through another node.
            if !may_stay {
                caller.service.fencing.unstored.remove(tracked);
            }
            tracked.is_closing.store(false, Ordering::SeqCst);
        }
        let (share, handle, deletes) = (Arc::clone(&self.share), Arc::clone(&self.handle), self.deletes() || self.has_removed);
        let only_looked = !deletes && (self.has_local_id() || is_deferred);
        drop(self);
        let check = handle.may_fail_at_close() && !deletes;
        // The client may count on the space of a deleted file. A remote mount also keeps a hidden name for it until it is closed.
        if check || !share.volume.answers_at_once() && !only_looked || deletes && !handle.closes_quickly() {
            let (file, close) = (handle.key(), move || if check { handle.check_close() } else { Ok(()) });
            caller.run(&share, Cost::Long, close).await.inspect_err(|error| {
                tracing::error!(%file, %error, "the file system reports at the close of a file that a write has failed");
            })?;
        }
        // A sync in the background may just have taken the error that close(2) would have reported.
        if let Some(syncs) = syncs.as_ref().filter(|_| check) {
            caller.wait_for_storage(syncs.until_idle()).await;
        }
        if may_stay {
            // The node has forgotten the open, so a repeat in this session could not close it.
            // A disconnect discards the reply, so an error of close(2) has to return before it.
            caller.waiter.disconnect();
        }
        let failure = syncs.and_then(|syncs| syncs.failure());
        ended.and(failure.map_or(Ok(()), |error| Err(error.into())))
    }

    /// False if the client has to wait for the table whatever that holds.
    ///
    /// An open of a folder may forbid renames into it, and the table recalls no promise for that.
    fn may_defer_close(&self) -> bool {
        let has_changed = self.has_locked.load(Ordering::Relaxed) || self.deletes();
        !has_changed && !self.guards_folder && !self.has_local_id() && !self.is_stream()
    }

    /// True if the name by which it was opened is to go with it.
    pub(super) fn deletes(&self) -> bool {
        self.is_deleting() || self.options.contains(CreateOptions::DELETE_ON_CLOSE)
    }

    /// True if the service deletes that name itself where the file has others. It does not if the table was told that the file goes with this open.
    fn deletes_one_name(&self) -> bool {
        if self.options.contains(CreateOptions::DELETE_ON_CLOSE) { self.linked } else { self.is_deleting() }
    }

    /// True if the marked file still has one name. The custodian gives an open up as soon as
    /// another request is about its file, so no client has added a hard link since the mark.
    fn has_one_name(&self, caller: &Caller<'_>) -> bool {
        let is_in_custody = || caller.service.table.with_custodian(|custodian, _| custodian.is_firm(self.id)) == Some(true);
        !self.linked && self.had_one_link_when_marked.load(Ordering::Relaxed) && is_in_custody()
    }

    /// True if the table has another open of the file than this one, which has the `id` there.
    async fn has_other_opens(&self, caller: &Caller<'_>, id: OpenId) -> Result<bool> {
        // An early open is the only one of its file.
        if caller.service.table.with_custodian(|custodian, _| custodian.is_firm(id)) == Some(true) {
            return Ok(false);
        }
        let file = self.key.clone();
        caller.service.read_table(move |state| state.has_other_opens(&file, id)).await
    }

    /// Sets `may_stay` if the table has not answered, and would keep the open beyond its session.
    async fn end(&self, caller: &mut Caller<'_>, may_stay: &mut bool) -> Result<()> {
        let table_id = self.ungranted().map_or(Some(self.id), |ungranted| caller.service.end_look(self.id, ungranted));
        let Some(id) = table_id else { return Ok(()) };
        if self.deletes() {
            self.follow_rename(caller).await;
            // Whoever looks at the file keeps it until he has closed it.
            caller.service.tell_looks_at(&self.key).await;
        }
        let mut unlinked = Ok(false);
        // In POSIX the name goes at once, even if others have the file open. Without the
        // table's answer the service assumes that they have.
        let goes_at_once =
            self.has_posix_extensions() && self.deletes() && Box::pin(self.has_other_opens(caller, id)).await != Ok(false);
        if (goes_at_once || self.deletes_one_name() && !self.has_one_name(caller)) && !self.share.is_read_only_for(&caller.token) {
            unlinked = Box::pin(self.delete_one_name(caller, goes_at_once)).await;
            let told: &[Operation] = match (unlinked == Ok(true), self.linked || goes_at_once) {
                // The file stays.
                (true, _) => &[Operation::Dispose { delete: false }],
                // It has no other name any more: who deleted that took back what was said here.
                (false, true) => &[Operation::Dispose { delete: true }],
                (false, false) => &[],
            };
            for operation in told {
                // If the table can not be told, the close fails too.
                caller.service.table.operate(caller.session, id, operation).await.ok();
            }
        }
        let closed = self.close_in_table(caller, id).await;
        *may_stay = closed == Err(Error::Unavailable) && self.is_kept();
        let delete = closed?;
        if self.is_stream() && !delete {
            caller.service.await_deletion(&FileKey { stream: None, ..self.key.clone() }).await;
        }
        if !delete {
            if self.options.contains(CreateOptions::DELETE_ON_CLOSE) {
                // It goes with the opens that others have.
                self.share.changes.tell_deletion(self.key.file);
            }
            return unlinked.map(drop);
        }
        if self.share.is_read_only() || self.deletes() && self.share.is_read_only_for(&caller.token) {
            // The open that asked for the deletion is older than this setting, so the file stays.
            caller.audit_open(self, "undelete", None);
            caller.service.table.report_deleted(self.key.clone()).await?;
            return if self.deletes() { Err(storage::Error::AccessDenied.into()) } else { Ok(()) };
        }
        self.delete_file(caller).await
    }

    /// True if the file is to be deleted now. The open has the `id` in the table.
    async fn close_in_table(&self, caller: &Caller<'_>, id: OpenId) -> Result<bool> {
        let (service, session) = (&caller.service, caller.session);
        // A repeat of the request has to find its deletion in the log.
        let may_be_early = !self.deletes() || caller.request.key.is_none();
        if may_be_early
            && let Some(Outcome::Closed { delete }) = service.table.answer_early(|| Command::Close { session, open: id })
        {
            return Ok(delete);
        }
        if self.defers_close.load(Ordering::Relaxed) {
            return Ok(Box::pin(service.close_with_next_request(session, id)).await?);
        }
        Ok(service.table.close(session, id).await?)
    }

    /// Deletes the file whose last open is closed.
    async fn delete_file(&self, caller: &mut Caller<'_>) -> Result<()> {
        let (service, meant, syncs) = (Arc::clone(&caller.service), self.deletes(), self.share.config().continuously_available);
        Box::pin(caller.wait_for_storage(service.await_brick_locks(&self.share, &self.key))).await;
        // The file is open here, so the host does not free its blocks yet.
        let (fence, share, token) = (Arc::clone(&service), Arc::clone(&self.share), Arc::clone(&caller.token));
        let recycles = service.settings.recycles(self.key.volume);
        let unlink = move |handle: &Handle| {
            let _call = fence.fencing.calls.begin_name_change(handle.volume(), || handle.table_path());
            let permit = || fence.allows();
            let unlink = || unlink_last(handle, meant, || recycle::delete(&share.changes, handle, recycles, &permit));
            let folders = match unlink() {
                Err(storage::Error::NotEmpty) if meant && super::hidden::clear_vetoed(&share, &token, handle, true)? => unlink(),
                unlinked => unlinked,
            };
            Ok(folders?.map(|folders| if syncs { folders.sync() } else { Ok(()) }))
        };
        match self.run(caller, Cost::short_if(!syncs && !recycles), unlink).await {
            // An incarnation that has ended owes nothing any more. The table tells another node to delete the file.
            Err(storage::Error::Unavailable) if !service.allows() => return Err(Error::Unavailable),
            Ok(None) | Err(storage::Error::Unavailable) => {
                // Another machine has renamed the file, and the table knows its path. Or another
                // node keeps the folder's lock during an outage of the storage.
                return caller.wait_for_storage(service.delete(&self.share, self.key.clone(), &self.handle.table_path())).await;
            }
            Ok(Some(synced)) => {
                // A file in the recycle bin keeps its link, so an open under way has to check its
                // name.
                service.early_name_changes.fetch_add(recycles.into(), Ordering::SeqCst);
                service.report_gone(self.key.clone()).await;
                if recycles && service.table.with_custodian(|custodian, _| custodian.has_open(self.id)) == Some(true) {
                    // An open of the file in the bin does not recall its old folder. So other nodes
                    // would see a pending deletion until the log has this close. The table answers
                    // `confirm` after the close, and refuses it because the open is gone.
                    if Box::pin(service.confirm(caller.session, self.id)).await == Err(Error::Unavailable) {
                        tracing::debug!(file = %self.key, "the table has not confirmed the close of a recycled file");
                    }
                }
                return Ok(synced?);
            }
            // A directory in which something was made meanwhile stays, and who wanted it gone is not told (MS-FSA 2.1.5.5).
            Err(storage::Error::NotEmpty) => caller.audit_open(self, "undelete", None),
            Err(storage::Error::NotFound) if !self.share.may_miss_files(&service) => {}
            Err(error) => {
                caller.audit_open(self, "delete", None);
                tracing::warn!(file = %self.key, %error, "cannot delete a file at its last close; the file remains");
                service.table.report_deleted(self.key.clone()).await.ok();
                return Err(error.into());
            }
        }
        Ok(service.table.report_deleted(self.key.clone()).await?)
    }

    /// Deletes the name by which the file was opened, if it has others or `even_the_last`.
    /// Returns true if it did.
    async fn delete_one_name(&self, caller: &mut Caller<'_>, even_the_last: bool) -> Result<bool> {
        if !self.deletes_one_name() {
            caller.service.keep_at_close(caller.session, self.id).await?;
        }
        let mut retry = Retry::new();
        let deleted = loop {
            let link = self.run(caller, Cost::Long, move |handle| {
                (even_the_last || handle.has_other_names()?).then(|| handle.present_link()).transpose()
            });
            let link = match link.await {
                Ok(Some(link)) => link,
                Ok(None) => return Ok(false),
                Err(error) => break Err(error.into()),
            };
            let by = self.by(caller).await?;
            let removed = self.share.remove_entry(caller, by, Entry::File(Arc::clone(&self.handle)), link.clone()).await;
            if let Some(removed) = retry.finish(link, removed).await {
                break removed;
            }
        };
        match deleted {
            Ok(()) => Ok(true),
            Err(Error::File(storage::Error::NotFound)) => Ok(false),
            Err(error) => {
                tracing::warn!(file = %self.key, %error, "cannot delete a hard link on close; the link remains");
                Err(error)
            }
        }
    }

    /// Deletes the symbolic link that the client has opened, if it has asked for that.
    async fn delete_link(&self, caller: &mut Caller<'_>) -> Result<()> {
        let Some((path, true)) = self.link.lock().take() else { return Ok(()) };
        self.require_writable(caller)?;
        let (actor, volume) = (self.share.actor(&caller.token)?, self.share.volume.clone());
        let find = move || {
            let link = volume.open_symlink(&path)?;
            let is_allowed = actor.is_some_and(|actor| actor.may_unlink(&link.above, link.owners.0));
            if is_allowed { Ok(link) } else { Err(storage::Error::AccessDenied) }
        };
        let entry = Entry::Special(Arc::new(caller.run(&self.share, Cost::Long, find).await?));
        let name = entry.named().link();
        self.share.remove_entry(caller, By::Smb, entry, name).await
    }
}

/// Removes the name of a file. None if the file has another name by now, which this node cannot find.
fn unlink_last(
    handle: &Handle,
    meant: bool,
    delete: impl FnOnce() -> storage::Result<ChangedFolders>,
) -> storage::Result<Option<ChangedFolders>> {
    if !meant && handle.has_other_names()? {
        // Who wanted one name of several gone is not here any more to say which.
        return Err(storage::Error::NotFound);
    }
    match delete() {
        Err(storage::Error::NotFound) if handle.stream_name().is_none() && handle.stat()?.links > 0 => Ok(None),
        unlinked => unlinked.map(Some),
    }
}
