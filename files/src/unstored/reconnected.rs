//! Finds out whether the writes are stored that a reconnected open has made through its earlier session.

use std::sync::Arc;
use std::time::Duration;

use lease::Writes;
use tokio::time::timeout;

use super::TrackedOpen;
use crate::error::{Error, Result};
use crate::service::Service;

/// How often the open looks again while this node syncs its earlier writes, or has no leader.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// Each change of a quarantine wakes the open sooner.
const LOOK_IN_QUARANTINE_EVERY: Duration = Duration::from_secs(1);

impl TrackedOpen {
    /// None while the table does not know.
    pub(crate) fn damage_so_far(&self) -> Option<bool> {
        self.is_damaged.get().copied()
    }

    /// Waits until the earlier session's node has stored its writes or is fenced. True if they may be lost.
    pub(crate) async fn is_damaged(&self, service: &Service) -> Result<bool> {
        self.is_damaged.get_or_try_init(|| self.await_verdict(service)).await.copied()
    }

    /// Queues the open for the sweep once the verdict is known. An earlier report of `Stored` would be of another mount than the one in doubt.
    pub(crate) async fn queue_after_verdict(self: Arc<Self>, service: Arc<Service>) {
        if self.closed.run_until_cancelled(self.is_damaged(&service)).await == Some(Ok(false)) {
            service.shares.fencing.unstored.add(&self);
        }
    }

    async fn await_verdict(&self, service: &Service) -> Result<bool> {
        let (fencing, open) = (&service.shares.fencing, self.open.open);
        let Some(near) = service.near.as_ref().filter(|_| fencing.unstored.active_orders().is_some()) else { return Ok(false) };
        while service.allows() {
            let (file, mut changes) = (self.open.file.clone(), fencing.has_quarantine.subscribe());
            let read = async { near.read_newest(move |state| state.writes_of(&file, open)).await };
            let pause = match if fencing.unstored.is_leaving(open) { None } else { read.await } {
                Some(Some(Writes::Lost)) => {
                    fencing.damage.lock().note(open, (self.open.file.volume, &self.share.config().name), &self.handle.table_path());
                    return Ok(true);
                }
                Some(Some(Writes::Unstored | Writes::Stored) | None) => return Ok(false),
                Some(Some(Writes::Doubted(_))) => LOOK_IN_QUARANTINE_EVERY,
                None => LOOK_EVERY,
            };
            timeout(pause, changes.changed()).await.ok();
        }
        Err(Error::Unavailable)
    }
}
