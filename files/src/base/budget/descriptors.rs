//! Counts the file descriptors that clients keep in use, so that they leave some to the cluster and to each other.
//!
//! A node that cannot open the next segment of its log has to stop, and one that cannot accept a connection loses its peers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rustix::process::{Resource, getrlimit};

use super::{Budget, Charge, Client};

/// A request that opens a file has a folder, a file and a stream open at most.
pub(crate) const OF_CREATE: u64 = 3;
/// A connection to a pool address has a second descriptor for the watcher.
pub const OF_CONNECTION: u64 = 2;
/// A share has its root and the folders in `.tenure` open, and the change journal of each node.
pub(crate) const OF_SHARE: u64 = 8;
/// The least and the most that clients leave free. In between it is a quarter of the limit.
const RESERVE: (u64, u64) = (128, 8192);
/// How long a request waits for descriptors. Mostly its own client holds them, and would wait for ever.
const WAIT_MAX: Duration = Duration::from_secs(3);

static REFUSALS: AtomicU64 = AtomicU64::new(0);

/// Descriptors that count as used until this is dropped.
#[derive(Debug)]
pub struct Descriptors(Charge);

impl Descriptors {
    /// Counts descriptors that a client is about to use, in the node's budget only. None if they would reach into the reserve.
    pub fn take(count: u64, client: &dyn std::fmt::Display) -> Option<Descriptors> {
        Descriptors::take_or_refuse(count, None, client)
    }

    /// Counts the descriptors of a new connection. None if its client may have no more.
    pub fn for_connection(count: u64, peer: &SocketAddr) -> Option<Descriptors> {
        Descriptors::take_or_refuse(count, Some(&Client::at(peer.ip())), peer)
    }

    fn take_or_refuse(count: u64, client: Option<&Arc<Client>>, name: &dyn std::fmt::Display) -> Option<Descriptors> {
        Descriptors::try_take(count, client).or_else(|| {
            note_refusal(name);
            None
        })
    }

    /// Counts descriptors that a client, or the node itself, is about to use.
    pub(crate) fn try_take(count: u64, client: Option<&Arc<Client>>) -> Option<Descriptors> {
        Budget::Descriptors.try_take(count, client).map(Descriptors)
    }

    /// Counts descriptors that a client is about to use. Waits for up to [`WAIT_MAX`] until enough are free.
    pub(crate) async fn take_soon(count: u64, client: &Arc<Client>) -> Option<Descriptors> {
        tokio::time::timeout(WAIT_MAX, Budget::Descriptors.take(count, client)).await.ok().map(Descriptors)
    }

    /// Counts descriptors that are open already.
    pub fn in_use(count: u64) -> Descriptors {
        Descriptors(Budget::Descriptors.force(count))
    }

    /// Counts them as this client's, unless they are some client's already.
    pub(crate) fn assign(&self, client: &Arc<Client>) {
        self.0.assign(client);
    }
}

/// It is read each time, because prlimit(1) can change it.
pub(super) fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

pub(crate) fn note_refusal(client: &dyn std::fmt::Display) {
    let (count, limit) = (REFUSALS.fetch_add(1, Ordering::Relaxed) + 1, limit());
    if count.is_power_of_two() {
        tracing::warn!(%client, limit, count, "a client was refused at the limit of open files; raise LimitNOFILE or ulimit -Hn");
    }
}

pub(super) fn for_clients(limit: u64) -> u64 {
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
