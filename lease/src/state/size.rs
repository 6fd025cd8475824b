//! Estimates the memory that the table takes on each node, for its budget (docs/budgets.md).
//!
//! No rule depends on these figures, so a release may change them.

use std::collections::BTreeSet;

use super::{Client, File, Owned, State};
use crate::command::NfsOwner;
use crate::id::{ClientGuid, FileKey, NfsClient, OpenId, ServerId};
use crate::intent::Intent;
use crate::nlm::NlmRecord;
use crate::range::{ByteRange, LockOwner, LockSequence};

/// The memory of an open with its file's record and its indexes, without its path.
pub const OPEN_BYTES: u64 = 1024;
/// The memory of a byte-range lock.
pub const LOCK_BYTES: u64 = 320;
const LEASE_BYTES: u64 = 256;
/// The memory of a session with its client.
const SESSION_BYTES: u64 = 512;
/// The memory of an intent with its indexes, without its paths. It includes the copies that a
/// checkpoint makes, because it writes all intents as one group.
const INTENT_BYTES: u64 = 2048;
/// The memory of a lent folder, without its path.
const LENT_BYTES: u64 = 512;
/// The memory of a remembered answer, of a promise, and of each other small record.
const SMALL_RECORD_BYTES: u64 = 192;
/// The memory of a parked request, which may hold a path of the maximum length.
const PARKED_BYTES: u64 = 5 << 10;

impl Owned {
    fn bytes(self) -> u64 {
        let Owned { opens, leases, locks, parked, name_bytes } = self;
        let sized = [(opens, OPEN_BYTES), (leases, LEASE_BYTES), (locks, LOCK_BYTES), (parked, PARKED_BYTES)];
        sized.iter().map(|(count, bytes)| *count as u64 * bytes).sum::<u64>() + name_bytes as u64
    }
}

impl Intent {
    /// The memory that the table takes for it, also while it only remembers the change for a repeat.
    #[doc(hidden)]
    pub fn bytes(&self) -> u64 {
        INTENT_BYTES + (self.path.len() + self.new_name().map_or(0, |name| name.path.len())) as u64
    }
}

impl NlmRecord {
    pub(crate) fn bytes(&self) -> u64 {
        SMALL_RECORD_BYTES + (self.call.len() + size_of_val(&self.before[..])) as u64
    }
}

impl State {
    /// The memory of all that the table keeps for clients and servers. The catalog and the settings
    /// have limits of their own.
    #[doc(hidden)]
    pub fn bytes(&self) -> u64 {
        let (counts, index) = (self.counts(), self.index());
        let name_bytes = index.owners.name_bytes();
        let owned = Owned { opens: counts.opens, leases: counts.leases, locks: counts.locks, parked: counts.parked, name_bytes };
        let of_servers =
            self.servers.values().map(|server| 1 + server.answers.len() + server.returning.len() + server.promises.len());
        let small = of_servers.sum::<usize>() + self.fencing.len() + self.periods.len() + index.deleting;
        let lent = self.lent.values().map(|custody| LENT_BYTES + custody.firm.as_ref().map_or(0, |firm| firm.path.len() as u64));
        owned.bytes()
            + counts.sessions.max(counts.clients) as u64 * SESSION_BYTES
            + small as u64 * SMALL_RECORD_BYTES
            + lent.sum::<u64>()
            + index.intent_bytes
            + index.nlm_bytes
    }

    /// The part of that for changes of names and attributes.
    #[doc(hidden)]
    pub fn intent_bytes(&self) -> u64 {
        self.index().intent_bytes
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
