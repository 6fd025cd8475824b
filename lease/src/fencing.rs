//! A fence ends a machine's access to the storage (rule level 13, docs/fencing.md).
//!
//! A call to a network file system can wait in the mount for as long as an outage lasts, and land afterwards. So the table puts the files into
//! *quarantine* that a server loses without its own word. Requests for those files wait until the leader has heard that the server's calls have
//! returned, or has fenced its machine.

mod record;

use std::sync::Arc;

pub(crate) use self::record::FenceOrderRecord;
use crate::id::{ConnectionId, FileKey, Incarnation, OpenId, ServerId, SessionId};
use crate::levels::{FENCING_SINCE, OUTAGES_SINCE};
use crate::time::LogTime;

/// Mounts that one server can declare.
pub const MOUNTS_MAX: usize = 1024;
/// The size of the description of one mount.
pub const MOUNT_BYTES_MAX: usize = 2048;
/// The most opens that one [`FenceOrder::NoteWrites`] can name.
pub const OPENS_PER_ORDER_MAX: usize = 512;

/// A step in the protection of the storage against one server.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum FenceOrder {
    /// The server's node describes its remote mounts. The table quarantines files only for a server that has some.
    ///
    /// It does nothing while the old description is needed: during a fence, and while a lost incarnation is in quarantine.
    Declare(Vec<Arc<[u8]>>),
    /// The server is about to end this connection while a change of its client waits in the storage.
    Abandon(ConnectionId),
    /// The leader is about to fence the server's machine.
    Begin,
    /// The server has no call under way for the records of the quarantine up to this number. It ends a fence that is under way, if no file is excepted.
    Release {
        /// See [`Quarantine::newest`].
        through: u64,
        /// Files that stay in quarantine.
        except: Vec<FileKey>,
    },
    /// The server's machine cannot reach the storage. All its files leave the quarantine.
    Fenced,
    /// The server reports the state of these opens' writes (rule level 19). The state cannot be
    /// [`Writes::Doubted`].
    NoteWrites(Writes, Vec<WrittenOpen>),
    /// The server's mounts may have lost the writes of its opens in quarantine (rule level 19).
    LoseWrites,
}

/// The state of a durable open's answered changes on the storage (docs/outages.md).
///
/// A durable open survives the loss of its machine. The write cache of that machine's mount does
/// not.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Writes {
    /// The cache may have changes that the storage lacks. Each open begins in this state, which
    /// costs no log entry.
    #[default]
    Unstored,
    /// The storage has all changes. The server reports `Unstored` before it answers another change.
    Stored,
    /// The open had unstored changes when it left this server. The way in which the file's
    /// quarantine ends decides whether the changes are lost.
    Doubted(ServerId),
    /// Changes may be lost. The open is *damaged*: its changes, flushes and its close fail.
    Lost,
}

/// A durable open that can change its file's data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WrittenOpen {
    /// The open's file.
    pub file: FileKey,
    /// The open's id.
    pub open: OpenId,
    /// The session through which the server has written. None if the report is not of one session.
    pub session: Option<SessionId>,
}

/// How far the fence of a server is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum FencePhase {
    /// The server may use its mounts.
    #[default]
    Armed,
    /// The leader fences the machine. The server must not use its mounts.
    UnderWay,
    /// The machine is fenced. Its node has to declare its mounts again before it uses them.
    Fenced,
}

/// The table's knowledge of one server's access to the storage.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Fencing {
    /// How far its fence is.
    pub phase: FencePhase,
    /// The number of fences that have begun.
    pub fences: u64,
    /// The descriptions of its remote mounts. Only nodes read them.
    pub mounts: Vec<Arc<[u8]>>,
    /// None if nothing waits for the server.
    pub quarantine: Option<Quarantine>,
}

/// The files that wait for one server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Quarantine {
    /// The time of the oldest record.
    pub since: LogTime,
    /// The number of that record.
    pub oldest: u64,
    /// The number of the newest record.
    pub newest: u64,
    /// The newest incarnation that has ended without its word. None if the server has only lost some clients.
    pub lost: Option<Incarnation>,
    /// Files and folders.
    pub files: usize,
    /// Requests that wait for them.
    pub requests: usize,
    /// The paths of some files that requests or clients wait for.
    pub paths: Vec<Arc<str>>,
}

impl Writes {
    /// The state as the log and snapshots store it: a number for the variant, and the server of
    /// `Doubted`.
    pub(crate) fn to_numbers(self) -> (u32, u64) {
        match self {
            Writes::Unstored => (0, 0),
            Writes::Stored => (1, 0),
            Writes::Doubted(server) => (2, server.get()),
            Writes::Lost => (3, 0),
        }
    }

    pub(crate) fn from_numbers(variant: u32, server: u64) -> Option<Writes> {
        match (variant, server) {
            (0, 0) => Some(Writes::Unstored),
            (1, 0) => Some(Writes::Stored),
            (2, _) => Some(Writes::Doubted(ServerId::new(server))),
            (3, 0) => Some(Writes::Lost),
            _ => None,
        }
    }
}

impl FenceOrder {
    /// False if the table could not store it.
    pub(crate) fn fits(&self, server: ServerId) -> bool {
        let fits = match self {
            FenceOrder::Declare(mounts) => mounts.len() <= MOUNTS_MAX && mounts.iter().all(|mount| mount.len() <= MOUNT_BYTES_MAX),
            FenceOrder::NoteWrites(writes, opens) => !matches!(writes, Writes::Doubted(_)) && opens.len() <= OPENS_PER_ORDER_MAX,
            FenceOrder::Abandon(_)
            | FenceOrder::Begin
            | FenceOrder::Release { .. }
            | FenceOrder::Fenced
            | FenceOrder::LoseWrites => true,
        };
        fits && server.get() != 0
    }

    pub(crate) fn rule_level(&self) -> u32 {
        if matches!(self, FenceOrder::NoteWrites(..) | FenceOrder::LoseWrites) { OUTAGES_SINCE } else { FENCING_SINCE }
    }
}
