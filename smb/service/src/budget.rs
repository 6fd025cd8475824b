//! Counts the file descriptors that clients keep in use, so that they leave some to the cluster.
//!
//! A node that cannot open the next segment of its log has to stop, and one that cannot accept a connection loses its peers. The count is one for the
//! whole process, as the limit is.

use std::sync::atomic::{AtomicU64, Ordering};

use rustix::process::{Resource, getrlimit};

/// A request that opens a file has a folder, a file and a stream open at most.
pub(crate) const OF_CREATE: u64 = 3;
/// A connection to a pool address has a second descriptor for the watcher.
pub const OF_CONNECTION: u64 = 2;
/// A share has its root and the folders in `.tenure` open, and the change journal of each node.
pub(crate) const OF_SHARE: u64 = 8;
/// The least and the most that clients leave free. In between it is a quarter of the limit.
const RESERVE: (u64, u64) = (128, 8192);

static USED: AtomicU64 = AtomicU64::new(0);
static REFUSALS: AtomicU64 = AtomicU64::new(0);

/// Descriptors that count as used until this is dropped.
#[derive(Debug)]
pub struct Descriptors(u64);

impl Descriptors {
    /// Counts descriptors that a client is about to use. None if they would reach into the reserve.
    pub fn take(count: u64, client: &dyn std::fmt::Display) -> Option<Descriptors> {
        Descriptors::try_take(count).or_else(|| {
            note_refusal(client);
            None
        })
    }

    /// The same for a caller that notes the refusal itself.
    pub(crate) fn try_take(count: u64) -> Option<Descriptors> {
        let fits = |used| Some(used + count).filter(|used| *used <= for_clients(limit()));
        USED.fetch_update(Ordering::Relaxed, Ordering::Relaxed, fits).ok().map(|_| Descriptors(count))
    }

    /// Counts descriptors that are open already.
    pub fn in_use(count: u64) -> Descriptors {
        USED.fetch_add(count, Ordering::Relaxed);
        Descriptors(count)
    }
}

impl Drop for Descriptors {
    fn drop(&mut self) {
        USED.fetch_sub(self.0, Ordering::Relaxed);
    }
}

/// It is read each time, because prlimit(1) can change it.
fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

pub(crate) fn note_refusal(client: &dyn std::fmt::Display) {
    let (count, limit) = (REFUSALS.fetch_add(1, Ordering::Relaxed) + 1, limit());
    if count.is_power_of_two() {
        tracing::warn!(%client, limit, count, "a client was refused at the limit of open files; raise LimitNOFILE or ulimit -Hn");
    }
}

fn for_clients(limit: u64) -> u64 {
    limit - (limit / 4).clamp(RESERVE.0, RESERVE.1).min(limit - limit / 4)
}

/// The number of opens and connections that the SMB servers of this process have refused at its limit of open files.
pub fn descriptor_refusals() -> u64 {
    REFUSALS.load(Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    #[test]
    fn clients_leave_a_reserve_at_every_limit() {
        assert_eq!([0, 128, 256, 1024, 4096, 1 << 20].map(super::for_clients), [0, 32, 128, 768, 3072, (1 << 20) - 8192]);
    }
}
