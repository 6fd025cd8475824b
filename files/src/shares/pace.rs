//! Says how often the node checks a share on the storage. Idle shares divide a fixed number of calls
//! among themselves, so that hundreds of them cost little more than a few.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{Shares, Slot};

/// A share counts as idle after this time without a request. Its caches have expired by then.
const IDLE_AFTER: Duration = Duration::from_secs(10);
/// With up to so many shares, the node checks idle shares like all others.
const FEW_SHARES: usize = 8;
/// Each further share adds this to the pause between two full checks of an idle share.
const CHECK_PAUSE_PER_SHARE: Duration = Duration::from_secs(1);
const CHECK_PAUSE_MAX: Duration = Duration::from_mins(10);
/// Each share adds this to the pause between two reads of an idle share's claims.
const CLAIMS_PAUSE_PER_SHARE: Duration = Duration::from_millis(16);
/// Another cluster waits 15 s for an answer, and two mounts of CephFS can wait 5 s for each other.
const CLAIMS_PAUSE_MAX: Duration = Duration::from_secs(7);

/// The time at which a share was last in use.
#[derive(Debug)]
pub(super) struct LastUse(Mutex<Instant>);

impl Default for LastUse {
    fn default() -> LastUse {
        LastUse(Mutex::new(Instant::now()))
    }
}

impl Slot {
    /// Has the node check the share as if a client had just used it.
    pub(super) fn wake(&self) {
        *self.last_use.0.lock() = Instant::now();
    }

    pub(super) fn is_idle(&self) -> bool {
        if self.served_now().is_some_and(|share| share.volume.take_use()) {
            self.wake();
        }
        self.last_use.0.lock().elapsed() >= IDLE_AFTER
    }
}

impl Shares {
    /// True if the node should check a share's mount, space and quota, which it has last done at
    /// `checked`.
    pub(super) fn is_check_due(&self, slot: &Slot, checked: Instant) -> bool {
        let pause = times(CHECK_PAUSE_PER_SHARE, self.count().saturating_sub(FEW_SHARES)).min(CHECK_PAUSE_MAX);
        !slot.is_idle() || checked.elapsed() >= pause
    }

    /// The pause between two reads of an idle share's claims.
    pub(super) fn idle_claims_pause(&self) -> Duration {
        times(CLAIMS_PAUSE_PER_SHARE, self.count()).min(CLAIMS_PAUSE_MAX)
    }

    fn count(&self) -> usize {
        self.list.borrow().slots.len()
    }
}

fn times(pause: Duration, count: usize) -> Duration {
    pause.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX))
}
