//! The requests of firm custody, which loses no early answer (rule level 22, docs/caching.md).

use std::fmt;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Folder;
use crate::command::Open;
use crate::id::{ClientGuid, OpenId};

/// The id of an open with a seal has at most this many bits, because an SMB handle carries both in
/// 64 bits.
pub const SEALED_ID_BITS: u32 = 47;

/// A request of a server that gives early answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EarlyCommand {
    /// The server asks for firm custody, which ends only with its return or with the server's
    /// incarnation. A server that has the folder for reading asks again to get it for changes.
    Borrow {
        /// The folder.
        folder: Folder,
        /// The folder's path. The rename of a folder above it recalls it.
        path: Arc<str>,
        /// True if the server will make, write, rename or delete files there.
        for_changes: bool,
    },
    /// A `Borrow` that names a client which will get early answers (rule level 27), so that the
    /// table can protect that client if the server is lost.
    BorrowForClient {
        /// The folder.
        folder: Folder,
        /// The folder's path.
        path: Arc<str>,
        /// True if the server will make, write, rename or delete files there.
        for_changes: bool,
        /// The client.
        client: ClientGuid,
        /// The client will get durable opens. Other clients then wait a moment for its reclaims.
        may_reclaim: bool,
        /// A node of rule level 27 will answer renames and removals of the client early.
        may_repeat: bool,
    },
    /// The server reports the changes of names that it has answered early.
    Report(EarlyNames),
    /// A client wants back a durable open that its last server has not recorded. On success the
    /// open waits for a `Reconnect`. After `FileNotAvailable` the server has to ask again.
    Reclaim {
        /// The id that the client was told.
        id: OpenId,
        /// The seal that came with the id.
        seal: Seal,
        /// The open, as the client's reconnect describes it.
        open: Box<Open>,
    },
}

/// Hashes of the changes of names that a server has answered early. After a failover they tell an
/// NFS client's own change from another client's.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EarlyNames {
    /// One hash for each new file.
    pub made: Vec<u64>,
    /// One hash for each name that a file has lost.
    pub lost: Vec<u64>,
}

/// A checksum that binds the id of an early open to its file, share, user, client and lease. The
/// client keeps it as a part of its handle.
///
/// A seal gives no rights, because the server checks those again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seal(pub u16);

/// The hash of all that a seal covers but the id. The table checks seals, so this hash must never
/// change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sealer(u64);

impl Sealer {
    pub(crate) fn new(open: &Open, client: ClientGuid, user: &str, seed: u64) -> Sealer {
        let lease = open.lease.map(|lease| lease.key.to_bytes()).unwrap_or_default();
        let ids = [open.file.file.to_bytes(), client.to_bytes(), lease, open.create_guid().unwrap_or_default().to_bytes()];
        let parts = [ids.as_flattened(), &open.share_id.get().to_le_bytes(), user.as_bytes()];
        Sealer(parts.into_iter().fold(seed, |hash, part| xxh3_64_with_seed(part, hash)))
    }

    pub(crate) fn seal(self, id: OpenId) -> Seal {
        let [low, high, ..] = xxh3_64_with_seed(&id.get().to_le_bytes(), self.0).to_le_bytes();
        Seal(u16::from_le_bytes([low, high]))
    }
}

impl fmt::Display for EarlyCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EarlyCommand::Borrow { folder, for_changes, .. } | EarlyCommand::BorrowForClient { folder, for_changes, .. } => {
                write!(f, "borrow {} for {}", folder.key(), if *for_changes { "changes" } else { "reading" })
            }
            EarlyCommand::Report(EarlyNames { made, lost }) => {
                write!(f, "report {} new files, {} lost names", made.len(), lost.len())
            }
            EarlyCommand::Reclaim { id, open, .. } => write!(f, "reclaim {id} of {} in {}", open.file, open.session),
        }
    }
}
