//! File handles. A handle has the id of the share and that of the file, so it is the same on all nodes and never changes.

use files::posix::{Inode, VersionId};
use lease::FileId;

use crate::status::{Result, Status};

const VERSION: u8 = 1;
/// The first byte for a previous version. A node of an older release refuses that byte, and so
/// cannot take the handle for the live file.
const IN_SNAPSHOT: u8 = 2;
const ABOVE_SHARES: u8 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FileHandle {
    /// The folder that has an entry for each share.
    Root,
    /// A folder on the way to the `nfs_path` of a share, by the hash of its path.
    Above(u64),
    File {
        share: u64,
        id: FileId,
    },
    /// A `.snapshot`, or a file below one.
    Version {
        share: u64,
        id: VersionId,
    },
}

impl FileHandle {
    pub(crate) fn of(inode: &Inode) -> FileHandle {
        let share = inode.share.config().share.get();
        inode.version_id().map_or(FileHandle::File { share, id: inode.id() }, |id| FileHandle::Version { share, id })
    }

    pub(crate) fn is_above_shares(&self) -> bool {
        self.share().is_none()
    }

    /// None for a folder above the shares.
    pub(crate) fn share(&self) -> Option<u64> {
        match self {
            FileHandle::Root | FileHandle::Above(_) => None,
            FileHandle::File { share, .. } | FileHandle::Version { share, .. } => Some(*share),
        }
    }

    /// The id that clients see. None for a folder above the shares.
    pub(crate) fn file(&self) -> Option<FileId> {
        match self {
            FileHandle::Root | FileHandle::Above(_) => None,
            FileHandle::File { id, .. } => Some(*id),
            FileHandle::Version { id, .. } => Some(id.file()),
        }
    }

    pub(crate) fn encode(self) -> Vec<u8> {
        match self {
            FileHandle::Root => vec![VERSION],
            FileHandle::Above(hash) => [&[ABOVE_SHARES][..], &hash.to_be_bytes()].concat(),
            FileHandle::File { share, id } => [&[VERSION][..], &share.to_be_bytes(), &id.to_bytes()].concat(),
            FileHandle::Version { share, id } => [&[IN_SNAPSHOT][..], &share.to_be_bytes(), &id.encode()].concat(),
        }
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<FileHandle> {
        match bytes {
            [VERSION] => Ok(FileHandle::Root),
            [VERSION, rest @ ..] => {
                let (share, id) = rest.split_first_chunk().ok_or(Status::BADHANDLE)?;
                let id = FileId::from_bytes(id.try_into().map_err(|_| Status::BADHANDLE)?);
                Ok(FileHandle::File { share: u64::from_be_bytes(*share), id })
            }
            [IN_SNAPSHOT, rest @ ..] => {
                let (share, id) = rest.split_first_chunk().ok_or(Status::BADHANDLE)?;
                Ok(FileHandle::Version { share: u64::from_be_bytes(*share), id: VersionId::decode(id).ok_or(Status::BADHANDLE)? })
            }
            [ABOVE_SHARES, hash @ ..] => Ok(FileHandle::Above(u64::from_be_bytes(hash.try_into().map_err(|_| Status::BADHANDLE)?))),
            _ => Err(Status::BADHANDLE),
        }
    }
}
