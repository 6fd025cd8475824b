//! This node's mount of a share's file system, and how the node gets past what the mount has cached of a file.
//!
//! Each node has its own mount of a cluster file system, and many of those promise only that a file is right once it was closed on one machine and is opened
//! on the next. SMB clients expect more: a read sees every write that was answered before it. So a node publishes each write before it answers, and
//! refreshes a file before it reads. [Probes](probe) show how much that takes. On a local file system it takes nothing.

pub(crate) mod abilities;
mod advice;
pub(crate) mod claims;
mod control_folders;
pub(crate) mod declared;
pub(crate) mod entries;
pub(crate) mod folder;
mod folder_time;
pub(crate) mod former_user;
pub(crate) mod hidden_folder;
pub(crate) mod late_errors;
pub(crate) mod mount_table;
pub(crate) mod open_entry;
pub(crate) mod probe;
pub(crate) mod probe_turns;
pub(crate) mod reach;
mod shortcomings;
pub(crate) mod snapshots;
pub(crate) mod storage;
pub(crate) mod write_cache;
pub(crate) mod xattr;

use std::fs::File;
use std::os::fd::{AsFd, IntoRawFd};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::RwLock;
use rustix::io::Errno;

use self::folder::{open_directory, sync_folder};
use self::late_errors::LateErrors;
use self::mount_table::{FileSystem, mounts_of};
use self::shortcomings::Shortcomings;
use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::mutation::Mutation;
use crate::base::stat::{Kind, STAT_BLOCK_BYTES};
use crate::base::sys::{
    self, Access, Advice, AtFlags, FallocateFlags, FileType, FsWord, Statx, accessat, fadvise, fallocate, fstatfs, fsync,
};

const EXT4: FsWord = 0xef53;
const XFS: FsWord = 0x5846_5342;
const BTRFS: FsWord = 0x9123_683e;
/// File systems on a disk of this machine, by the numbers of statfs(2): ext2 to ext4, XFS, Btrfs, F2FS, ZFS, tmpfs and overlayfs. One kernel has all their
/// caches and locks.
const LOCAL: [FsWord; 7] = [EXT4, XFS, BTRFS, 0xf2f5_2010, 0x2fc1_2fc1, 0x0102_1994, 0x794c_7630];
/// The offset of [`punch_behind_end`], within what ext4 can address.
const BEHIND_ALL_DATA: u64 = (1 << 44) - (32 << 10);
/// Bytes of entries that are read of a folder to refresh its attributes.
const FIRST_ENTRIES_BYTES: usize = 4096;
/// The largest unit in which file systems usually allocate data, in bytes.
const BLOCK_BYTES: u64 = 4096;

/// The deepest place at which a mount keeps something that another mount has changed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cache {
    /// The mount shows each change at once.
    #[default]
    Coherent,
    /// The kernel, which has calls to drop it: NFS, `ceph-fuse`.
    Kernel,
    /// The daemon behind a FUSE mount, which has none: GlusterFS.
    Daemon,
}

/// Where a mount keeps stale copies of each kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Caches {
    /// Contents, sizes and times of files.
    pub data: Cache,
    /// Directory entries.
    pub names: Cache,
}

impl Caches {
    /// A node assumes these caches of an unknown remote mount until its probes are through.
    pub(crate) const WORST: Caches = Caches { data: Cache::Daemon, names: Cache::Daemon };
    /// `ceph-fuse` lets the kernel keep pages, and nothing else.
    const OF_CEPH_FUSE: Caches = Caches { data: Cache::Kernel, names: Cache::Coherent };
}

/// The node's knowledge of its mount. Probes change it while the share is served.
#[derive(Debug, Default)]
pub struct Mount {
    /// The top of the share is on a network or FUSE file system.
    remote: bool,
    /// Such a file system is mounted below the top. No probe reaches it.
    remote_below: AtomicBool,
    /// Another node reaches the folder through such a file system.
    remote_peer: AtomicBool,
    /// [`punch_behind_end`] leaves a file's times alone. Unset while the disk has had no room to try it.
    punches: OnceLock<bool>,
    /// Blocks of 512 bytes that the host counts for the extended attributes of a file that a client has made.
    attribute_blocks: AtomicU64,
    /// The name of the file system's snapshot folder, if it is not the usual one.
    pub(super) snapshot_folder: Option<String>,
    /// The mount keeps its caches coherent by itself.
    pub(super) coherent: bool,
    /// It drops its pages of a file soon after another mount has written it.
    pub(super) drops_old_pages: bool,
    /// Another node sees other inode numbers for the same files.
    inodes_differ: AtomicBool,
    /// It has refused `RENAME_NOREPLACE`. Each further refusal would cost a round trip.
    lacks_noreplace: AtomicBool,
    caches: RwLock<Caches>,
    pub(super) shortcomings: RwLock<Shortcomings>,
}

impl Mount {
    pub(super) fn new(remote: bool, punches: bool) -> Mount {
        let mount = Mount::untried(remote);
        mount.note_tried(punches, 0);
        mount
    }

    pub(super) fn untried(remote: bool) -> Mount {
        let caches = RwLock::new(if remote { Caches::WORST } else { Caches::default() });
        Mount { remote, caches, ..Mount::default() }
    }

    /// The mount of a snapshot. Nothing changes there, so no cache is stale.
    pub(super) fn of_snapshot(&self, remote: bool) -> Mount {
        let mount = Mount { coherent: true, snapshot_folder: self.snapshot_folder.clone(), ..Mount::untried(remote) };
        mount.note_tried(false, self.attribute_blocks());
        mount
    }

    /// Takes the results of trying the file system.
    pub(super) fn note_tried(&self, punches: bool, attribute_blocks: u64) {
        self.punches.get_or_init(|| punches);
        self.attribute_blocks.store(attribute_blocks, Ordering::Relaxed);
    }

    pub(super) fn attribute_blocks(&self) -> u64 {
        self.attribute_blocks.load(Ordering::Relaxed)
    }

    /// True if files of the share are on a network or FUSE file system.
    pub fn is_remote(&self) -> bool {
        self.remote || self.remote_below.load(Ordering::Relaxed)
    }

    /// True if it is a mount of CephFS.
    pub fn is_of_ceph(&self) -> bool {
        // Only the mounts of CephFS declare this.
        self.drops_old_pages
    }

    /// True if the mount caches a new entry's owner, mode and attributes for longer than its name.
    /// A power cut can then leave the entry as open(2) has made it.
    ///
    /// A mount of CephFS caches the permissions of a new file, but not those of a new folder.
    pub fn caches_permissions_of(&self, kind: Kind) -> bool {
        self.is_of_ceph() && kind == Kind::File
    }

    /// True if a `flock` may not reach all nodes, so that they lock through the lease table.
    pub(crate) fn locks_in_table(&self) -> bool {
        self.is_remote_for_any()
    }

    /// True if this or another node reaches the share through a network or FUSE file system, and so may cache its files.
    pub fn is_remote_for_any(&self) -> bool {
        self.is_remote() || self.remote_peer.load(Ordering::Relaxed)
    }

    /// Notes that another node reaches the folder through a network or FUSE file system.
    pub fn note_remote_peer(&self) {
        self.remote_peer.store(true, Ordering::Relaxed);
    }

    pub(super) fn note_remote_below(&self) {
        self.remote_below.store(true, Ordering::Relaxed);
    }

    pub(super) fn lacks_noreplace(&self) -> bool {
        self.lacks_noreplace.load(Ordering::Relaxed) && self.remote && !self.remote_below.load(Ordering::Relaxed)
    }

    pub(super) fn note_lacks_noreplace(&self) {
        self.lacks_noreplace.store(true, Ordering::Relaxed);
    }

    pub(super) fn note_other_inodes(&self) {
        self.inodes_differ.store(true, Ordering::Relaxed);
    }

    pub(super) fn inodes_differ(&self) -> bool {
        self.inodes_differ.load(Ordering::Relaxed)
    }

    pub(crate) fn caches(&self) -> Caches {
        if self.remote_below.load(Ordering::Relaxed) {
            return Caches::WORST;
        }
        if self.coherent { Caches::default() } else { *self.caches.read() }
    }

    /// Takes the result of probes. None if they have not covered every other node.
    pub fn set_caches(&self, found: Option<Caches>) {
        if self.remote {
            *self.caches.write() = found.unwrap_or(if self.is_of_ceph() { Caches::OF_CEPH_FUSE } else { Caches::WORST });
        }
    }

    /// True if all files of the share are on CephFS. Its mounts never show a stale name or attribute,
    /// and it gives the inode number of an open file to no other file.
    pub(crate) fn is_only_ceph(&self) -> bool {
        self.is_of_ceph() && !self.remote_below.load(Ordering::Relaxed)
    }

    /// True if [`refresh`](Mount::refresh) needs a descriptor that is open for writing.
    pub(super) fn refreshes_by_writing(&self) -> bool {
        self.punches.get() != Some(&false) && self.caches().data == Cache::Daemon
    }

    /// True if a refresh needs a descriptor that may write, now or later while the file is open. A
    /// mount of an unknown kind can come to need one: it counts as caching everything whenever a
    /// new node has yet to be probed.
    pub(super) fn may_refresh_by_writing(&self) -> bool {
        let is_of_unknown_kind = self.remote && !self.coherent && !self.is_of_ceph();
        self.refreshes_by_writing() || is_of_unknown_kind && self.punches.get() != Some(&false)
    }

    /// The attributes of an open file or folder, with all changes that other nodes have published.
    pub(super) fn refresh(&self, file: impl AsFd) -> Result<Statx> {
        self.refresh_past(self.caches().data, file)
    }

    pub(super) fn refresh_past(&self, cache: Cache, file: impl AsFd) -> Result<Statx> {
        self.refresh_recording(cache, file, &LateErrors::default())
    }

    /// A refresh may sync the descriptor, and so receive the one report of a failed write. `late_errors` keeps that for the next FLUSH.
    pub(super) fn refresh_recording(&self, cache: Cache, file: impl AsFd, late_errors: &LateErrors) -> Result<Statx> {
        if cache == Cache::Daemon {
            self.refresh_daemon(&file, late_errors)?;
        }
        Ok(self.for_clients(if cache == Cache::Coherent { identity::facts(file)? } else { identity::synced_facts(file)? }))
    }

    /// Takes the blocks of extended attributes out of the attributes of a file.
    pub(super) fn for_clients(&self, mut facts: Statx) -> Statx {
        // For clients only data has an allocation size, and an empty file has none.
        let for_data = facts.stx_size.next_multiple_of(BLOCK_BYTES) / STAT_BLOCK_BYTES;
        facts.stx_blocks -= facts.stx_blocks.saturating_sub(for_data).min(self.attribute_blocks());
        facts
    }

    /// True if a file may grow to this size. A node with an outdated size would punch its hole into
    /// the data of a file that reaches [`BEHIND_ALL_DATA`].
    pub(super) fn allows_size(&self, bytes: u64) -> bool {
        bytes < BEHIND_ALL_DATA || !self.is_remote() || self.punches.get() == Some(&false)
    }

    /// Makes a call that changes nothing, but that the daemon has to pass to its server. The answer replaces what it has cached.
    fn refresh_daemon(&self, file: impl AsFd, late_errors: &LateErrors) -> Result<()> {
        let cached = identity::facts(&file)?;
        let refreshed = if identity::file_type(&cached) == FileType::Directory {
            read_first_entries(&file)
        } else if self.remote_below.load(Ordering::Relaxed) {
            Ok(())
        } else {
            // A sync is slower than a punch, but harmless everywhere, and a full volume takes it.
            let sync =
                || if Mutation::ForgetsErrorOfRefresh.is_on() { Ok(fsync(&file)?) } else { late_errors.sync(|| Ok(fsync(&file)?)) };
            match self.punches.get() {
                Some(true) if cached.stx_size < BEHIND_ALL_DATA => match punch_behind_end(&file).map_err(Error::from) {
                    Err(Error::DiskFull) => sync(),
                    punched => punched,
                },
                Some(true) | None => sync(),
                Some(false) => Ok(()),
            }
        };
        match refreshed {
            // No node has changed a file that the nodes may not write. A file that is gone shows in the next call.
            Err(Error::AccessDenied | Error::WriteProtected | Error::NotFound) => Ok(()),
            refreshed => refreshed,
        }
    }

    /// Returns once other mounts can see what was written to the file. It need not be on a disk yet. A remote mount gives the new attributes.
    ///
    /// # Errors
    /// Those of writes that the mount had accepted and could not carry out.
    pub(super) fn publish(&self, file: &File) -> Result<Option<Statx>> {
        if !self.is_remote() {
            return Ok(None);
        }
        // Closing any descriptor makes the kernel hand over its dirty pages. A daemon that writes behind answers the stat only after those writes.
        close(file.try_clone()?)?;
        identity::facts(file).map(Some)
    }
}

fn read_first_entries(folder: impl AsFd) -> Result<()> {
    let mut buffer = Vec::with_capacity(FIRST_ENTRIES_BYTES);
    sys::list_into(open_directory(folder, ".")?, buffer.spare_capacity_mut()).next().transpose()?;
    Ok(())
}

/// Closes a file that was written. Network file systems report failed writes here, and `drop` would discard that error.
pub(crate) fn close(file: impl IntoRawFd) -> Result<()> {
    Ok(sys::close(file)?)
}

/// True if a folder is on a read-only mount, in a read-only subvolume of btrfs, or in a snapshot of CephFS.
pub(crate) fn is_read_only(folder: impl AsFd) -> Result<bool> {
    if sys::fstatvfs(&folder)?.f_flag.contains(sys::StatVfsMountFlags::RDONLY) {
        return Ok(true);
    }
    match fstatfs(&folder)?.f_type {
        BTRFS => Ok(accessat(&folder, ".", Access::WRITE_OK, AtFlags::empty()) == Err(Errno::ROFS)),
        kind => Ok(!LOCAL.contains(&kind) && is_ceph(&folder)? && xattr::get(&folder, "ceph.snap.btime")?.is_some()),
    }
}

pub(crate) fn is_ceph(file: impl AsFd) -> Result<bool> {
    Ok(mounts_of(file)?.iter().any(|mount| mount.file_system == FileSystem::Ceph))
}

pub(super) fn is_btrfs(file: impl AsFd) -> Result<bool> {
    Ok(fstatfs(file)?.f_type == BTRFS)
}

/// Stores the attributes of the special files in a folder, which fsync(2) cannot take themselves.
/// On ext4 the sync of any folder commits the whole journal, and spares the data of other files.
pub(crate) fn sync_entries_of(folder: impl AsFd) -> Result<()> {
    if fstatfs(&folder)?.f_type != EXT4 {
        sys::syncfs(&folder)?;
    }
    sync_folder(folder)
}

/// True on ext4 and XFS, whose quotas the node can read.
pub(crate) fn has_disk_quotas(file: impl AsFd) -> Result<bool> {
    Ok([EXT4, XFS].contains(&fstatfs(file)?.f_type))
}

/// True if a file is on a network or FUSE file system.
pub(crate) fn is_remote(file: impl AsFd) -> Result<bool> {
    Ok(!LOCAL.contains(&fstatfs(file)?.f_type))
}

/// Punches a hole where the file has no data.
pub(super) fn punch_behind_end(file: impl AsFd) -> rustix::io::Result<()> {
    fallocate(file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, BEHIND_ALL_DATA, 1)
}

/// Has the kernel forget the contents of a file. It keeps pages that are being read, so the caller keeps other threads from reading.
///
/// `O_DIRECT` is no way: GlusterFS accepts an unaligned write with it and fails it later, and aligning would rewrite bytes that another node may be writing.
pub(crate) fn drop_pages(file: impl AsFd) -> Result<()> {
    // Read-ahead would still be under way at the next drop.
    fadvise(&file, 0, None, Advice::Random)?;
    drop_pages_without_read_ahead(file)
}

/// Like [`drop_pages`], for a descriptor whose read-ahead is off already.
pub(crate) fn drop_pages_without_read_ahead(file: impl AsFd) -> Result<()> {
    Ok(fadvise(file, 0, None, Advice::DontNeed)?)
}
