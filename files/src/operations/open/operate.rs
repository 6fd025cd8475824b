//! The steps that keep a file coherent: ask the lease table, check the fence, change the file, ask again (MS-FSA 2.1.4.12, docs/rules.md).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use lease::{ForeignAccess, OpenId, Operation, Rejection};
use storage::{Handle, Kind};
use tenure_boxed::boxed;

use super::Open;
use super::stored::NeededSync;
use crate::base::{AccessMask, Cost, Error, Result};
use crate::operations::Caller;

/// How long after the table was asked a file may be changed on the strength of its answer. A process that was stopped in between does not know it;
/// meanwhile its client may have gone on through another node, and others may have written. No client gives a node up that soon.
const ANSWER_HOLDS: Duration = Duration::from_millis(500);

/// A change of a file. The box keeps [`Open::attempt`] from being compiled for each closure.
pub(super) type BoxedChange<T> = Box<dyn FnOnce(&Handle) -> storage::Result<T> + Send>;

/// How the service makes one change of a file.
#[derive(Clone, Copy)]
pub(crate) struct ChangePlan<'a> {
    pub(super) operation: &'a Operation,
    pub(super) cost: Cost,
    /// The request asks for a sync, whatever the open's options are.
    pub(super) write_through: bool,
}

impl<'a> ChangePlan<'a> {
    pub(crate) fn new(operation: &'a Operation, cost: Cost) -> ChangePlan<'a> {
        ChangePlan { operation, cost, write_through: false }
    }
}

impl Open {
    /// Waits until the table has the open, and returns its id there. A request calls this for state
    /// that a reconnect cannot restore, such as a mark for deletion.
    pub(crate) async fn record(&self, caller: &Caller<'_>) -> Result<OpenId> {
        match &self.unrecorded {
            Some(unrecorded) => caller.service.record(caller.session, self.id, unrecorded).await,
            None => Ok(self.id),
        }
    }

    /// The id under which a request names the open. An early open stays unrecorded, because the
    /// custodian answers for the table.
    pub(super) async fn id_for_table(&self, caller: &Caller<'_>) -> Result<OpenId> {
        if self.ungranted().is_some() { self.record(caller).await } else { Ok(self.id) }
    }

    /// Waits until no other client is in the way of an operation. Returns since when that answer holds.
    ///
    /// What the service may do without asking holds since it has last heard from the cluster.
    pub(crate) async fn ask(&self, caller: &mut Caller<'_>, operation: &Operation) -> Result<Instant> {
        self.note_use();
        if matches!(operation, Operation::Read { .. }) {
            caller.enter(&self.share)?;
        }
        self.refuse_if_special()?;
        if self.is_version() {
            let only_reads = matches!(operation, Operation::Read { .. } | Operation::Use { .. });
            return if only_reads { Ok(Instant::now()) } else { Err(storage::Error::WriteProtected.into()) };
        }
        let free = caller.service.table.uses_freely(self.id, operation).or_else(|| self.counts_as_write(caller, operation));
        if let Some(since) = free.or_else(|| self.changes_alone(caller, operation)) {
            return Ok(since);
        }
        self.ask_in_log(caller, operation).await
    }

    #[boxed]
    async fn ask_in_log(&self, caller: &mut Caller<'_>, operation: &Operation) -> Result<Instant> {
        let asked = Instant::now();
        if let Some(answer) = self.ask_under_delegation(caller, operation).await {
            return answer.map(|()| asked);
        }
        if self.is_foreign {
            let access = ForeignAccess { file: self.key.clone(), parent: Some(self.handle.parent()), operation: operation.clone() };
            // A read needs no log entry if the newest table shows no use of its file.
            let read = access.clone();
            let is_unused = move |state: &lease::State| state.allows_unrecorded_read(&read);
            if matches!(operation, Operation::Read { .. }) && caller.service.near.read_newest(is_unused).await == Some(true) {
                return Ok(asked);
            }
            return caller.ask_with_backoff(|service| service.table.begin_foreign_access(&access)).await.map(|()| asked);
        }
        let id = self.id_for_table(caller).await?;
        let session = caller.session;
        caller.ask_with_backoff(|service| service.table.begin_operation(session, id, operation)).await?;
        Ok(asked)
    }

    /// Asks about a change of attributes through the open of the client's delegation, which an access without an open would recall.
    /// None if the client has no delegation.
    async fn ask_under_delegation(&self, caller: &Caller<'_>, operation: &Operation) -> Option<Result<()>> {
        let open = self.delegation.filter(|_| matches!(operation, Operation::SetSecurity | Operation::SetAttributes))?;
        match Box::pin(caller.service.table.operate(caller.session, open, operation)).await.map_err(Error::from) {
            Err(Error::Rejected(Rejection::NoSuchOpen | Rejection::NoSuchSession | Rejection::Cancelled)) => None,
            answer => Some(answer),
        }
    }

    /// A client that writes a file under free use also sets its attributes without a question, as `tar` and `cp -p` do.
    /// No other client caches the file then, and the leases on its folder break at the close.
    pub(super) fn counts_as_write(&self, caller: &Caller<'_>, operation: &Operation) -> Option<Instant> {
        let writer = self.writer.filter(|_| matches!(operation, Operation::SetSecurity | Operation::SetAttributes))?;
        caller.service.table.uses_freely(writer, &Operation::Write { range: None })
    }

    /// Under free use for writing, a change of a file's size or attributes is in the way of no other client, and no other node caches the file.
    /// Unlike a write, it breaks the leases on the folder at once, so it is not noted for the close.
    fn changes_alone(&self, caller: &Caller<'_>, operation: &Operation) -> Option<Instant> {
        let applies = matches!(operation, Operation::Resize { .. } | Operation::SetAttributes);
        if !applies || self.is_foreign || self.is_stream() || self.kind() != Kind::File {
            return None;
        }
        let table = &caller.service.table;
        table.uses_freely(self.id, &Operation::Read { range: None }).filter(|_| table.writes_freely(self.id))
    }

    /// Changes a file between two questions to the table. The first breaks the leases that are in the way, the second those granted meanwhile.
    pub(crate) async fn change<T: Send + 'static>(
        &self,
        caller: &mut Caller<'_>,
        operation: &Operation,
        change: impl FnOnce(&Handle) -> storage::Result<T> + Send + 'static,
    ) -> Result<T> {
        let asked = self.ask_before_change(caller, operation).await?;
        self.make(caller, ChangePlan::new(operation, Cost::Long), asked, change).await
    }

    /// The first half of [`change`](Open::change).
    pub(super) async fn ask_before_change(&self, caller: &mut Caller<'_>, operation: &Operation) -> Result<Instant> {
        // No client caches the right to attributes. Only the folder hears of them, when they are set.
        let is_free = *operation == Operation::SetAttributes && !*caller.service.fencing.has_quarantine.borrow();
        if is_free { Ok(Instant::now()) } else { self.ask(caller, operation).await }
    }

    /// The second half of [`change`](Open::change), for a caller that has asked the table at this time.
    pub(crate) async fn make<T: Send + 'static>(
        &self,
        caller: &mut Caller<'_>,
        plan: ChangePlan<'_>,
        asked: Instant,
        change: impl FnOnce(&Handle) -> storage::Result<T> + Send + 'static,
    ) -> Result<T> {
        let _underway = caller.service.changes.token();
        let changed = self.attempt(caller, plan, asked, Box::new(change)).await?;
        // A change that failed may have been made in part.
        let settled = self.settle(caller, plan.operation).await;
        let changed = changed?;
        settled.map(|()| changed)
    }

    /// Like [`make`](Open::make), but sends no request to the table after the change. The caller
    /// knows that no other client caches the file.
    pub(crate) async fn make_alone<T: Send + 'static>(
        &self,
        caller: &mut Caller<'_>,
        plan: ChangePlan<'_>,
        asked: Instant,
        change: impl FnOnce(&Handle) -> storage::Result<T> + Send + 'static,
    ) -> Result<T> {
        let _underway = caller.service.changes.token();
        self.attempt(caller, plan, asked, Box::new(change)).await?
    }

    /// Changes the file, and first asks again if the table's answer is too old. The outer error means that the file was not touched.
    pub(super) async fn attempt<T: Send + 'static>(
        &self,
        caller: &mut Caller<'_>,
        ChangePlan { operation, cost, write_through }: ChangePlan<'_>,
        mut asked: Instant,
        mut change: BoxedChange<T>,
    ) -> Result<Result<T>> {
        self.require_writable(caller)?;
        self.refuse_if_special()?;
        self.check_earlier_writes(caller).await?;
        if matches!(operation, Operation::Write { .. } | Operation::Resize { .. })
            && !self.has_audited_write.swap(true, Ordering::Relaxed)
        {
            caller.audit_open(self, "write", None);
        }
        if self.handle.is_used_in_other_share() {
            return Err(Error::Rejected(Rejection::SharingViolation));
        }
        let archive = Archive::after(operation, self.handle.file_kind());
        let needed_sync = self.needed_sync(operation, write_through);
        // An SMB write-through also syncs a new file's directory entry, which a power cut could
        // lose. For an NFS client the node has synced that entry when it created the file.
        let with_names = !self.is_posix || self.share.config().continuously_available;
        let mark = self.mark_for_write_through();
        let has_unsynced_changes = self.has_skipped_sync.fetch_or(needed_sync == NeededSync::None, Ordering::SeqCst);
        let cost = if needed_sync == NeededSync::None { cost } else { Cost::Long };
        let (mut holds, range) = (ANSWER_HOLDS, if let Operation::Write { range } = operation { *range } else { None });
        loop {
            caller.check_client_stays()?;
            let (service, share) = (Arc::clone(&caller.service), Arc::clone(&self.share));
            let begin = || service.fencing.calls.begin(&self.key, caller.session, asked);
            let call = match share.volume.mount().is_remote().then(begin) {
                // The client may have gone on through another node since the table's answer.
                Some(None) => {
                    asked = self.ask_in_log(caller, operation).await?;
                    continue;
                }
                call => call.flatten(),
            };
            let may_have_error_of_eviction = self.kind() == Kind::File && share.may_have_been_evicted(&service);
            let attempt = move |handle: &Handle| {
                if may_have_error_of_eviction {
                    handle.clear_error_of_eviction(has_unsynced_changes);
                }
                // The answer's age and the fence are checked last, so that only the host can delay
                // the change.
                if asked.elapsed() > holds {
                    Ok(Attempt::TooLate(change))
                } else if service.allows() && !(call.is_some() && share.is_withdrawn()) {
                    let started = Instant::now();
                    let changed = archive.set(handle, change(handle));
                    let changed = changed.and_then(|changed| needed_sync.store(handle, mark, with_names).map(|()| changed));
                    if changed.is_ok() && call.is_some() && service.fencing.calls.is_late(share.volume.id(), started) {
                        service.fencing.calls.report_late(&share.config(), &handle.table_path(), range, asked.elapsed());
                    }
                    changed.map(Attempt::Made)
                } else {
                    Ok(Attempt::Fenced)
                }
            };
            match self.run(caller, cost, attempt).await {
                Ok(Attempt::TooLate(again)) => change = again,
                Ok(Attempt::Made(made)) if needed_sync == NeededSync::None => {
                    return Ok(self.note_unstored(caller, mark).await.map(|()| made));
                }
                Ok(Attempt::Made(made)) => return Ok(Ok(made)),
                Ok(Attempt::Fenced) => return Ok(Err(Error::Unavailable)),
                Err(error) => {
                    // The audit log also records the first write after a failure.
                    self.has_audited_write.store(false, Ordering::Relaxed);
                    return Ok(Err(error.into()));
                }
            }
            // Twice as long, so that a node that is slow all the time comes to an end too; the fence holds whatever this is.
            holds *= 2;
            asked = self.ask(caller, operation).await?;
        }
    }

    /// Asks again after a change, to break the leases that were granted in between. There are none if the service may still do it without asking.
    pub(super) async fn settle(&self, caller: &mut Caller<'_>, operation: &Operation) -> Result<()> {
        if self.counts_as_write(caller, operation).is_some() {
            return Ok(());
        }
        if self.is_foreign {
            return match self.report_foreign(caller, operation).await {
                // A client has opened or locked the file since, as it is now. The leases on its folder still have to break.
                Err(Error::Rejected(Rejection::FileLockConflict | Rejection::SharingViolation | Rejection::AccessDenied)) => {
                    self.report_foreign(caller, &Operation::SetAttributes).await
                }
                reported => reported,
            };
        }
        if caller.service.table.uses_freely(self.id, operation).is_some() {
            return self.recall_promises(caller).await;
        }
        if self.changes_alone(caller, operation).is_some() && self.spares_folder(&caller.service).await {
            self.note_use();
            return Ok(());
        }
        if self.is_unknown_to_table() {
            let is_uncached = *operation == Operation::SetAttributes && self.are_attributes_uncached(&caller.service).await;
            return if is_uncached { Ok(()) } else { self.report_foreign(caller, operation).await };
        }
        let id = self.id_for_table(caller).await?;
        match caller.answer_after_change(caller.service.table.begin_operation(caller.session, id, operation)).await {
            // A client that has locked it since has locked it as it is now.
            Err(Error::Rejected(Rejection::FileLockConflict)) => Ok(()),
            Err(Error::Rejected(Rejection::NoSuchOpen | Rejection::NoSuchSession | Rejection::Cancelled)) => {
                Box::pin(self.settle_without_session(caller, operation)).await
            }
            answer => answer,
        }
    }

    /// The open has lost its session during the change, but other clients may still cache its file.
    ///
    /// An access without an open spares no lease, not even the one that the writer is about to reconnect. So the service first reads whether
    /// any other client caches the file. A lease that the table grants after that read sees the change.
    async fn settle_without_session(&self, caller: &Caller<'_>, operation: &Operation) -> Result<()> {
        let (file, open, lease) = (self.key.clone(), self.id, self.lease);
        let is_cached = caller.service.near.read_newest(move |state| state.is_cached_by_others(&file, open, lease)).await;
        self.report_foreign(caller, if is_cached == Some(false) { &Operation::SetAttributes } else { operation }).await
    }

    /// Has other nodes drop what they cache of the file, after a change that the table was not asked about.
    ///
    /// An open for writing needs none of that, since the table promises no other node a file that has one. It does promise a folder.
    pub(crate) async fn recall_promises(&self, caller: &mut Caller<'_>) -> Result<()> {
        let writes =
            self.access.intersects(AccessMask::WRITE_DATA | AccessMask::APPEND_DATA) && self.handle.file_kind() == Kind::File;
        if writes || !self.share.volume.mount().is_remote_for_any() {
            return Ok(());
        }
        self.report_foreign(caller, &Operation::SetAttributes).await
    }

    /// Reports what was done through an open that the table does not know, or not any more.
    pub(crate) async fn report_foreign(&self, caller: &Caller<'_>, operation: &Operation) -> Result<()> {
        if let Some(answer) = self.ask_under_delegation(caller, operation).await {
            return answer;
        }
        let parent = self.handle.parent();
        // No other request of an NFS client is answered early, so a loan of the folder would not pay.
        if self.share.config().answers_early() && !self.is_posix && *operation == Operation::SetAttributes {
            caller.service.prepare_attributes(self).await;
        }
        let access = ForeignAccess { file: self.key.clone(), parent: Some(parent), operation: operation.clone() };
        Ok(caller.service.table.foreign_access(&access).await?)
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
}

impl Archive {
    fn after(operation: &Operation, kind: Kind) -> Archive {
        match (operation, kind) {
            (Operation::Write { .. }, _) => Archive::Written,
            (Operation::Resize { .. }, _) | (Operation::SetSecurity, Kind::File) => Archive::Changed,
            _ => Archive::Unchanged,
        }
    }

    /// Sets the attribute after a change with this result. The error of the change comes first.
    fn set<T>(self, handle: &Handle, changed: storage::Result<T>) -> storage::Result<T> {
        let set = match (self, &changed) {
            (Archive::Written, _) | (Archive::Changed, Ok(_)) => handle.set_archive(),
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
