//! Says how often the node checks a share on the storage. Idle shares divide a fixed number of calls
//! among themselves, so that hundreds of them cost little more than a few.

use std::time::Duration;

use storage::Volume;
use tokio::time::Instant;

use super::Shares;

/// A share counts as idle after this time without a request.
const IDLE_AFTER: Duration = Duration::from_secs(10);
/// A node with at most this many shares checks an idle share as often as a busy one.
const FEW_SHARES: usize = 8;
/// Each further share adds this to the pause between two full checks of an idle share.
const CHECK_PAUSE_PER_SHARE: Duration = Duration::from_secs(1);
const CHECK_PAUSE_MAX: Duration = Duration::from_secs(600);
/// The number of idle shares whose claims the node reads in a second, as long as the pause allows.
const CLAIMS_PER_SECOND: u64 = 64;
/// Another cluster waits 15 s for an answer, and two mounts of CephFS can block each other for 5 s.
/// So a node must read an idle share's claims well within 10 s, or it could lose the share.
const CLAIMS_PAUSE_SECONDS_MAX: u64 = 7;

/// True if no request has used the volume for some time. Shares that lie inside each other have one
/// volume, so they are idle together.
pub(super) fn is_idle(volume: &Volume) -> bool {
    volume.unused_for() >= IDLE_AFTER
}

impl Shares {
    /// True if the node has lately checked no share on this device. The caller then has to check
    /// its share, so that the node notices a file system that fills while all its shares are idle.
    pub(super) fn take_check_of_device(&self, device: u64) -> bool {
        let pause = Duration::from_secs(self.idle_claims_seconds());
        let mut checks = self.device_checks.lock();
        let is_due = checks.get(&device).is_none_or(|checked| checked.elapsed() >= pause);
        if is_due {
            checks.insert(device, Instant::now());
        }
        is_due
    }

    /// True if the node should check a share's mount, space and quota, which it has last done at
    /// `checked`.
    pub(super) fn is_check_due(&self, volume: &Volume, checked: Instant) -> bool {
        let further_shares = u32::try_from(self.count().saturating_sub(FEW_SHARES)).unwrap_or(u32::MAX);
        let pause = CHECK_PAUSE_PER_SHARE.saturating_mul(further_shares).min(CHECK_PAUSE_MAX);
        !is_idle(volume) || checked.elapsed() >= pause
    }

    /// The seconds between two reads of an idle share's claims.
    pub(super) fn idle_claims_seconds(&self) -> u64 {
        (self.count() as u64).div_ceil(CLAIMS_PER_SECOND).clamp(1, CLAIMS_PAUSE_SECONDS_MAX)
    }

    fn count(&self) -> usize {
        self.list.borrow().slots.len()
    }
}
