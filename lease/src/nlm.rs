//! The requests of NLM that last: a lock that a process waits for, and a deny mode.
//!
//! A client sends neither again after a failover, or only late. So the table keeps the client's
//! call, and the node that gets the call's address carries it out again.

use std::fmt;
use std::sync::Arc;

use crate::command::NfsOwner;
use crate::id::{FileId, FileKey, NfsClient, NfsOwnerId, VolumeId};
use crate::range::{ByteRange, RangeLock};

/// Names one such request. The keys of a file are neighbours, and so are those of an owner there.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct NlmKey {
    volume: VolumeId,
    file: FileId,
    client: NfsClient,
    owner: NfsOwnerId,
    /// A deny mode has no bytes.
    offset: u64,
    length: u64,
    exclusive: bool,
}

/// A change of the record with one key. The table answers `Noted`, or `LockNotGranted` if the step
/// needs a record and there is none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NlmStep {
    /// Keeps the client's call, which the table does not read.
    ///
    /// The record of a waiting lock also ends when its owner locks or unlocks any of those bytes.
    Begin(Arc<[u8]>),
    /// The node is about to tell the client of its lock. The step fails unless the owner has it.
    Offer,
    /// Ends the record and the wait. A lock that was granted stays.
    End,
    /// Ends the record and the wait, and leaves the owner the locks that it had before the wait.
    Undo,
}

/// The record of one request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NlmRecord {
    /// The bytes of [`NlmStep::Begin`].
    pub call: Arc<[u8]>,
    /// The client may know that it has the lock, so only its own answer may undo that.
    pub is_offered: bool,
    /// The owner's locks within the range from before the wait, in the order of their offsets.
    pub(crate) before: Vec<RangeLock>,
}

impl NlmKey {
    /// The length of its stored form.
    pub(crate) const BYTES: usize = 73;

    /// The key of a waiting lock, or without a `lock` that of a deny mode.
    pub fn new(file: &FileKey, owner: NfsOwner, lock: Option<RangeLock>) -> NlmKey {
        let RangeLock { range, exclusive } = lock.unwrap_or(RangeLock { range: ByteRange::new(0, 0), exclusive: false });
        let NfsOwner { client, owner } = owner;
        NlmKey { volume: file.volume, file: file.file, client, owner, offset: range.offset, length: range.length, exclusive }
    }

    /// The file.
    pub fn file(&self) -> FileKey {
        FileKey { volume: self.volume, file: self.file, stream: None }
    }

    /// The process.
    pub fn owner(&self) -> NfsOwner {
        NfsOwner { client: self.client, owner: self.owner }
    }

    /// None for a deny mode.
    pub fn lock(&self) -> Option<RangeLock> {
        (self.length > 0).then_some(RangeLock { range: ByteRange::new(self.offset, self.length), exclusive: self.exclusive })
    }

    /// The form that the log and the snapshots have.
    pub fn to_bytes(&self) -> Vec<u8> {
        let ids = [self.file.to_bytes(), self.client.to_bytes(), self.owner.to_bytes()];
        let range = [self.offset, self.length].map(u64::to_be_bytes);
        [&self.volume.get().to_be_bytes(), ids.as_flattened(), range.as_flattened(), &[self.exclusive.into()]].concat()
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<NlmKey> {
        let (volume, rest) = bytes.split_first_chunk()?;
        let (ids, rest) = rest.split_at_checked(48)?;
        let (&[file, client, owner], []) = ids.as_chunks() else { return None };
        let (&[offset, length], &[exclusive @ (0 | 1)]) = rest.as_chunks() else { return None };
        Some(NlmKey {
            volume: VolumeId::new(u64::from_be_bytes(*volume)),
            file: FileId::from_bytes(file),
            client: NfsClient::from_bytes(client),
            owner: NfsOwnerId::from_bytes(owner),
            offset: u64::from_be_bytes(offset),
            length: u64::from_be_bytes(length),
            exclusive: exclusive == 1,
        })
    }
}

impl fmt::Display for NlmKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.lock() {
            Some(lock) => write!(f, "the wait of {} for {} of {}", self.owner(), lock.range, self.file()),
            None => write!(f, "the deny mode of {} on {}", self.owner(), self.file()),
        }
    }
}
