//! The wire format of SMB 2 and 3 (MS-SMB2 section 2.2) and of the file information it carries (MS-FSCC section 2).
//!
//! Plain data and its bytes, nothing else: no connection, no session, no rule. Every `decode` is given a whole message from its SMB2
//! header on, one element of a compound, since the offsets in it count from there; every `encode` appends a body behind a header
//! that is in the buffer already, for the same reason. A decoder reads what the lengths and offsets point at wherever that lies,
//! refuses what lies outside of the message, ignores flags and contexts that it does not know, and never panics. Whether a value is
//! allowed is for the server to say; only what can not be read at all is a [`WireError`].

pub mod apple;
pub mod buffer;
mod bytes;
pub mod change_notify;
pub mod close;
pub mod create;
pub mod error;
pub mod flush;
pub mod frame;
pub mod header;
pub mod info;
pub mod ioctl;
pub mod lease_context;
pub mod lock;
pub mod negotiate;
pub mod oplock_break;
pub mod posix;
pub mod query_directory;
pub mod query_info;
pub mod read;
pub mod reparse;
pub mod session_setup;
pub mod set_info;
pub mod simple;
pub mod smb1;
pub mod time;
pub mod tree_connect;
pub mod write;

#[cfg(test)]
mod tests;

pub use bytes::FileId;
pub use header::{Command, Header, HeaderFlags, Target};
pub use status::NtStatus;
pub use terms::{WireError, status, text};
pub use time::FileTime;
