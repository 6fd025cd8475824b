//! The snapshots of a volume: those of CephFS, or those in a folder that an operator has named.

mod ceph;
pub(crate) mod named;

use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chrono::Utc;

use crate::base::error::{Error, Result, if_found};
use crate::base::name::Name;
use crate::base::path::SmbPath;
use crate::mount::snapshots::folder::SnapshotFolder;
use crate::mount::snapshots::{Resolve, Snapshot, list, list_and_count};
use crate::names::directory::Directory;
use crate::names::walk::Reached;
use crate::volume::Volume;
use crate::volume::metadata::records::Records;

/// How long a list of snapshots serves for opens. Explorer opens a file once in each of them.
const LISTED_FOR: Duration = Duration::from_secs(2);
/// A snapshot of this age is complete.
const SETTLED_SECONDS: i64 = 10;
/// The node looks for snapshots of single folders down to this depth, because it keeps each folder on the way open.
const CEPH_DEPTH_MAX: usize = 32;

impl Volume {
    /// True if its snapshots are those of CephFS.
    pub fn has_ceph_snapshots(&self) -> Result<bool> {
        let is_named = self.memory().snapshots.folder.read().is_some();
        Ok(!is_named && self.is_on_ceph()?)
    }

    /// Opens the folder of the snapshots of the whole volume. None if it has none.
    pub(super) fn open_snapshots(&self, resolve: Resolve<'_>) -> Result<Option<(OwnedFd, Option<Arc<SnapshotFolder>>)>> {
        let named = self.memory().snapshots.folder.read().clone();
        let opened = match &named {
            Some(folder) => folder.open(self.root_fd(), resolve),
            None if self.is_on_ceph()? => self.ceph_snapshots_of(self.root_fd()),
            None => return Ok(None),
        };
        Ok(if_found(opened)?.map(|folder| (folder, named)))
    }

    /// The snapshots of the whole volume as they are now, oldest first.
    pub fn snapshots(&self, resolve: Resolve<'_>) -> Result<Arc<[Snapshot]>> {
        let Some((folder, named)) = self.open_snapshots(resolve)? else { return Ok(Arc::default()) };
        let all: Arc<[Snapshot]> = list(&folder, named.as_deref())?.into();
        *self.memory().snapshots.listed.lock() = Some((Instant::now(), Arc::clone(&all)));
        Ok(all)
    }

    /// Says why clients get no previous versions from the folder that an operator has named, or not the newest ones.
    pub fn snapshot_problem(&self, resolve: Resolve<'_>) -> Option<String> {
        let named = self.memory().snapshots.folder.read().clone()?;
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
        let listed = self.memory().snapshots.listed.lock().clone().filter(|(since, _)| since.elapsed() < LISTED_FOR);
        let known = listed.and_then(|(_, all)| find(&all));
        if let Some(snapshot) = if known.is_some() { known } else { find(&self.snapshots(resolve)?) } {
            let (folder, _) = self.open_snapshots(resolve)?.ok_or(Error::NotFound)?;
            return Ok((self.of_snapshot(snapshot.open(&folder)?, Vec::new())?, Vec::new()));
        }
        for (depth, live) in self.ceph_folders_toward(path)? {
            let folder = self.ceph_snapshots_of(&live)?;
            if let Some(snapshot) = find(&list(&folder, None)?) {
                let Reached { folder: mut above, names } = self.described_directory(&path.names()[..depth], false)?;
                above.descriptors.pop();
                return Ok((self.of_snapshot(snapshot.open(&folder)?, above.descriptors)?, names));
            }
        }
        Err(Error::NotFound)
    }
}
