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
//! **Each node may have its own mount** of a cluster file system. `mount::probe` finds out what that mount caches; `mount` and `names::entries` get past it.
//! `cache` spares most of that while no other node changes a file or folder.
//!
//! Linux only: `statx`, `renameat2` and `/proc/self/fd` are its own.

mod cache;
mod cluster;
mod data;
mod error;
mod handle;
mod journal;
mod metadata;
mod mount;
pub mod mutation;
mod names;
pub mod samba;
mod snapshots;
mod sys;
#[cfg(test)]
mod tests;
mod thread_ids;
mod threads;
mod volume;

pub use cache::budget::limit_caches;
pub use cluster::{Cluster, ClusterLock, Term};
pub use data::host_file::SharedFile;
pub use data::late_errors::SyncMark;
pub use data::streams::{STREAMS_PER_FILE_MAX, StreamInfo};
pub use error::NoRoom;
pub use error::{Error, Result};
pub use handle::first_look::{FirstLook, JustOpened};
pub use handle::{Handle, Times};
pub use journal::{Follower, Journal, RECORD_BYTES_MAX};
pub use metadata::acl::{Acl, AclTag};
pub use metadata::attributes::Attributes;
pub use metadata::extra::{EXTRA_BYTES_MAX, Extra};
pub use metadata::identity::{id_for_clients, index_number};
pub use metadata::large_attributes::EA_BYTES_MAX;
pub use metadata::stamp::Stamp;
pub use metadata::stat::{Found, Kind, Lookup, Stat};
pub use metadata::unix::{HostView, UnixChange, UnixRights};
pub use mount::abilities::Abilities;
pub use mount::claims::ClaimsVersion;
pub use mount::claims::{Claim, Claims};
pub use mount::declared::Declared;
pub use mount::history::History;
pub use mount::mount_table::MountTable;
pub use mount::probe::{Changed, Defect, Probe};
pub use mount::probe_turns::{ProbeTurns, TURNS};
pub use mount::quota::Quota;
pub use mount::reach::Reach;
pub use mount::storage::{CephMount, Storage};
pub use mount::write_cache::{WriteCache, try_storage};
pub use mount::{Cache, Caches, Mount};
pub use names::create::NewEntry;
pub use names::create::NewFile;
pub use names::listing::{Entry, LISTING_NAMES_MAX, Listing};
pub use names::name::Case;
pub use names::name::{NAME_BYTES_MAX, Name, fold};
pub use names::named::{Announce, ChangedFolders, Link, Named, Permit};
pub use names::new_special::NewSpecial;
pub use names::object::{Object, Special, SpecialKind};
pub use names::path::{PATH_BYTES_MAX, SmbPath, StreamPart};
pub use names::pattern::{PATTERN_CHARS_MAX, Pattern};
pub use names::recycle::{BIN_GROUP, BinContents, ToBin, is_deletion_name, numbered};
pub use names::rename::Relocation;
pub use names::short_name::short_name;
pub use names::spelling::without_private_characters;
pub use names::unfinished::CreationState;
pub use names::window::Window;
pub use names::{object::FoundObject, unopened::UnopenedFile};
pub use snapshots::NamedSnapshot;
pub use snapshots::{Resolve, Snapshot, SnapshotFolder, is_on_ceph};
pub use sys::storage_calls;
pub use threads::contained::{contain_panics, is_panic_contained};
pub use threads::inline::{InlineCall, STUCK_AFTER, worker_is_stuck};
pub use threads::limit_common_threads;
pub use threads::{DropOnThreads, THREADS_PER_SHARE_MAX, Threads};
pub use volume::{Setting, Space, Volume};
