//! Estimates the memory that the table takes on each node, for its budget (docs/limits.md).
//!
//! No rule depends on these figures, so a release may change them.

use std::collections::BTreeSet;

use super::{Client, Owned, State};
use crate::command::NfsOwner;
use crate::id::{ClientGuid, FileKey, NfsClient, ServerId};
use crate::range::{ByteRange, LockOwner};

/// The memory of an open with its file's record and its indexes, without its path.
pub const OPEN_BYTES: u64 = 1024;
/// The memory of a byte-range lock.
pub const LOCK_BYTES: u64 = 320;
const LEASE_BYTES: u64 = 256;
const SESSION_BYTES: u64 = 512;
/// The memory of a parked request, which may hold a path of the maximum length.
const PARKED_BYTES: u64 = 5 << 10;

impl Owned {
    fn bytes(self) -> u64 {
        let Owned { opens, leases, locks, parked, name_bytes } = self;
        let sized = [(opens, OPEN_BYTES), (leases, LEASE_BYTES), (locks, LOCK_BYTES), (parked, PARKED_BYTES)];
        sized.iter().map(|(count, bytes)| *count as u64 * bytes).sum::<u64>() + name_bytes as u64
    }
}

impl State {
    /// The memory of all opens, leases, locks, parked requests and sessions.
    #[doc(hidden)]
    pub fn bytes(&self) -> u64 {
        let (counts, name_bytes) = (self.counts(), self.index().owners.name_bytes());
        let all = Owned { opens: counts.opens, leases: counts.leases, locks: counts.locks, parked: counts.parked, name_bytes };
        all.bytes() + counts.sessions as u64 * SESSION_BYTES
    }

    /// The memory of one client's opens, leases, locks and parked requests, through any server.
    #[doc(hidden)]
    pub fn bytes_of(&self, client: ClientGuid) -> u64 {
        let nfs_locks = self.index().nfs_locks.get(&NfsClient::from_bytes(client.to_bytes())).map_or(0, BTreeSet::len);
        self.index().owners.of(client).bytes() + nfs_locks as u64 * LOCK_BYTES
    }

    /// The server of each of a client's connections, oldest connection first.
    #[doc(hidden)]
    pub fn servers_of(&self, client: ClientGuid) -> impl Iterator<Item = ServerId> {
        self.client(client).into_iter().flat_map(Client::connections).map(|connection| connection.route.server)
    }

    /// True if this unlock would leave its owner with more locks than before.
    #[doc(hidden)]
    pub fn unlock_splits(&self, file: &FileKey, owner: NfsOwner, range: ByteRange) -> bool {
        let replaced = self.file(file).and_then(|file| Some(file.locks()?.replaced(LockOwner::Nfs(owner), range, None)));
        replaced.is_some_and(|replaced| replaced.new.len() > replaced.gone.len())
    }
}
