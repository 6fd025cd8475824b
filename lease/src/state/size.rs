//! Estimates the memory that the table takes on each node, for its budget (docs/budgets.md).
//!
//! No rule depends on these figures, so a release may change them.

use std::collections::BTreeSet;

use super::{Client, File, Owned, State};
use crate::command::NfsOwner;
use crate::id::{ClientGuid, FileKey, NfsClient, OpenId, ServerId};
use crate::range::{ByteRange, LockOwner, LockSequence};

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

impl File {
    /// The length of the file's path, or 0 if the file has no open.
    pub(super) fn open_name_bytes(&self) -> usize {
        if self.opens().is_empty() { 0 } else { self.name().len() }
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

    /// True if an NFS lock would leave its owner with more locks than before. `exclusive` is none
    /// for an unlock.
    #[doc(hidden)]
    pub fn adds_nfs_locks(&self, file: &FileKey, owner: NfsOwner, range: ByteRange, exclusive: Option<bool>) -> bool {
        let replaced = self.file(file).and_then(File::locks).map(|locks| locks.replaced(LockOwner::Nfs(owner), range, exclusive));
        replaced.map_or(exclusive.is_some(), |replaced| replaced.new.len() > replaced.gone.len())
    }

    /// True if the table has already carried out the SMB lock request with this sequence.
    #[doc(hidden)]
    pub fn is_lock_replay(&self, file: &FileKey, open: OpenId, sequence: LockSequence) -> bool {
        self.file(file).and_then(File::locks).is_some_and(|locks| locks.is_replay(open, sequence))
    }
}
