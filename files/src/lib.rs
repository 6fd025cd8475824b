//! The file service: shares, opens, access checks, change events and every question to the lease table. It knows no protocol.
//!
//! A front end decodes a request, calls this crate, and encodes the result or the [`Error`]:
//!
//! | step | with |
//! | --- | --- |
//! | list the node's shares, and compare their folders with the other nodes | [`Shares`] |
//! | register with the lease table, start sessions, receive breaks | [`Shares::start_service`], [`Service`], [`Notices`] |
//! | say who asks, and how that client waits | [`Caller`], [`Request`], [`Waiter`] |
//! | open or create a file | [`Share::open`] |
//! | read, write, rename, lock, list and close | [`Open`] |
//! | reach files by their ids, with the rules of POSIX | [`posix`] |
//!
//! The rules are those of MS-FSA. The crate has five floors, and each imports only from those
//! below:
//!
//! | floor | job |
//! | --- | --- |
//! | `serving` | runs all shares of the node |
//! | `operations` | the requests of clients |
//! | `share` | one share: its volume, a client's view of it, and the access checks |
//! | `table` | this node's link to the lease table |
//! | `base` | errors, budgets, settings and change events |
//!
//! The crate `policy` below them has the rules that need no I/O.

mod base;
mod operations;
mod serving;
mod share;
mod table;

pub use self::base::budget;
pub use self::base::error::{Error, Result};
pub use self::base::notify::{Notification, Watch};
pub use self::base::origin::{Departure, Origin};
pub use self::base::rate::Rates;
pub use self::base::settings::{ShareSource, Unanswered};
pub use self::base::terms::*;
pub use self::base::traffic::{ClientOfShare, Fault, LATENCY_BOUNDS_MICROS, SessionTraffic, Traffic, TrafficTotals};
pub use self::base::words::BadSearch;
pub use self::operations::audit::{AUDIT_TARGET, Audited};
pub use self::operations::caller::{Caller, Needs, Progress, Purpose, Request, SilentWaiter, TooManyWaiting, Waiter};
pub use self::operations::create::{AtSpecial, Created, PosixOpen, Reconnecting, Wanted};
pub use self::operations::open::{Copied, Details, Extent, FILE_BYTES_MAX, ListRequest, Open, WriteAt};
pub use self::operations::past::{NotRestored, RestoreOrder};
pub use self::operations::posix;
pub use self::operations::special::{
    FOLDER_MARK, FolderLinks, JUNCTION_MARK, LinkFollower, LinkView, NT_TARGET, SpecialFile, ea_bytes, reparse_tag,
};
pub use self::serving::{
    Author, Busy, ClusterOpen, ClusterSession, Console, LateClient, Member, Notice, Notices, Outage, Round, Shares, Slot,
    Snapshotting, after_drive, is_at_or_below, is_wanted, may_chown, means_user,
};
pub use self::share::security::{Explanation, KerberosUser, PlannedUsers};
pub use self::share::{Connecting, NotConnected, Share, samba};
pub use self::table::{CONTENDED_PAUSE, FenceOrders, LateChange, OwnNode, Service};
pub use policy::{
    ExportOptions, Homes, NfsSecurity, PIPES, Permissions, Protocol, Recycling, Retention, ServerRules, ShareConfig, ShareSpec,
    Standing, UnixRules, UnknownOption, UnknownSecurity,
};
pub use storage::{NoRoom, SnapshotFolder, Threads, without_private_characters};
pub use tenure_sdk::waits;
