//! The changes that a watch reports (MS-FSCC 2.7.1).

use binrw::{BinRead, BinWrite};

use crate::flags;

flags! {
    /// CompletionFilter: what is of interest.
    CompletionFilter: u32 {
        /// FILE_NOTIFY_CHANGE_FILE_NAME
        FILE_NAME = 0x0000_0001;
        /// FILE_NOTIFY_CHANGE_DIR_NAME
        DIR_NAME = 0x0000_0002;
        /// FILE_NOTIFY_CHANGE_ATTRIBUTES
        ATTRIBUTES = 0x0000_0004;
        /// FILE_NOTIFY_CHANGE_SIZE
        SIZE = 0x0000_0008;
        /// FILE_NOTIFY_CHANGE_LAST_WRITE
        LAST_WRITE = 0x0000_0010;
        /// FILE_NOTIFY_CHANGE_LAST_ACCESS
        LAST_ACCESS = 0x0000_0020;
        /// FILE_NOTIFY_CHANGE_CREATION
        CREATION = 0x0000_0040;
        /// FILE_NOTIFY_CHANGE_EA
        EA = 0x0000_0080;
        /// FILE_NOTIFY_CHANGE_SECURITY
        SECURITY = 0x0000_0100;
        /// FILE_NOTIFY_CHANGE_STREAM_NAME
        STREAM_NAME = 0x0000_0200;
        /// FILE_NOTIFY_CHANGE_STREAM_SIZE
        STREAM_SIZE = 0x0000_0400;
        /// FILE_NOTIFY_CHANGE_STREAM_WRITE
        STREAM_WRITE = 0x0000_0800;
    }
}

/// What happened to a name (MS-FSCC 2.7.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, BinRead, BinWrite)]
#[brw(little, repr = u32)]
pub enum ChangeAction {
    /// FILE_ACTION_ADDED
    Added = 1,
    /// FILE_ACTION_REMOVED
    Removed = 2,
    /// FILE_ACTION_MODIFIED
    Modified = 3,
    /// FILE_ACTION_RENAMED_OLD_NAME
    RenamedOldName = 4,
    /// FILE_ACTION_RENAMED_NEW_NAME
    RenamedNewName = 5,
    /// FILE_ACTION_ADDED_STREAM
    AddedStream = 6,
    /// FILE_ACTION_REMOVED_STREAM
    RemovedStream = 7,
    /// FILE_ACTION_MODIFIED_STREAM
    ModifiedStream = 8,
}

/// FILE_NOTIFY_INFORMATION: one change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// What happened.
    pub action: ChangeAction,
    /// To what, from the directory that is watched.
    pub name: String,
}
