//! The queries that a server of NFS 3 and NLM needs. The table has no rule of its own for them.

use std::collections::BTreeSet;

use super::{File, Locks, State};
use crate::command::NfsOwner;
use crate::id::{FileKey, NfsClient};
use crate::limits::OPENS_BELOW_MAX;
use crate::nfs3::{LockId, is_machine};
use crate::range::{ByteRange, LockOwner};

impl State {
    /// The owners of one client that have locked any byte of a range.
    #[doc(hidden)]
    pub fn nfs_owners_in(&self, file: &FileKey, client: NfsClient, range: ByteRange) -> BTreeSet<NfsOwner> {
        let locks = self.file(file).and_then(File::locks).into_iter().flat_map(|locks: &Locks| locks.overlapping(range));
        let owners = locks.filter_map(|lock| if let LockOwner::Nfs(owner) = lock.owner { Some(owner) } else { None });
        owners.filter(|owner| owner.client == client).collect()
    }

    /// The file and the owner of the NLM locks with this id. It looks at all locks of NFS clients.
    #[doc(hidden)]
    pub fn nlm_locks(&self, id: LockId) -> Option<(FileKey, NfsOwner)> {
        let mut owners = self.index().nfs_locks.keys().flat_map(|client| self.nfs_lock_owners(*client));
        owners.find(|(file, owner)| LockId::of(file, *owner) == Some(id))
    }

    /// True if a node keeps this file open for an NFS 3 client, or a file below this folder.
    #[doc(hidden)]
    pub fn has_transient_opens(&self, file: &FileKey) -> bool {
        let own = self.file(file).into_iter().flat_map(File::opens).map(|open| open.client);
        let below = self.opens_below(file, OPENS_BELOW_MAX).into_iter().flatten().map(|(_, open)| open.client);
        own.chain(below).any(is_machine)
    }

    /// True if a connected client may have writes to this file in its cache.
    #[doc(hidden)]
    pub fn has_caching_writer(&self, file: &FileKey) -> bool {
        let Some(file) = self.file(file) else { return false };
        let mut writing = file.holds().iter().filter(|hold| hold.current().writes());
        writing.any(|hold| file.opens().iter().any(|open| open.hold() == Some(hold.id) && open.session.is_some()))
    }
}
