//! Lists the snapshots in a folder: those of CephFS, or those that an operator has named.

pub(crate) mod folder;
mod time;

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use self::folder::SnapshotFolder;
use super::folder::{open_below, open_root, path_of};
use super::is_ceph;
use crate::base::error::{Error, Result};
use crate::base::sys::{self, FileType, lgetxattr};

/// A folder with more entries is none of snapshots.
const SNAPSHOTS_MAX: usize = 100_000;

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

impl Snapshot {
    /// CephFS lists the snapshots of the folders above with a leading `_`.
    pub(crate) fn is_inherited(&self) -> bool {
        self.name.as_bytes().starts_with(b"_")
    }

    pub(crate) fn open(&self, folder: &OwnedFd) -> Result<OwnedFd> {
        open_below(folder, &Path::new(&self.name).join(&self.inside))
            .map_err(|error| if error == Error::NotDirectory { Error::NotFound } else { error })
    }
}

/// True if this folder is on CephFS, whose snapshots need no setting.
pub fn is_on_ceph(path: &Path) -> Result<bool> {
    is_ceph(open_root(path)?)
}

/// The snapshots in a folder, oldest first. Without a setting they are those of CephFS.
pub(crate) fn list(folder: &OwnedFd, named: Option<&SnapshotFolder>) -> Result<Vec<Snapshot>> {
    list_and_count(folder, named).map(|(all, _)| all)
}

/// Reads one entry as a snapshot. None if the entry is no snapshot.
pub(crate) fn of_entry(folder: &OwnedFd, named: Option<&SnapshotFolder>, name: &OsStr) -> Result<Option<Snapshot>> {
    named.map_or_else(|| of_ceph(folder, name), |named| named.snapshot(folder, name))
}

/// The snapshots in a folder with their true times, and the number of unreadable ones.
pub(crate) fn read_entries(folder: &OwnedFd, named: Option<&SnapshotFolder>) -> Result<(Vec<Snapshot>, usize)> {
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
pub(crate) fn list_and_count(folder: &OwnedFd, named: Option<&SnapshotFolder>) -> Result<(Vec<Snapshot>, usize)> {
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
