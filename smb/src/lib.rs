//! The front end for SMB 2.0.2 to 3.1.1. It serves folders to SMB clients, and the lease table
//! makes every decision about caching and sharing.
//!
//! A request passes down through these modules. Each imports only those below it.
//!
//! | module | purpose |
//! | --- | --- |
//! | `server`, `accept` | start, stop and listeners |
//! | `dispatch` | reads frames, and passes the requests of a compound to their handlers |
//! | `handler` | one file for each SMB command, which decodes it, calls the file service and encodes the result |
//! | `request` | one request: its session, its signature, its response, and STATUS_PENDING |
//! | `life` | the connections and sessions of one incarnation, and the breaks and changes of the catalog that reach them |
//! | `session`, `open`, `connection` | the state that MS-SMB2 keeps for each |
//! | `dcerpc` | pipes and the witness |
//! | `tcp`, `ntstatus`, `config`, `limits` | TCP timers, the service's errors as NTSTATUS, settings and limits |

mod accept;
mod admission;
mod buffers;
pub mod client;
mod clients;
mod config;
mod connection;
mod dcerpc;
mod dispatch;
#[cfg(any(test, feature = "fuzzing"))]
#[doc(hidden)]
pub mod fuzz;
mod handler;
mod life;
mod limits;
mod ntstatus;
mod open;
mod request;
mod server;
mod server_identity;
mod session;
mod tcp;

pub use ::files::budget::descriptor_refusals;
pub use ::files::{
    AUDIT_TARGET, Fault, Homes, LATENCY_BOUNDS_MICROS, LateClient, Permissions, Recycling, ServerRules, ShareConfig, ShareSource,
    ShareSpec, Shares, Snapshotting, TrafficTotals, UnixRules, samba,
};
#[doc(hidden)]
pub use ::files::{
    Busy, ClusterOpen, ClusterSession, Connecting, Console, Explanation, ExportOptions, FenceOrders, LateChange, NfsSecurity,
    Outage, Rates, Round, UnknownOption, budget::Parts, budget::budget_refusals, budget::host, budget::memory_in_use,
    budget::memory_limit, budget::memory_waits, budget::network, budget::state_in_use, budget::table_room, is_at_or_below,
    is_wanted, may_chown, means_user, without_private_characters,
};
pub use clients::{Clients, DIALECT_NAMES};
pub use config::Config;
pub use identity::{Accounts, Sid, Token, auth, domain, unix};
pub use limits::{Limits, Refusal, UNREACHABLE_MAX, UNREACHABLE_MIN};
pub use server::{Figures, Served, SmbServer, StartError};
pub use smb_wire::{crypto, inbound, wire};
#[doc(hidden)]
pub use storage::storage_calls;

/// Files of a folder of the host, as SMB sees them.
pub mod files {
    pub use storage::{
        Abilities, Attributes, Defect, EXTRA_BYTES_MAX, Entry, Error, Extra, Follower, Found, Handle, History, Journal, Kind,
        LISTING_NAMES_MAX, Listing, Lookup, NAME_BYTES_MAX, Name, PATH_BYTES_MAX, PATTERN_CHARS_MAX, Pattern, RECORD_BYTES_MAX,
        Result, STREAMS_PER_FILE_MAX, SmbPath, Snapshot, SnapshotFolder, Space, Stat, StreamInfo, StreamPart, Times, Volume, fold,
        index_number, is_on_ceph, short_name,
    };
    #[doc(hidden)]
    pub use storage::{CephMount, MountTable, Storage, Threads, WriteCache, is_panic_contained, limit_common_threads};
}

/// The address pool: addresses that go to another node with their clients.
pub mod pool {
    pub use pool::{Client, Holdings, Pool, PoolAddress, RESET_AFTER, RESET_WITHIN, check, interface_for, remove, reset};
    #[doc(hidden)]
    pub use pool::{Selector, listen_at_pool_address};
}
