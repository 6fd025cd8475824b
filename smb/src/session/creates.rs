//! Lets a session run one CREATE at a time for each CreateGuid.
//!
//! A replay on another channel could otherwise be answered while the first request still runs. The
//! first request would then empty the file after the client has written to it.

use std::collections::BTreeSet;
use std::time::Duration;

use lease::CreateGuid;
use tokio::sync::watch;
use tokio_util::task::task_tracker::{TaskTracker, TaskTrackerToken};

/// A request waits this long for an earlier one. The time is short, because the earlier request
/// may wait for a lease break, and the client expects STATUS_FILE_NOT_AVAILABLE meanwhile.
const WAIT_MAX: Duration = Duration::from_millis(250);

/// The unfinished CREATE requests of a session that have a CreateGuid.
#[derive(Debug, Default)]
pub(crate) struct RunningCreates {
    guids: watch::Sender<BTreeSet<CreateGuid>>,
    overwrites: TaskTracker,
}

/// Reserves a CreateGuid until it is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    running: watch::Sender<BTreeSet<CreateGuid>>,
    guid: CreateGuid,
}

impl RunningCreates {
    /// Returns none if any one request keeps the CreateGuid for longer than [`WAIT_MAX`].
    pub(crate) async fn reserve(&self, guid: CreateGuid) -> Option<Reservation> {
        while !self.guids.send_if_modified(|running| running.insert(guid)) {
            let mut changes = self.guids.subscribe();
            let released = changes.wait_for(|running| !running.contains(&guid));
            Box::pin(tokio::time::timeout(WAIT_MAX, released)).await.ok()?.ok()?;
        }
        Some(Reservation { running: self.guids.clone(), guid })
    }

    /// Counts an overwrite as running until the result is dropped.
    pub(crate) fn begin_overwrite(&self) -> TaskTrackerToken {
        self.overwrites.token()
    }

    pub(super) fn has_overwrites(&self) -> bool {
        !self.overwrites.is_empty()
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.running.send_if_modified(|running| running.remove(&self.guid));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_request_waits_only_for_its_own_guid() {
        let (creates, [guid, other]) = (RunningCreates::default(), [1, 2].map(CreateGuid::from_u128));
        let first = creates.reserve(guid).await;
        assert!(creates.reserve(other).await.is_some());
        assert!(creates.reserve(guid).await.is_none());
        let (second, ()) = tokio::join!(creates.reserve(guid), async { drop(first) });
        assert!(second.is_some());
    }
}
