//! Files of a directory of the host, as SMB sees them.
//!
//! A [`Volume`] is a directory that a share shows; a [`Handle`] is an open file, directory or named stream of it. Names are compared
//! without regard to case and kept as they were written. Several processes may serve one directory at once: everything is on disk, and
//! what must not happen twice is left to the file system (a name is made once, a rename is one step) or done under a lock on the
//! directory.
//!
//! **Nothing leads out of the share.** A path is a list of [`Name`]s, none of which can be `..` or have a separator of the host in it,
//! and each is looked for in the open directory of the one before. A symbolic link is followed only if the share says so and its target is in the share. Pipes,
//! sockets and devices are refused. Entries whose names a client could not say (not UTF-8, or with characters that SMB does not allow) get short names.
//!
//! **What the host has no place for** is in extended attributes (`user.tenure.*`) and in the directory `.tenure` at the root of the
//! share, which clients neither see nor reach: named streams, and the attributes too where there are no extended ones. A file system
//! has to say when a file was born, or have extended attributes for users.
//!
//! **Each node may have its own mount** of a cluster file system. `probe` finds out what that mount caches; `mount` and `entries` get past it.
//! `cached` spares most of that while no other node changes a file or folder.
//!
//! Linux only: `statx`, `renameat2` and `/proc/self/fd` are its own.
//!
//! Programs use this crate through `smb::files`, whose paths are stable.

mod abilities;
mod acl;
mod archive;
mod attributes;
mod cached;
mod cached_names;
mod cluster;
mod control;
mod copy;
mod create;
mod declared;
mod descriptors;
mod directory;
mod entries;
mod error;
mod extra;
mod flush;
mod folder_time;
mod generation;
mod graveyard;
mod handle;
mod hidden;
mod history;
mod host_file;
mod identity;
mod ids;
mod inline;
mod journal;
mod kept_times;
mod known;
mod late_errors;
mod left_out;
mod length;
mod listed;
mod listing;
mod location;
mod lock;
mod migrate;
mod mount;
mod mount_table;
#[doc(hidden)]
pub mod mutation;
mod name;
mod named;
mod object;
mod open;
mod pace;
mod path;
mod pattern;
mod places;
mod probe;
mod probe_turns;
mod quota;
mod read;
mod read_ahead;
mod record;
mod remove;
mod rename;
mod room;
pub mod samba;
mod short;
mod snapshots;
mod sparse;
mod spelling;
mod stat;
mod storage;
mod stream_move;
mod streams;
mod symlinks;
#[cfg(test)]
mod tests;
mod thread_pool;
mod threads;
mod tree;
mod turns;
mod unix;
mod volume;
mod write;
mod xattr;

pub use abilities::Abilities;
pub use acl::{Acl, AclTag};
pub use attributes::Attributes;
pub use cluster::{Cluster, ClusterLock, Term};
pub use create::NewFile;
pub use declared::Declared;
pub use error::{Error, Result};
pub use extra::{EXTRA_BYTES_MAX, Extra};
pub use handle::{Handle, Times};
pub use history::History;
pub use identity::{id_for_clients, index_number};
pub use inline::{InlineCall, STUCK_AFTER, worker_is_stuck};
pub use journal::{Follower, Journal, RECORD_BYTES_MAX};
pub use late_errors::SyncMark;
pub use listing::{Entry, LISTING_NAMES_MAX, Listing};
pub use mount::{Cache, Caches, Mount};
#[doc(hidden)]
pub use mount_table::MountTable;
pub use name::{NAME_BYTES_MAX, Name, fold};
#[doc(hidden)]
pub use named::{Announce, ChangedFolders, Link, Named, Permit};
pub use object::{Object, Special, SpecialKind};
pub use path::{PATH_BYTES_MAX, SmbPath, StreamPart};
pub use pattern::{PATTERN_CHARS_MAX, Pattern};
pub use probe::{Changed, Defect, Probe};
pub use probe_turns::{ProbeTurns, TURNS};
pub use quota::Quota;
#[doc(hidden)]
pub use rename::Relocation;
pub use short::short_name;
pub use snapshots::{Resolve, Snapshot, SnapshotFolder, is_on_ceph};
pub use stat::{Found, Kind, Lookup, Stat};
#[doc(hidden)]
pub use storage::{CephMount, Storage};
pub use streams::{STREAMS_PER_FILE_MAX, StreamInfo};
pub use threads::{DropOnThreads, THREADS_PER_SHARE_MAX, Threads};
pub use unix::{HostView, UnixChange, UnixRights};
pub use volume::{Setting, Space, Volume};
