//! The file service: shares, opens, access checks, change events and every question to the lease table. It knows no protocol.
//!
//! A front end decodes a request, calls this crate, and encodes the result or the [`Error`]:
//!
//! | step | with |
//! | --- | --- |
//! | list the node's shares, and compare their folders with the other nodes | [`Shares`] |
//! | register with the lease table, start sessions, receive breaks | [`Service`], [`Notices`] |
//! | say who asks, and how that client waits | [`Caller`], [`Waiter`] |
//! | open or create a file | [`Share::open`] |
//! | read, write, rename, lock, list and close | [`Open`] |
//! | reach files by their ids, with the rules of POSIX | [`posix`] |
//!
//! The rules are those of MS-FSA.

mod audit;
pub mod budget;
mod caller;
mod config;
mod create;
mod error;
mod extended;
mod names;
mod notify;
mod once;
mod open;
pub mod posix;
mod rate;
mod recycle;
mod rules;
pub mod samba;
mod security;
mod service;
mod share;
mod shares;
mod special;
mod terms;
mod traffic;
mod unfinished;
mod unstored;

pub use self::terms::*;
pub use audit::{AUDIT_TARGET, Audited};
pub use caller::{Caller, SilentWaiter, TooManyWaiting, Waiter};
pub use caller::{Departure, Purpose};
pub use config::{PIPES, ShareConfig};
pub use create::AtSpecial;
pub use create::{Created, PosixOpen, Reconnecting, Wanted};
pub use error::{Error, Result};
pub use notify::{Notification, Watch};
pub use open::{Copied, Details, Extent, FILE_BYTES_MAX, ListRequest, Open, WriteAt};
pub use rate::Rates;
pub use recycle::Recycling;
pub use rules::{ExportOptions, NfsSecurity, UnknownOption, UnknownSecurity};
pub use rules::{Homes, Origin, Permissions, Protocol, ServerRules, ShareSpec, UnixRules};
pub use security::{Explanation, KerberosUser, PlannedUsers, Standing};
pub use service::{CONTENDED_PAUSE, Notice, Notices, OwnNode, Service};
pub use share::{Connecting, NotConnected, Share};
pub use shares::{
    Busy, ClusterOpen, ClusterSession, Console, FenceOrders, LateChange, Outage, Round, is_at_or_below, is_wanted, may_chown,
    means_user,
};
pub use shares::{LateClient, Member, ShareSource, Shares, Slot, Snapshotting};
pub use special::{
    FOLDER_MARK, FolderLinks, JUNCTION_MARK, LinkFollower, LinkView, SpecialFile, WINDOWS_TARGET, ea_bytes, reparse_tag,
};
pub use storage::{NoRoom, SnapshotFolder, Threads, without_private_characters};
pub use tenure_sdk::waits;
pub use traffic::SessionTraffic;
pub use traffic::{Fault, LATENCY_BOUNDS_MICROS, Traffic, TrafficTotals};
