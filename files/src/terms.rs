//! The terms of MS-FSA and MS-FSCC in which a front end talks to the service: rights, options, names, attributes and kinds of change.
//!
//! Programs know some of them as `smb::wire`, so they are defined there. The service takes nothing else from that crate.

pub use smb_files::{
    Attributes, EXTRA_BYTES_MAX, Entry, Error as FileError, Kind, Name, STUCK_AFTER, SmbPath, Space, Stat, StreamInfo, StreamPart,
    Times, id_for_clients, index_number, short_name, worker_is_stuck,
};
pub use smb_wire::wire::apple::FinderEntry;
pub use smb_wire::wire::change_notify::{Change, ChangeAction, CompletionFilter};
pub use smb_wire::wire::create::{AccessMask, CreateAction, CreateDisposition, CreateOptions, ShareAccess};
// Files keep their extended attributes in the format of MS-FSCC.
pub(crate) use smb_wire::wire::info::ea as ea_format;
pub use smb_wire::wire::info::ea::FullEa;
pub use smb_wire::wire::query_info::SecurityInformation;
