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
//! **Each node may have its own mount** of a cluster file system. `mount::probe` finds out what that
//! mount caches, and `mount` gets past it. `volume::cache` spares most of that while no other node
//! changes a file or folder. Linux only: `statx`, `renameat2` and `/proc/self/fd` are its own.
//!
//! **The modules are floors.** Each imports and calls only those with a lower number. Several floors
//! add methods to [`Volume`] and [`Handle`].
//!
//! | floor | job |
//! | --- | --- |
//! | 7 `features` | snapshots, mirrors, recycle bins, the audit log, walks, the move from Samba, the nodes' journal, and upkeep |
//! | 6 `data` | reads, writes and copies, and the quotas that limit them |
//! | 5 `names` | from a path or an id to a handle; listing, making, renaming and removing |
//! | 4 `handle` | one open file: its times, attributes, permissions, streams and syncs |
//! | 3 `volume` | one share: its locks and caches, and what it stores beside its files |
//! | 2 `mount` | this node's mount: its defects, and the calls that get past its caches |
//! | 1 `base` | errors, counted system calls, threads, names and paths, and stored formats |

mod base;
mod data;
mod features;
mod handle;
mod mount;
mod names;
#[cfg(test)]
mod tests;
mod volume;

pub use self::handle::times::Stamp;
pub use self::names::listing_attributes::UnopenedFile;

pub use base::attributes::Attributes;
pub use base::error::{Error, NoRoom, Result};
pub use base::formats::acl::{Acl, AclTag};
pub use base::formats::unix_rights::{UnixChange, UnixRights};
pub use base::identity::{id_for_clients, index_number};
pub use base::mutation;
pub use base::name::{Case, NAME_BYTES_MAX, Name, fold};
pub use base::path::{PATH_BYTES_MAX, SmbPath, StreamPart};
pub use base::pattern::{PATTERN_CHARS_MAX, Pattern};
pub use base::short_name::short_name;
pub use base::spelling::without_private_characters;
pub use base::stat::{Found, Kind, Lookup, Stat, Times};
pub use base::sys::storage_calls;
pub use base::threads::contained::{contain_panics, is_panic_contained};
pub use base::threads::{DropOnThreads, THREADS_PER_SHARE_MAX, Threads, limit_common_threads};
pub use data::quota::Quota;
pub use features::events::EventFile;
pub use features::journal::{Follower, Journal, RECORD_BYTES_MAX};
pub use features::mirror;
pub use features::recycle::{BIN_GROUP, BinContents, ToBin, is_deletion_name, numbered, with_remark};
pub use features::samba;
pub use features::snapshots::named::NamedSnapshot;
pub use features::tree::{StoredOwner, TreeEntry, TreeFolder, TreeWalk};
pub use features::upkeep::catalog_backup_in;
pub use handle::Handle;
pub use handle::first_look::{FirstLook, JustOpened};
pub use handle::host_file::SharedFile;
pub use handle::streams::StreamInfo;
pub use mount::abilities::Abilities;
pub use mount::claims::{Claim, Claims, ClaimsVersion};
pub use mount::declared::Declared;
pub use mount::former_user::set_node_uid;
pub use mount::late_errors::SyncMark;
pub use mount::mount_table::MountTable;
pub use mount::probe::{Changed, Defect, Probe};
pub use mount::probe_turns::{ProbeTurns, TURNS};
pub use mount::reach::Reach;
pub use mount::snapshots::folder::SnapshotFolder;
pub use mount::snapshots::{Resolve, Snapshot, is_on_ceph};
pub use mount::storage::{CephMount, Storage};
pub use mount::write_cache::{WriteCache, try_storage};
pub use mount::{Cache, Caches, Mount};
pub use names::create::{NewEntry, NewFile};
pub use names::listing::{LISTING_NAMES_MAX, Listing};
pub use names::listing_attributes::Entry;
pub use names::named::{Announce, ChangedFolders, Link, Named, Permit};
pub use names::new_special::NewSpecial;
pub use names::object::{FoundObject, Object};
pub use names::rename::Relocation;
pub use names::special::{Special, SpecialKind};
pub use names::unfinished::CreationState;
pub use names::window::Window;
pub use volume::cache::budget::limit_caches;
pub use volume::cluster::{Cluster, ClusterLock, Term};
pub use volume::history::History;
pub use volume::inline::{InlineCall, STUCK_AFTER, worker_is_stuck};
pub use volume::metadata::large_attributes::EA_BYTES_MAX;
pub use volume::metadata::records::{EXTRA_BYTES_MAX, Extra};
pub use volume::streams::STREAMS_PER_FILE_MAX;
pub use volume::{HostView, Setting, Space, Volume};
