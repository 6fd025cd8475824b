//! Custody: the table lends a folder to one SMB server, which then answers requests about files in it before the log has them.

mod borrower;
mod custodian;
mod firm;

use std::fmt;

pub use borrower::{Borrower, StandingChange};
pub use custodian::{Custodian, CustodyAction, CustodyCounts, FolderStatus};
pub(crate) use firm::Sealer;
pub use firm::{EarlyCommand, EarlyNames, SEALED_ID_BITS, Seal};

use crate::command::Open;
use crate::id::{ClientGuid, ConnectionId, FileId, FileKey, OpenId, VolumeId};
use crate::outcome::{Durable, Grant, Outcome};

/// A directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Folder {
    /// Its volume.
    pub volume: VolumeId,
    /// Its file id.
    pub id: FileId,
}

impl Folder {
    /// The folder with this id on the volume of a file.
    pub fn beside(file: &FileKey, id: FileId) -> Folder {
        Folder { volume: file.volume, id }
    }

    /// The key under which clients open the folder itself.
    pub fn key(self) -> FileKey {
        FileKey { volume: self.volume, file: self.id, stream: None }
    }
}

impl From<FileKey> for Folder {
    fn from(key: FileKey) -> Folder {
        Folder::beside(&key, key.file)
    }
}

/// A server's command about custody.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CustodyCommand {
    /// The server asks for a folder. The table refuses with `FileNotAvailable` if others use it.
    Borrow(Folder),
    /// The server has answered an open. The table records it and does not decide again.
    Record(Box<EarlyOpen>),
    /// The server gives a folder back. All its early answers there are in the log, or it has dropped their clients.
    Return(Folder),
}

/// An open that a server has answered early, in its present state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EarlyOpen {
    /// The id that the client was told.
    pub id: OpenId,
    /// The folder whose custody the id came with. A rename may have moved the file since.
    pub folder: FileId,
    /// The request, reduced to what was granted.
    pub open: Open,
    /// Data was changed through it.
    pub written: bool,
    /// Its client has marked the file for deletion.
    pub deleting: bool,
}

/// A change of a server's custody of one folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CustodyChange {
    /// The server has the folder.
    Lent {
        /// The first of the [`OPENS_PER_CUSTODY`](crate::limits::OPENS_PER_CUSTODY) ids that it may give to opens.
        first_open: OpenId,
    },
    /// A request waits for the folder, for at most [`CUSTODY`](crate::limits::CUSTODY).
    Recalled,
}

/// The grant for the only open of a file, as [`State::early_grant`](crate::State::early_grant) has computed it from a node's copy of the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EarlyGrant {
    pub(crate) folder: Folder,
    pub(crate) open: Open,
    pub(crate) client: ClientGuid,
    pub(crate) connection: ConnectionId,
    pub(crate) lease: Option<Grant>,
    pub(crate) durable: Option<Durable>,
    /// True if the folder's custody is [firm](EarlyCommand::Borrow).
    pub(crate) is_firm: bool,
    /// Present if the client can reclaim the open.
    pub(crate) sealer: Option<Sealer>,
}

impl EarlyGrant {
    /// Returns the function that computes the open's seal from its id. None if no client can
    /// reclaim the open.
    #[doc(hidden)]
    pub fn sealer(&self) -> Option<impl FnOnce(OpenId) -> Seal + use<>> {
        self.sealer.map(|sealer| move |id| sealer.seal(id))
    }

    fn outcome(&self, open: OpenId) -> Outcome {
        Outcome::Opened { open, lease: self.lease, oplock: self.open.oplock, delegation: None, durable: self.durable, before: None }
    }
}

impl fmt::Display for CustodyCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CustodyCommand::Borrow(folder) => write!(f, "borrow {}", folder.key()),
            CustodyCommand::Record(early) => write!(f, "record {} of {} in {}", early.id, early.open.file, early.open.session),
            CustodyCommand::Return(folder) => write!(f, "return {}", folder.key()),
        }
    }
}

impl fmt::Display for CustodyChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CustodyChange::Lent { first_open } => write!(f, "lent with opens from {first_open}"),
            CustodyChange::Recalled => f.write_str("recalled"),
        }
    }
}
