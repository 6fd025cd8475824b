//! Keeps the promise that a successful flush makes: every answered change of the open is on the storage, through any failover (docs/outages.md).

use std::sync::Arc;
use std::time::Duration;

use lease::{Operation, Writes};
use rustix::io::Errno;
use storage::{Handle, Kind, SyncMark};
use tokio::sync::OnceCell;

use super::Open;
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::service::Service;
use crate::share::Cost;
use crate::terms::{AccessMask, CreateOptions};
use crate::unstored::Tracked;

/// How often a reconnected open looks whether the fate of its earlier writes is known.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The state of a durable open with the right to write.
#[derive(Debug)]
pub(super) struct DurableWrites {
    tracked: Arc<Tracked>,
    /// True if writes of an earlier session may be lost. Empty until the table knows.
    is_damaged: OnceCell<bool>,
}

/// The sync that a change needs before its answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Storing {
    Nothing,
    Data,
    Attributes,
}

impl Storing {
    /// Syncs a change that began at `mark`. With `names`, a new name of the file is synced too. It blocks.
    pub(super) fn store(self, handle: &Handle, mark: SyncMark, names: bool) -> storage::Result<()> {
        match self {
            Storing::Nothing => return Ok(()),
            Storing::Data | Storing::Attributes if names && handle.has_new_name() => handle.flush_with_names()?,
            Storing::Data => handle.flush()?,
            Storing::Attributes => handle.flush_with_attributes()?,
        }
        // The sync of another request may have received the error of this change.
        handle.check_syncs_since(mark)
    }
}

impl Open {
    /// True if each change has to be on disk before its answer: the open says so, or its share is to survive its node (LS-186).
    pub(super) fn writes_through(&self) -> bool {
        self.options.contains(CreateOptions::WRITE_THROUGH) || self.share.config().continuously_available
    }

    pub(super) fn storing(&self, operation: &Operation) -> Storing {
        if self.writes_through() {
            return if matches!(operation, Operation::Write { .. }) { Storing::Data } else { Storing::Attributes };
        }
        // An NFS client sends its writes again after a failover, but no change of the size.
        if self.is_posix && matches!(operation, Operation::Resize { .. }) { Storing::Data } else { Storing::Nothing }
    }

    /// Syncs a change of a range other than a write, because an NFS client does not send that again either.
    pub(super) async fn store_for_nfs(&self, caller: &mut Caller<'_>, mark: SyncMark) -> Result<()> {
        if self.is_posix && !self.writes_through() {
            self.run(caller, Cost::Long, move |handle| Storing::Data.store(handle, mark, false)).await?;
        }
        Ok(())
    }

    /// Begins to track the writes of an open that outlives its connection.
    pub(crate) fn track_writes(&self, caller: &Caller<'_>, is_reconnected: bool) {
        let unstored = &caller.service.shares.fencing.unstored;
        let writes = self.kind() == Kind::File && self.access.intersects(AccessMask::WRITE_DATA | AccessMask::APPEND_DATA);
        if writes && !self.is_posix && unstored.orders.get().is_some() {
            let is_damaged = OnceCell::new_with((!is_reconnected || self.writes_through()).then_some(false));
            let own = self.writes.get_or_init(|| {
                Box::new(DurableWrites { tracked: Tracked::new(self, caller.session, is_reconnected), is_damaged })
            });
            if !self.writes_through() {
                unstored.add(&own.tracked);
            }
        }
    }

    pub(super) fn tracked(&self) -> Option<&Arc<Tracked>> {
        self.writes.get().map(|writes| &writes.tracked)
    }

    /// Returns once the table knows that a change is unstored, or the storage has it.
    pub(super) async fn note_unstored(&self, caller: &mut Caller<'_>, mark: SyncMark) -> Result<()> {
        if let Some(tracked) = self.tracked()
            && !caller.service.shares.fencing.unstored.note_change(tracked).await
        {
            Box::pin(self.run(caller, Cost::Long, move |handle| Storing::Attributes.store(handle, mark, false))).await?;
        }
        Ok(())
    }

    /// Fails if writes that this open has made through an earlier session may be lost.
    ///
    /// The reconnect itself succeeds, because Linux' client would answer a refusal by opening the file anew, and its program would get no error.
    pub(super) async fn check_earlier_writes(&self, caller: &mut Caller<'_>) -> Result<()> {
        let Some(DurableWrites { is_damaged, .. }) = self.writes.get().map(Box::as_ref) else { return Ok(()) };
        let is_damaged = if let Some(known) = is_damaged.get() {
            *known
        } else {
            let (service, cancel) = (Arc::clone(&caller.service), caller.waiter.cancellation());
            let known = cancel.run_until_cancelled(is_damaged.get_or_try_init(|| self.await_earlier_writes(&service)));
            *Box::pin(caller.wait_for_storage(known)).await.ok_or(Error::Rejected(lease::Rejection::Cancelled))??
        };
        if is_damaged { Err(storage::Error::from(Errno::IO).into()) } else { Ok(()) }
    }

    /// Waits until the earlier session's node has stored its writes or is fenced. True if they may be lost.
    async fn await_earlier_writes(&self, service: &Service) -> Result<bool> {
        let fencing = &service.shares.fencing;
        let Some(near) = service.near.as_ref().filter(|_| fencing.unstored.active_orders().is_some()) else { return Ok(false) };
        while service.allows() {
            if !fencing.unstored.is_leaving(self.id) {
                let (file, open) = (self.key.clone(), self.id);
                match near.read_newest(move |state| state.writes_of(&file, open)).await {
                    Some(Some(Writes::Lost)) => {
                        fencing.damage.lock().note(open, (self.key.volume, &self.share.config().name), &self.handle.table_path());
                        return Ok(true);
                    }
                    Some(Some(Writes::Unstored | Writes::Stored) | None) => return Ok(false),
                    // The outer None means that the cluster has no leader at the moment.
                    Some(Some(Writes::Doubted(_))) | None => {}
                }
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        Err(Error::Unavailable)
    }
}
