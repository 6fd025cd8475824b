//! The snapshots of a volume: those of CephFS, or those in a folder that an operator has named.

mod ceph;
mod folder;
mod hard_links;
mod named;
mod time;

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use chrono::Utc;
use parking_lot::{Mutex, RwLock};
use rustix::io::Errno;

use crate::error::{Error, Result};
use crate::metadata::record::Records;
use crate::mount::is_ceph;
use crate::names::directory::{Directory, open_directory};
use crate::names::entries::path_of;
use crate::names::name::Name;
use crate::names::path::SmbPath;
use crate::sys::{self, FileType, Mode, OFlags, lgetxattr, openat};
use crate::volume::{Volume, open_root};

pub use self::folder::SnapshotFolder;
pub use self::named::NamedSnapshot;

/// How long a list of snapshots serves for opens. Explorer opens a file once in each of them.
const LISTED_FOR: Duration = Duration::from_secs(2);
/// A snapshot of this age is complete.
const SETTLED_SECONDS: i64 = 10;
/// A folder with more entries is none of snapshots.
const SNAPSHOTS_MAX: usize = 100_000;
/// The node looks for snapshots of single folders down to this depth, because it keeps each folder on the way open.
const CEPH_DEPTH_MAX: usize = 32;

/// Gives the path of a folder outside the share without symbolic links, if the node may show that folder.
pub type Resolve<'a> = &'a dyn Fn(&Path) -> Result<PathBuf>;

/// One snapshot.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Snapshot {
    /// Its time, in seconds since 1970.
    pub seconds: i64,
    /// The part below a second, if it is known. It orders the snapshots of one second.
    nanoseconds: u32,
    /// Its name in the folder of snapshots.
    pub name: OsString,
    /// The path from there to the root of the volume.
    inside: PathBuf,
}

/// The setting of a volume, and the last list of its snapshots.
#[derive(Debug, Default)]
pub(super) struct Snapshots {
    folder: RwLock<Option<Arc<SnapshotFolder>>>,
    listed: Mutex<Option<(Instant, Arc<[Snapshot]>)>>,
    is_on_ceph: OnceLock<bool>,
    /// The number of levels above the root at which CephFS has last taken a snapshot.
    ceph_levels: AtomicUsize,
}

/// True if this folder is on CephFS, whose snapshots need no setting.
pub fn is_on_ceph(path: &Path) -> Result<bool> {
    is_ceph(open_root(path)?)
}

impl Volume {
    /// Names the folder of snapshots. None means those of CephFS.
    pub fn set_snapshot_folder(&self, folder: Option<&SnapshotFolder>) {
        let state = self.snapshot_state();
        if state.folder.read().as_deref() != folder {
            *state.folder.write() = folder.cloned().map(Arc::new);
            *state.listed.lock() = None;
        }
    }

    /// True if the folder of snapshots is this entry of the root, or lies below it.
    pub(super) fn holds_snapshots_in(&self, name: &Name) -> bool {
        self.live().unwrap_or(self).snapshot_state().folder.read().as_ref().is_some_and(|folder| folder.hides(name))
    }

    pub(super) fn is_on_ceph(&self) -> Result<bool> {
        let known = &self.snapshot_state().is_on_ceph;
        known.get().copied().map_or_else(|| is_ceph(self.root_fd()).map(|is| *known.get_or_init(|| is)), Ok)
    }

    /// True if its snapshots are those of CephFS.
    pub fn has_ceph_snapshots(&self) -> Result<bool> {
        let is_named = self.snapshot_state().folder.read().is_some();
        Ok(!is_named && self.is_on_ceph()?)
    }

    /// Opens the folder of the snapshots of the whole volume. None if it has none.
    fn open_snapshots(&self, resolve: Resolve<'_>) -> Result<Option<(OwnedFd, Option<Arc<SnapshotFolder>>)>> {
        let named = self.snapshot_state().folder.read().clone();
        let opened = match &named {
            Some(folder) => folder.open(self.root_fd(), resolve),
            None if self.is_on_ceph()? => self.ceph_snapshots_of(self.root_fd()),
            None => return Ok(None),
        };
        match opened {
            Err(Error::NotFound) => Ok(None),
            opened => Ok(Some((opened?, named))),
        }
    }

    /// The snapshots of the whole volume as they are now, oldest first.
    pub fn snapshots(&self, resolve: Resolve<'_>) -> Result<Arc<[Snapshot]>> {
        let Some((folder, named)) = self.open_snapshots(resolve)? else { return Ok(Arc::default()) };
        let all: Arc<[Snapshot]> = list(&folder, named.as_deref())?.into();
        *self.snapshot_state().listed.lock() = Some((Instant::now(), Arc::clone(&all)));
        Ok(all)
    }

    /// Says why clients get no previous versions from the folder that an operator has named, or not the newest ones.
    pub fn snapshot_problem(&self, resolve: Resolve<'_>) -> Option<String> {
        let named = self.snapshot_state().folder.read().clone()?;
        let look = || {
            let folder = named.open(self.root_fd(), resolve)?;
            let (all, unreadable) = list_and_count(&folder, Some(&named))?;
            // A tool may be making or removing one of them at this moment.
            let newest = all.iter().rev().take(2).map(|snapshot| snapshot.open(&folder).map(drop));
            let is_settled = all.len() > 1 || all.iter().all(|only| Utc::now().timestamp() - only.seconds > SETTLED_SECONDS);
            match newest.reduce(Result::or) {
                _ if unreadable > 0 => Err(Error::AccessDenied),
                Some(Err(Error::NotFound)) => Ok(!is_settled),
                opened => opened.transpose().map(|_| true),
            }
        };
        let why = match look() {
            _ if !self.snapshots_keep_rights() => "the file system has no extended attributes for their access lists".to_owned(),
            Ok(true) => return None,
            Ok(false) => {
                "the newest snapshots lack the share's folder; write the path to it behind a *, as in /pool/snap/*/data".to_owned()
            }
            Err(Error::AccessDenied) => {
                "the node's user may not read all of them; with Snapper, set ALLOW_USERS=tenure and SYNC_ACL=yes".to_owned()
            }
            Err(error) => error.to_string(),
        };
        Some(format!("clients miss previous versions from the snapshots in {}: {why}", named.path().display()))
    }

    /// The times of the snapshots that may have this path, newest first. CephFS also has snapshots of single folders.
    pub fn snapshot_times(&self, path: &SmbPath, resolve: Resolve<'_>) -> Result<Vec<i64>> {
        if !self.snapshots_keep_rights() {
            return Ok(Vec::new());
        }
        let mut times: Vec<i64> = self.snapshots(resolve)?.iter().map(|snapshot| snapshot.seconds).collect();
        if let Some((_, folder)) = self.ceph_folders_toward(path)?.pop() {
            times.extend(list(&self.ceph_snapshots_of(&folder)?, None)?.iter().map(|snapshot| snapshot.seconds));
        }
        times.sort_unstable_by(|one, other| other.cmp(one));
        times.dedup();
        Ok(times)
    }

    /// False if the access lists are not stored with the files. Everybody could read an old file then.
    fn snapshots_keep_rights(&self) -> bool {
        self.is_unix() || matches!(self.records(), Records::Xattrs)
    }

    /// The folders below the root on the way to a path, each with its depth, if they can have snapshots of their own.
    fn ceph_folders_toward(&self, path: &SmbPath) -> Result<Vec<(usize, Directory)>> {
        let mut folders: Vec<(usize, Directory)> = Vec::new();
        if !self.has_ceph_snapshots()? {
            return Ok(folders);
        }
        let root = self.root()?;
        for (index, name) in path.names().iter().enumerate().take(CEPH_DEPTH_MAX) {
            match folders.last().map_or(&root, |(_, folder)| folder).enter(name) {
                Err(Error::PathNotFound) => break,
                entered => folders.push((index + 1, entered?.0)),
            }
        }
        Ok(folders)
    }

    /// The snapshot of this second that may have the path, and the names from the root to the folder that it is a snapshot of.
    pub fn version(&self, seconds: i64, path: &SmbPath, resolve: Resolve<'_>) -> Result<(Volume, Vec<Name>)> {
        if !self.snapshots_keep_rights() {
            return Err(Error::NotFound);
        }
        let find = |all: &[Snapshot]| all.iter().find(|snapshot| snapshot.seconds == seconds).cloned();
        let listed = self.snapshot_state().listed.lock().clone().filter(|(since, _)| since.elapsed() < LISTED_FOR);
        let known = listed.and_then(|(_, all)| find(&all));
        if let Some(snapshot) = if known.is_some() { known } else { find(&self.snapshots(resolve)?) } {
            let (folder, _) = self.open_snapshots(resolve)?.ok_or(Error::NotFound)?;
            return Ok((self.of_snapshot(snapshot.open(&folder)?, Vec::new())?, Vec::new()));
        }
        for (depth, live) in self.ceph_folders_toward(path)? {
            let folder = self.ceph_snapshots_of(&live)?;
            if let Some(snapshot) = find(&list(&folder, None)?) {
                let (mut above, names) = self.described_directory(&path.names()[..depth], false)?;
                above.descriptors.pop();
                return Ok((self.of_snapshot(snapshot.open(&folder)?, above.descriptors)?, names));
            }
        }
        Err(Error::NotFound)
    }
}

impl Snapshot {
    /// CephFS lists the snapshots of the folders above with a leading `_`.
    fn is_inherited(&self) -> bool {
        self.name.as_bytes().starts_with(b"_")
    }

    fn open(&self, folder: &OwnedFd) -> Result<OwnedFd> {
        open_below(folder, &Path::new(&self.name).join(&self.inside))
            .map_err(|error| if error == Error::NotDirectory { Error::NotFound } else { error })
    }
}

/// Opens a folder below another, and follows no symbolic link on the way.
pub(crate) fn open_below(top: impl AsFd, path: &Path) -> Result<OwnedFd> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let folder = path.iter().try_fold(top.as_fd().try_clone_to_owned()?, |here, name| openat(here, name, flags, Mode::empty()))?;
    Ok(open_directory(folder, ".")?)
}

/// The snapshots in a folder, oldest first. Without a setting they are those of CephFS.
fn list(folder: &OwnedFd, named: Option<&SnapshotFolder>) -> Result<Vec<Snapshot>> {
    list_and_count(folder, named).map(|(all, _)| all)
}

/// Reads one entry as a snapshot. None if the entry is no snapshot.
fn of_entry(folder: &OwnedFd, named: Option<&SnapshotFolder>, name: &OsStr) -> Result<Option<Snapshot>> {
    named.map_or_else(|| of_ceph(folder, name), |named| named.snapshot(folder, name))
}

/// The snapshots in a folder with their true times, and the number of unreadable ones.
fn read_entries(folder: &OwnedFd, named: Option<&SnapshotFolder>) -> Result<(Vec<Snapshot>, usize)> {
    let (mut all, mut unreadable) = (Vec::new(), 0);
    for entry in sys::list(folder)?.take(SNAPSHOTS_MAX) {
        let entry = entry?;
        let name = OsStr::from_bytes(entry.file_name().to_bytes());
        if name == "." || name == ".." || !matches!(entry.file_type(), FileType::Directory | FileType::Unknown) {
            continue;
        }
        match of_entry(folder, named, name) {
            // It was removed meanwhile.
            Err(Error::NotFound) => {}
            Err(Error::AccessDenied) => {
                tracing::debug!(?name, "the node's user may not read a snapshot, so clients do not see it");
                unreadable += 1;
            }
            snapshot => all.extend(snapshot?),
        }
    }
    Ok((all, unreadable))
}

/// Like [`list`]. Also returns the number of snapshots that the node's user may not read.
fn list_and_count(folder: &OwnedFd, named: Option<&SnapshotFolder>) -> Result<(Vec<Snapshot>, usize)> {
    let (all, unreadable) = read_entries(folder, named)?;
    // Inherited snapshots go first, so that they get the seconds that they have further up.
    let is_inherited = |snapshot: &Snapshot| named.is_none() && snapshot.is_inherited();
    let (mut all, mut own): (Vec<_>, Vec<_>) = all.into_iter().partition(is_inherited);
    let mut taken = BTreeSet::new();
    spread(&mut all, &mut taken);
    spread(&mut own, &mut taken);
    all.append(&mut own);
    all.sort_unstable();
    Ok((all, unreadable))
}

/// Gives each snapshot a second of its own, because clients name a snapshot by its second. Of
/// several with one time the first keeps it, and the others get the next free seconds.
fn spread(snapshots: &mut [Snapshot], taken: &mut BTreeSet<i64>) {
    snapshots.sort_unstable();
    let displaced: Vec<&mut Snapshot> = snapshots.iter_mut().filter(|snapshot| !taken.insert(snapshot.seconds)).collect();
    let mut next = i64::MIN;
    for snapshot in displaced {
        next = (next.max(snapshot.seconds)..i64::MAX).find(|second| taken.insert(*second)).unwrap_or(i64::MAX);
        snapshot.seconds = next;
    }
}

fn of_ceph(folder: &OwnedFd, name: &OsStr) -> Result<Option<Snapshot>> {
    let mut value = [0; 64];
    let length = match lgetxattr(path_of(folder).join(name), "ceph.snap.btime", &mut value[..]) {
        Err(Errno::NODATA) => 0,
        length => length?,
    };
    let stored = String::from_utf8_lossy(&value[..length]).split('.').next().and_then(|seconds| seconds.parse().ok());
    let seconds = stored.or_else(|| time::in_name(&name.to_string_lossy()));
    Ok(seconds.map(|seconds| Snapshot { seconds, nanoseconds: 0, name: name.to_owned(), inside: PathBuf::new() }))
}
