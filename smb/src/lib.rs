//! The SMB 2.1 to 3.1.1 front end: a directory served to SMB clients, every decision about caching and sharing made by the lease table.

mod accept;
mod budget;
mod buffers;
pub mod client;
mod config;
mod connection;
mod dcerpc;
mod find;
#[cfg(any(test, feature = "fuzzing"))]
#[doc(hidden)]
pub mod fuzz;
mod handler;
mod identity;
mod life;
mod limits;
mod notify;
mod ntstatus;
mod open;
mod own_node;
mod places;
pub mod pool;
mod security;
mod server;
mod session;
mod share;
mod shares;

pub use budget::descriptor_refusals;
pub use config::{Config, ShareConfig};
pub use limits::{Limits, Refusal, UNREACHABLE_MAX, UNREACHABLE_MIN};
pub use server::{Figures, Served, SmbServer, StartError};
pub use shares::Shares;
pub use smb_logon::{auth, domain};
pub use smb_wire::{crypto, inbound, wire};

/// Files of a folder of the host, as SMB sees them.
pub mod files {
    pub use smb_files::{
        Abilities, Attributes, Defect, EXTRA_BYTES_MAX, Entry, Error, Extra, Follower, Found, Handle, History, Journal, Kind,
        LISTING_NAMES_MAX, Listing, Lookup, NAME_BYTES_MAX, Name, PATH_BYTES_MAX, PATTERN_CHARS_MAX, Pattern, RECORD_BYTES_MAX,
        Result, STREAMS_PER_FILE_MAX, SmbPath, Space, Stat, StreamInfo, StreamPart, Times, Volume, fold, index_number, short_name,
    };
}
