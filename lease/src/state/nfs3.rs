//! The queries about locks and opens that a server of NFS 3 and NLM needs.

use std::sync::Arc;

use super::{File, Keyed, Locks, OpenRecord, State};
use crate::command::NfsOwner;
use crate::id::{FileKey, NfsClient, NfsOwnerId};
use crate::intent::Intent;
use crate::limits::OPENS_BELOW_MAX;
use crate::nfs3::{LockId, Process, is_deny_mode_name, is_machine};
use crate::range::{ByteRange, LockOwner, RangeLock};
use crate::snapshot::View;

/// The NLM locks of one process on one file.
#[derive(Debug, Clone)]
pub struct NlmLocks {
    /// Their name for operators.
    pub id: LockId,
    /// The process's machine.
    pub host: NfsClient,
    /// The file.
    pub file: FileKey,
    /// Its path.
    pub path: Arc<str>,
    /// True if any of them is exclusive.
    pub exclusive: bool,
}

impl File {
    fn nlm_locks(&self) -> impl Iterator<Item = NlmLocks> {
        let of_owner = |locks: &Locks, owner: LockOwner| {
            let LockOwner::Nfs(process) = owner else { return None };
            let id = LockId::of(self.key(), process)?;
            let exclusive = locks.own_in(owner, ByteRange::new(0, u64::MAX)).any(|held| held.lock.exclusive);
            Some(NlmLocks { id, host: process.client, file: self.key().clone(), path: Arc::clone(self.name()), exclusive })
        };
        self.locks().into_iter().flat_map(move |locks| locks.counts_by_owner().filter_map(move |(owner, _)| of_owner(locks, owner)))
    }

    fn is_transient(&self, open: &OpenRecord) -> bool {
        is_machine(open.client) && !self.handle(open.id).and_then(|handle| handle.create_guid).is_some_and(is_deny_mode_name)
    }
}

impl View {
    /// All NLM locks. Their clients have no open, so no list of opens has their files.
    #[doc(hidden)]
    pub fn nlm_locks(&self) -> Vec<NlmLocks> {
        self.files.iter().flat_map(File::nlm_locks).collect()
    }
}

impl State {
    /// The owners under which a process has locked any byte of a range. Each boot of its machine
    /// gives it another, and only a LOCK names the boot.
    #[doc(hidden)]
    pub fn nlm_owners_in(&self, file: &FileKey, host: NfsClient, process: Process, range: ByteRange) -> Vec<NfsOwner> {
        let Some(known) = self.file(file) else { return Vec::new() };
        let boot_from = |first: u32| {
            let found = known.nfs_owner_from(host, NfsOwnerId::from_u128(u128::from(first) << 96))?;
            Some(Process::of(found.owner).1)
        };
        let boots = std::iter::successors(boot_from(0), |last| boot_from(last.checked_add(1)?));
        let owners = boots.map(|boot| NfsOwner { client: host, owner: process.in_boot(boot) });
        owners.filter(|owner| self.has_nfs_locks_in(file, *owner, range)).collect()
    }

    /// The parts of an owner's locks that lie within a range, in the order of their offsets.
    pub(crate) fn nfs_locks_within(&self, file: &FileKey, owner: NfsOwner, range: ByteRange) -> Vec<RangeLock> {
        let own = self.file(file).and_then(File::locks).into_iter().flat_map(|locks| locks.own_in(LockOwner::Nfs(owner), range));
        let part = |held: RangeLock| {
            let offset = held.range.offset.max(range.offset);
            let length = u64::try_from(held.range.end().min(range.end()) - u128::from(offset)).unwrap_or(u64::MAX);
            RangeLock { range: ByteRange::new(offset, length), ..held }
        };
        own.map(|held| part(held.lock)).collect()
    }

    /// True if an owner has locked each byte of a lock in that way.
    #[doc(hidden)]
    pub fn has_whole_nfs_lock(&self, file: &FileKey, owner: NfsOwner, lock: RangeLock) -> bool {
        let own = self.nfs_locks_within(file, owner, lock.range).into_iter().filter(|held| held.exclusive == lock.exclusive);
        own.map(|held| held.range.length).sum::<u64>() == lock.range.length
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
        let has_own = self.file(file).is_some_and(|file| file.opens().iter().any(|open| file.is_transient(open)));
        has_own || self.opens_below(file, OPENS_BELOW_MAX).into_iter().flatten().any(|(file, open)| file.is_transient(open))
    }

    /// True if this change renames a folder with transient opens below it, at any depth.
    #[doc(hidden)]
    pub fn moves_transient_opens(&self, intent: &Intent) -> bool {
        self.opens_moved_by(intent).into_iter().any(|(file, open)| file.is_transient(open))
    }

    /// True if a connected client may have writes to this file in its cache.
    #[doc(hidden)]
    pub fn has_caching_writer(&self, file: &FileKey) -> bool {
        let Some(file) = self.file(file) else { return false };
        let mut writing = file.holds().iter().filter(|hold| hold.current().writes());
        writing.any(|hold| file.opens().iter().any(|open| open.hold() == Some(hold.id) && open.session.is_some()))
    }
}
