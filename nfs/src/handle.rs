//! File handles. A handle has the id of the share and that of the file, so it is the same on all nodes and never changes.

use lease::FileId;

use crate::status::{Result, Status};

const VERSION: u8 = 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FileHandle {
    /// The folder that has an entry for each share.
    Root,
    File {
        share: u64,
        id: FileId,
    },
}

impl FileHandle {
    pub(crate) fn encode(self) -> Vec<u8> {
        match self {
            FileHandle::Root => vec![VERSION],
            FileHandle::File { share, id } => [&[VERSION][..], &share.to_be_bytes(), &id.to_bytes()].concat(),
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
            _ => Err(Status::BADHANDLE),
        }
    }
}
