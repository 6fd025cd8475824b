//! A directory of the host as the volume of a share: what the node remembers and locks of it, and
//! what it stores beside its files.

pub(crate) mod cache;
pub(crate) mod charges;
pub(crate) mod cluster;
pub(crate) mod folder_syncs;
pub(crate) mod graveyard;
pub(crate) mod history;
pub(crate) mod inline;
pub(crate) mod locks;
pub(crate) mod metadata;
pub(crate) mod places;
pub(crate) mod streams;
mod version;

use std::collections::HashSet;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use lease::{FileId, VolumeId};
use parking_lot::Mutex;

use self::cache::item::Items;
use self::cache::name_cache::NameCache;
use self::cluster::Cluster;
use self::folder_syncs::FolderSyncs;
use self::graveyard::Graveyard;
use self::metadata::generation::Generations;
use self::metadata::host_owned::NodeUser;
use self::metadata::records::Records;
use self::places::HandleIndex;
use self::version::Snapshots;
use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::sys::{self, Statx, fstatvfs};
use crate::base::threads::in_process_lock::InProcessLocks;
use crate::base::threads::latency::Latency;
use crate::base::threads::{DropOnThreads, THREADS_PER_SHARE_MAX, Threads};
use crate::mount::folder::open_root;
use crate::mount::{self, Mount, hidden_folder, is_ceph};

/// The volume of a share: one directory of the host and what is below it.
///
/// Everything is kept on disk. What is remembered of it is compared before it is used, or covered by a promise of the cluster, so any number of
/// processes may serve one directory. Cloning gives another handle to the same. All methods block; they are for a thread that may.
#[derive(Debug, Clone)]
pub struct Volume(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    id: VolumeId,
    root: OwnedFd,
    device: (u32, u32),
    latency: Latency,
    hidden: OwnedFd,
    streams: OwnedFd,
    records: Records,
    graveyard: DropOnThreads<Graveyard>,
    items: DropOnThreads<Items>,
    threads: Threads,
    memory: Memory,
    /// Set if this is a snapshot of another volume.
    past: Option<version::Past>,
    /// None on a file system without extended attributes, where ids are computed.
    generations: Option<Generations>,
    /// The mount is read-only, so the volume stores nothing.
    read_only: bool,
    /// It has no hidden folder either. `hidden` and `streams` are then the root, and nothing uses them.
    bare: bool,
    setting: Setting,
    host_view: HostView,
    node_user: NodeUser,
    /// The attribute with Samba's ACLs, if an operator has named it.
    acl_attribute: OnceLock<String>,

    /// The time at which [`unused_for`](Volume::unused_for) has last found `was_used` set.
    used_at: Mutex<Instant>,
}

/// The state that a node gathers while it serves a volume. All of it is empty at first.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    /// The id that the root had when it was last opened.
    pub(crate) root_id: Mutex<Option<FileId>>,
    pub(crate) name_cache: NameCache,
    pub(crate) in_process_locks: Arc<InProcessLocks>,
    /// The entries that listings leave out and that the log has named, each with its folder.
    pub(crate) unlisted: Mutex<HashSet<(FileId, Name)>>,
    pub(crate) handle_index: HandleIndex,
    pub(crate) snapshots: Snapshots,
    pub(crate) folder_syncs: FolderSyncs,
    is_on_ceph: OnceLock<bool>,
    failed_write_backs: AtomicU64,
    /// See [`note_use`](Volume::note_use).
    was_used: AtomicBool,
}

/// How a node serves a volume.
#[derive(Debug)]
pub struct Setting {
    /// What the node knows of its mount.
    pub mount: Arc<Mount>,
    /// None if only processes of this machine serve it.
    pub cluster: Option<Arc<dyn Cluster>>,
    /// Symbolic links are followed if their target is in the share.
    pub follow_symlinks: bool,
}

/// How a volume treats the permissions and names of the host.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum HostView {
    /// Only the access lists that clients set count.
    #[default]
    Windows,
    /// Owners, modes and POSIX ACLs count. Each security descriptor that the volume gives is an
    /// encoded [`UnixRights`](crate::UnixRights).
    Unix,
    /// Also, a file whose name begins with a dot has the attribute HIDDEN.
    UnixHidingDotFiles,
}

/// Sizes of a volume (MS-FSCC 2.5.3, 2.5.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    /// Bytes of an allocation unit.
    pub unit_bytes: u64,
    /// Allocation units in all.
    pub total_units: u64,
    /// Units that nobody uses, with those that the host keeps back for its administrator.
    pub free_units: u64,
    /// Units that users may still take.
    pub available_units: u64,
}

impl Space {
    /// The sizes of the file system that a file is on. In a folder with a project quota, they are those of the quota.
    pub(crate) fn of(file: impl AsFd) -> Result<Space> {
        let all = fstatvfs(file)?;
        Ok(Space { unit_bytes: all.f_frsize, total_units: all.f_blocks, free_units: all.f_bfree, available_units: all.f_bavail })
    }
}

impl Volume {
    /// Opens the directory. Its path may lead over symbolic links, as its operator likes; what is below may not.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::NotDirectory`] and [`Error::AccessDenied`] as the host says; [`Error::Unsupported`]
    /// if the file system neither remembers when a file
    /// was born nor has extended attributes to note it in, so that a file could not be told from a later one.
    pub fn open(path: &Path, id: VolumeId) -> Result<Volume> {
        Volume::with_records(path, id, Records::of_volume)
    }

    /// Opens the directory, with a choice of where records are.
    pub(super) fn with_records(path: &Path, id: VolumeId, choose: fn(&OwnedFd) -> Result<Records>) -> Result<Volume> {
        let mount = Arc::new(Mount::new(mount::is_remote(open_root(path)?)?, false));
        Volume::new(path, id, Setting { mount, cluster: None, follow_symlinks: false }, HostView::Windows, choose)
    }

    /// Opens the directory for a node of a cluster.
    pub fn open_in(path: &Path, id: VolumeId, setting: Setting) -> Result<Volume> {
        Volume::open_as(path, id, setting, HostView::Windows)
    }

    /// Opens it with this view of the host.
    pub fn open_as(path: &Path, id: VolumeId, setting: Setting, host_view: HostView) -> Result<Volume> {
        Volume::new(path, id, setting, host_view, Records::of_volume)
    }

    fn new(
        path: &Path,
        id: VolumeId,
        setting: Setting,
        host_view: HostView,
        choose: fn(&OwnedFd) -> Result<Records>,
    ) -> Result<Volume> {
        let root = open_root(path)?;
        let facts = identity::facts(&root)?;
        let read_only = mount::is_read_only(&root)?;
        let (kept, records, generations) = if read_only {
            (hidden_folder::existing(&root)?, Records::Xattrs, None)
        } else {
            let hidden = hidden_folder::directory(&root, hidden_folder::HIDDEN)?;
            let records = choose(&hidden)?;
            if !identity::has_birth(&facts) && matches!(records, Records::Sidecar(_)) {
                return Err(Error::Unsupported);
            }
            let streams = hidden_folder::directory(&hidden, hidden_folder::STREAMS)?;
            let generations = match matches!(records, Records::Xattrs).then(|| Generations::open(&hidden)).transpose() {
                // A share of an older version is served with the ids that it has had, so that clients can make room.
                Err(Error::DiskFull) if Generations::are_absent(&hidden) => None,
                generations => generations?,
            };
            (Some((hidden, streams)), records, generations)
        };
        let bare = kept.is_none();
        let node_user = NodeUser::new(&facts, kept.as_ref().map(|(hidden, _)| hidden))?;
        let (hidden, streams) = match kept {
            Some(kept) => kept,
            None => (root.try_clone()?, root.try_clone()?),
        };
        let threads = Threads::new(THREADS_PER_SHARE_MAX);
        Ok(Volume(Arc::new(Inner {
            id,
            root,
            device: (facts.stx_dev_major, facts.stx_dev_minor),
            latency: Latency::new(!setting.mount.is_remote()),
            hidden,
            streams,
            records,
            graveyard: DropOnThreads::new(Graveyard::default(), &threads),
            items: DropOnThreads::new(Items::default(), &threads),
            threads,
            memory: Memory::default(),
            past: None,
            generations,
            read_only,
            bare,
            setting,
            host_view,
            node_user,
            acl_attribute: OnceLock::new(),

            used_at: Mutex::new(Instant::now()),
        })))
    }

    /// How often a sync or a close has reported that accepted writes may be lost.
    pub fn failed_write_backs(&self) -> u64 {
        self.0.memory.failed_write_backs.load(Ordering::SeqCst)
    }

    /// Counts the error of a sync or a close, unless the file is only deleted, or the file system
    /// has no sync.
    pub(crate) fn count_failed_write_back(&self, error: Error) {
        if !self.means_deleted(error) && !matches!(error, Error::InvalidParameter | Error::Unsupported) {
            self.0.memory.failed_write_backs.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// True if this error of an open file says that another node has deleted the file. CephFS keeps
    /// a deleted file while it is open, so there the same error means a lost session.
    pub fn means_deleted(&self, error: Error) -> bool {
        error == Error::NotFound && !self.mount().is_of_ceph()
    }

    /// False if the path leads to another folder by now: something was mounted on it or unmounted, or its contents were replaced.
    ///
    /// Also false once a read-only mount has become writable.
    pub fn is_at(&self, path: &Path) -> Result<bool> {
        if self.0.read_only && !mount::is_read_only(&self.0.root)? {
            return Ok(false);
        }
        let there =
            sys::stat(if self.0.bare { path.to_owned() } else { path.join(hidden_folder::HIDDEN).join(hidden_folder::STREAMS) })?;
        let own = sys::fstat(&self.0.streams)?;
        Ok((there.st_dev, there.st_ino) == (own.st_dev, own.st_ino))
    }

    /// Notes that a request uses the volume.
    pub fn note_use(&self) {
        // A store at each request would move the cache line between the processors.
        if !self.0.memory.was_used.load(Ordering::Relaxed) {
            self.0.memory.was_used.store(true, Ordering::Relaxed);
        }
    }

    /// The time since the last use. A use counts from the next call of this method on.
    pub fn unused_for(&self) -> Duration {
        let mut used_at = self.0.used_at.lock();
        if self.0.memory.was_used.swap(false, Ordering::Relaxed) {
            *used_at = Instant::now();
        }
        used_at.elapsed()
    }

    pub(super) fn host_view(&self) -> HostView {
        self.0.host_view
    }

    pub(super) fn node_user(&self) -> NodeUser {
        self.0.node_user
    }

    /// Names the attribute in which Samba has stored its ACLs. Only the first name counts.
    pub fn set_acl_attribute(&self, name: Option<&str>) {
        if let Some(name) = name {
            self.0.acl_attribute.get_or_init(|| name.to_owned());
        }
    }

    pub(super) fn acl_attribute(&self) -> Option<&str> {
        self.0.acl_attribute.get().map(String::as_str)
    }

    /// True if the host's permissions count.
    pub fn is_unix(&self) -> bool {
        self.0.host_view != HostView::Windows
    }

    /// True if its mount is read-only.
    pub fn is_read_only(&self) -> bool {
        self.0.read_only
    }

    /// True on a read-only mount of a folder that was never a share. No file has streams or a long access list there.
    pub(super) fn is_bare(&self) -> bool {
        self.0.bare
    }

    /// The volume's id in the lease table.
    pub fn id(&self) -> VolumeId {
        self.0.id
    }

    /// True while the host answers most questions about the volume from memory: then a thread of the runtime may wait for it.
    pub fn answers_at_once(&self) -> bool {
        self.0.latency.is_short() && !self.mount().locks_in_table()
    }

    /// Does something with the volume that the host can mostly answer out of its memory, and notes how long it takes.
    pub fn time<T>(&self, work: impl FnOnce() -> T) -> T {
        self.0.latency.time(work)
    }

    pub(super) fn latency(&self) -> &Latency {
        &self.0.latency
    }

    /// The threads that may wait for this volume.
    pub fn threads(&self) -> &Threads {
        &self.0.threads
    }

    /// How large it is and how full.
    pub fn space(&self) -> Result<Space> {
        Space::of(&self.0.root)
    }

    /// The inodes of its file system that users may still take, that are free, and all. Each is 0 if the file system has no such limit.
    pub fn inode_counts(&self) -> Result<[u64; 3]> {
        let all = fstatvfs(&self.0.root)?;
        Ok([all.f_favail, all.f_ffree, all.f_files])
    }

    /// What the node knows of its mount.
    pub fn mount(&self) -> &Arc<Mount> {
        &self.0.setting.mount
    }

    pub(super) fn cluster(&self) -> Option<&dyn Cluster> {
        self.0.setting.cluster.as_deref()
    }

    pub(super) fn follows_symlinks(&self) -> bool {
        self.0.setting.follow_symlinks
    }

    /// False for a file on a file system that is mounted below the share.
    pub(super) fn is_on_top_device(&self, facts: &Statx) -> bool {
        (facts.stx_dev_major, facts.stx_dev_minor) == self.0.device
    }

    pub(super) fn generations(&self) -> Option<&Generations> {
        self.0.generations.as_ref()
    }

    pub(super) fn items(&self) -> &Items {
        &self.0.items
    }

    pub(super) fn memory(&self) -> &Memory {
        &self.0.memory
    }

    /// Where attributes are.
    pub(super) fn records(&self) -> &Records {
        &self.0.records
    }

    /// Where the streams are.
    pub(super) fn streams(&self) -> &OwnedFd {
        &self.0.streams
    }

    /// Where temporary things may be.
    pub(super) fn hidden(&self) -> &OwnedFd {
        &self.0.hidden
    }

    /// Where short-lived files go.
    pub(super) fn graveyard(&self) -> &Graveyard {
        &self.0.graveyard
    }

    /// The root as it is in the file system.
    pub(super) fn root_fd(&self) -> &OwnedFd {
        &self.0.root
    }

    /// True if new entries are marked until they are finished. Only in a cluster does another node
    /// remove what a lost one has left.
    pub(crate) fn marks_unfinished_files(&self) -> bool {
        self.cluster().is_some()
    }

    pub(super) fn is_on_ceph(&self) -> Result<bool> {
        let known = &self.0.memory.is_on_ceph;
        known.get().copied().map_or_else(|| is_ceph(self.root_fd()).map(|is| *known.get_or_init(|| is)), Ok)
    }
}
