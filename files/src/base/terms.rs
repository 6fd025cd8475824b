//! The terms of MS-FSA and MS-FSCC in which a front end talks to the service: rights, options, names, attributes and kinds of change.

pub use storage::{
    Attributes, EA_BYTES_MAX, EXTRA_BYTES_MAX, Entry, Error as FileError, Kind, Name, STUCK_AFTER, SmbPath, Space, Stat,
    StreamInfo, StreamPart, Times, id_for_clients, index_number, short_name, worker_is_stuck,
};
pub use terms::access::{AccessMask, SecurityInformation, ShareAccess};
pub use terms::change::{Change, ChangeAction, CompletionFilter};
pub use terms::create::{CreateAction, CreateDisposition, CreateOptions};
pub(crate) use terms::ea as ea_format;
pub use terms::ea::FullEa;
pub use terms::finder::FinderEntry;

// Files keep their extended attributes in the format of MS-FSCC.

/// The kinds of entries that clients see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileType {
    /// A regular file.
    File,
    /// A folder.
    Folder,
    /// A symbolic link, pipe, socket or device.
    Special(storage::SpecialKind),
}
