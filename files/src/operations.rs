//! Floor 4: the requests of clients. Each takes a [`Caller`], asks the lease table
//! what it has to, and works on one share.
//!
//! | module | has |
//! | --- | --- |
//! | `caller`, `audit` | who asks, how that client waits, and what the audit log records |
//! | `create` | opening and making a file by its path |
//! | `open` | the requests on an open: read, write, lock, list, close |
//! | `names` | renames, links and removals |
//! | `special` | symbolic links and other special files, as SMB clients see them |
//! | `posix` | the same files by their ids, as NFS clients use them |
//! | `space`, `spelling` | the room and the names as one client sees them |
//! | `deletion`, `recycle` | what happens to a deleted file |
//! | `past` | the versions in bins and snapshots, which operators search and restore |
//! | `custody` | answers before the log has the request |
//! | `once`, `unfinished`, `left_open` | the requests that meet the remains of a lost node |

pub(crate) mod audit;
pub(crate) mod caller;
pub(crate) mod create;
pub(crate) mod custody;
pub(crate) mod deletion;
pub(crate) mod left_open;
pub(crate) mod names;
pub(crate) mod once;
pub(crate) mod open;
pub(crate) mod past;
pub mod posix;
pub(crate) mod recycle;
mod space;
pub(crate) mod special;
mod spelling;
pub(crate) mod unfinished;

pub(crate) use self::caller::{Caller, Progress};
pub(crate) use self::open::Open;
