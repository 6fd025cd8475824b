//! Finds out whether a reconnected open has lost writes of its earlier session.

use std::sync::Arc;
use std::time::Duration;

use lease::Writes;
use tokio::time::timeout;

use super::TrackedOpen;
use crate::base::{Error, Result};
use crate::table::Service;

/// How often the open checks again while this node syncs the earlier writes, or has no leader.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// How often the open checks again while its file is in quarantine. Each change of a quarantine
/// wakes the open sooner.
const LOOK_IN_QUARANTINE_EVERY: Duration = Duration::from_secs(1);

impl TrackedOpen {
    /// True if writes of the earlier session may be lost. None until the node has the verdict.
    pub(crate) fn damage_so_far(&self) -> Option<bool> {
        self.is_damaged.get().copied()
    }

    /// Waits until the earlier session's node has synced the open's writes, or is fenced. True if
    /// the writes may be lost.
    pub(crate) async fn is_damaged(&self, service: &Service) -> Result<bool> {
        self.is_damaged.get_or_try_init(|| self.await_verdict(service)).await.copied()
    }

    /// Queues the open for the sweep once it is known to be undamaged. Before that, a sync of this
    /// mount would prove nothing about the writes in the earlier session's mount.
    pub(crate) async fn queue_after_verdict(self: Arc<Self>, service: Arc<Service>) {
        if self.closed.run_until_cancelled(self.is_damaged(&service)).await == Some(Ok(false)) {
            service.fencing.unstored.add(&self);
        }
    }

    async fn await_verdict(&self, service: &Service) -> Result<bool> {
        let (fencing, open) = (&service.fencing, self.open.open);
        while service.allows() {
            let (file, mut changes) = (self.open.file.clone(), fencing.has_quarantine.subscribe());
            let read = async { service.near.read_newest(move |state| state.writes_of(&file, open)).await };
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
