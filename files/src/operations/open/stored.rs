//! Syncs an open's changes, or reports them to the table as unstored (docs/outages.md).
//!
//! A successful flush must mean that the storage has every answered change of the open, even after
//! a failover.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use lease::{Operation, Rejection};
use rustix::io::Errno;
use storage::{Handle, Kind, SyncMark};

use super::Open;
use crate::base::{AccessMask, Cost, CreateOptions, Error, Result};
use crate::operations::Caller;
use crate::table::unstored::{ToTrack, TrackedOpen};

/// The sync that a change needs before its answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NeededSync {
    None,
    Data,
    Attributes,
}

impl NeededSync {
    /// Syncs a change that began at `mark`. With `with_names`, a new name of the file is synced
    /// too. The call blocks.
    pub(super) fn store(self, handle: &Handle, mark: SyncMark, with_names: bool) -> storage::Result<()> {
        match self {
            NeededSync::None => return Ok(()),
            NeededSync::Data | NeededSync::Attributes if with_names && handle.has_new_name() => handle.flush_with_names()?,
            NeededSync::Data => handle.flush()?,
            NeededSync::Attributes => handle.flush_with_attributes()?,
        }
        // The sync of another request may have received the error of this change.
        handle.check_syncs_since(mark)
    }
}

impl Open {
    /// True if each change has to be on disk before its answer. That holds for a write-through
    /// open, and on a continuously available share (LS-186).
    pub(super) fn writes_through(&self) -> bool {
        self.options.contains(CreateOptions::WRITE_THROUGH) || self.share.config().continuously_available
    }

    pub(crate) fn has_skipped_sync(&self) -> bool {
        self.has_skipped_sync.load(Ordering::SeqCst)
    }

    /// The point since which a flush has to report failed syncs. At any of them the host may have
    /// discarded answered changes, unless each change was synced before its answer.
    pub(super) fn mark_for_flush(&self) -> SyncMark {
        // The share may have become continuously available after the open's first changes.
        if self.writes_through() && !self.has_skipped_sync() { self.handle.sync_mark() } else { SyncMark::default() }
    }

    /// The point since which a write-through has to report failed syncs. For SMB it covers the
    /// earlier writes too. An NFS client learns of their loss from the write verifier.
    pub(super) fn mark_for_write_through(&self) -> SyncMark {
        if self.is_posix || !self.has_skipped_sync() { self.handle.sync_mark() } else { SyncMark::default() }
    }

    /// `through` says that the request itself asks for a sync.
    pub(super) fn needed_sync(&self, operation: &Operation, through: bool) -> NeededSync {
        let is_write = matches!(operation, Operation::Write { .. });
        // After a failover, an NFS client resends its writes, but no other change.
        if !(through || self.writes_through() || self.is_posix && !is_write) {
            return NeededSync::None;
        }
        if is_write { NeededSync::Data } else { NeededSync::Attributes }
    }

    /// Syncs an NFS client's allocation or hole, since the client resends neither after a failover.
    pub(super) async fn store_for_nfs(&self, caller: &mut Caller<'_>, mark: SyncMark) -> Result<()> {
        if self.is_posix && !self.writes_through() {
            self.run(caller, Cost::Long, move |handle| NeededSync::Data.store(handle, mark, false)).await?;
        }
        Ok(())
    }

    /// Begins to track the writes of an open that can outlive its connection.
    pub(crate) fn track_writes(&self, caller: &Caller<'_>, is_reconnected: bool) {
        let unstored = &caller.service.fencing.unstored;
        let writes = self.kind() == Kind::File && self.access.intersects(AccessMask::WRITE_DATA | AccessMask::APPEND_DATA);
        if writes && !self.is_posix && unstored.orders.get().is_some() {
            let tracked = self.writes.get_or_init(|| {
                TrackedOpen::new(ToTrack {
                    id: self.id,
                    session: caller.session,
                    share: Arc::clone(&self.share.registration),
                    handle: Arc::clone(&self.handle),
                    closed: self.closed.clone(),
                    is_reconnected,
                    has_skipped_sync: self.has_skipped_sync(),
                })
            });
            self.has_skipped_sync.fetch_or(is_reconnected && !self.writes_through(), Ordering::SeqCst);
            match (self.writes_through(), is_reconnected) {
                (true, _) => {}
                (false, true) => drop(tokio::spawn(Arc::clone(tracked).queue_after_verdict(Arc::clone(&caller.service)))),
                (false, false) => unstored.add(tracked),
            }
        }
    }

    pub(super) fn tracked(&self) -> Option<&Arc<TrackedOpen>> {
        self.writes.get()
    }

    /// Reports a change to the table as unstored. Syncs the change instead if the report fails.
    pub(super) async fn note_unstored(&self, caller: &mut Caller<'_>, mark: SyncMark) -> Result<()> {
        if let Some(tracked) = self.tracked()
            && !caller.service.fencing.unstored.note_change(tracked).await
        {
            Box::pin(self.run(caller, Cost::Long, move |handle| NeededSync::Attributes.store(handle, mark, false))).await?;
        }
        Ok(())
    }

    /// Fails if writes that this open has made through an earlier session may be lost.
    ///
    /// The reconnect itself succeeds. After a refused reconnect, the Linux client would open the
    /// file anew, and the application would get no error.
    pub(crate) async fn check_earlier_writes(&self, caller: &mut Caller<'_>) -> Result<()> {
        let Some(tracked) = self.tracked() else { return Ok(()) };
        let is_damaged = if let Some(known) = tracked.damage_so_far() {
            known
        } else {
            let (service, cancel) = (Arc::clone(&caller.service), caller.request.cancellation.clone());
            let verdict = Box::pin(caller.wait_for_storage(cancel.run_until_cancelled(tracked.is_damaged(&service))));
            verdict.await.ok_or(Error::Rejected(Rejection::Cancelled))??
        };
        if is_damaged { Err(storage::Error::from(Errno::IO).into()) } else { Ok(()) }
    }
}
