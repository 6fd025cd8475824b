//! How a file is opened, and what the open did to it (MS-FSA 2.1.5.1).

use binrw::{BinRead, BinWrite};

use crate::flags;

flags! {
    /// CreateOptions (MS-SMB2 2.2.13).
    CreateOptions: u32 {
        /// FILE_DIRECTORY_FILE: it has to be a directory.
        DIRECTORY_FILE = 0x0000_0001;
        /// FILE_WRITE_THROUGH: a write is answered when it is on disk.
        WRITE_THROUGH = 0x0000_0002;
        /// FILE_SEQUENTIAL_ONLY
        SEQUENTIAL_ONLY = 0x0000_0004;
        /// FILE_NO_INTERMEDIATE_BUFFERING
        NO_INTERMEDIATE_BUFFERING = 0x0000_0008;
        /// FILE_SYNCHRONOUS_IO_ALERT
        SYNCHRONOUS_IO_ALERT = 0x0000_0010;
        /// FILE_SYNCHRONOUS_IO_NONALERT
        SYNCHRONOUS_IO_NONALERT = 0x0000_0020;
        /// FILE_NON_DIRECTORY_FILE: it may not be a directory.
        NON_DIRECTORY_FILE = 0x0000_0040;
        /// FILE_CREATE_TREE_CONNECTION
        CREATE_TREE_CONNECTION = 0x0000_0080;
        /// FILE_COMPLETE_IF_OPLOCKED
        COMPLETE_IF_OPLOCKED = 0x0000_0100;
        /// FILE_NO_EA_KNOWLEDGE
        NO_EA_KNOWLEDGE = 0x0000_0200;
        /// FILE_OPEN_REMOTE_INSTANCE
        OPEN_REMOTE_INSTANCE = 0x0000_0400;
        /// FILE_RANDOM_ACCESS
        RANDOM_ACCESS = 0x0000_0800;
        /// FILE_DELETE_ON_CLOSE
        DELETE_ON_CLOSE = 0x0000_1000;
        /// FILE_OPEN_BY_FILE_ID
        OPEN_BY_FILE_ID = 0x0000_2000;
        /// FILE_OPEN_FOR_BACKUP_INTENT
        OPEN_FOR_BACKUP_INTENT = 0x0000_4000;
        /// FILE_NO_COMPRESSION
        NO_COMPRESSION = 0x0000_8000;
        /// FILE_OPEN_REQUIRING_OPLOCK
        OPEN_REQUIRING_OPLOCK = 0x0001_0000;
        /// FILE_DISALLOW_EXCLUSIVE
        DISALLOW_EXCLUSIVE = 0x0002_0000;
        /// FILE_RESERVE_OPFILTER
        RESERVE_OPFILTER = 0x0010_0000;
        /// FILE_OPEN_REPARSE_POINT: the reparse point itself, not what it leads to.
        OPEN_REPARSE_POINT = 0x0020_0000;
        /// FILE_OPEN_NO_RECALL
        OPEN_NO_RECALL = 0x0040_0000;
        /// FILE_OPEN_FOR_FREE_SPACE_QUERY
        OPEN_FOR_FREE_SPACE_QUERY = 0x0080_0000;
    }
}

/// CreateDisposition (MS-SMB2 2.2.13).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CreateDisposition {
    /// FILE_SUPERSEDE: replace what is there, else create.
    Supersede,
    /// FILE_OPEN: open what is there, else fail.
    #[default]
    Open,
    /// FILE_CREATE: fail if it is there, else create.
    Create,
    /// FILE_OPEN_IF: open what is there, else create.
    OpenIf,
    /// FILE_OVERWRITE: truncate what is there, else fail.
    Overwrite,
    /// FILE_OVERWRITE_IF: truncate what is there, else create.
    OverwriteIf,
}

impl CreateDisposition {
    /// The disposition with this number.
    pub const fn from_code(code: u32) -> Option<CreateDisposition> {
        Some(match code {
            0 => CreateDisposition::Supersede,
            1 => CreateDisposition::Open,
            2 => CreateDisposition::Create,
            3 => CreateDisposition::OpenIf,
            4 => CreateDisposition::Overwrite,
            5 => CreateDisposition::OverwriteIf,
            _ => return None,
        })
    }

    /// The number.
    pub const fn code(self) -> u32 {
        match self {
            CreateDisposition::Supersede => 0,
            CreateDisposition::Open => 1,
            CreateDisposition::Create => 2,
            CreateDisposition::OpenIf => 3,
            CreateDisposition::Overwrite => 4,
            CreateDisposition::OverwriteIf => 5,
        }
    }
}

/// CreateAction: what became of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, BinRead, BinWrite)]
#[brw(little, repr = u32)]
pub enum CreateAction {
    /// FILE_SUPERSEDED
    Superseded = 0,
    /// FILE_OPENED
    Opened = 1,
    /// FILE_CREATED
    Created = 2,
    /// FILE_OVERWRITTEN
    Overwritten = 3,
}
