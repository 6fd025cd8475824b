//! Takes and removes snapshots of CephFS.
//!
//! A subvolume takes snapshots only at its top, which lies above the folder that Ceph, Rook and Manila hand out. They show below it as `_NAME_INODE`.

use std::os::fd::{AsFd, OwnedFd};
use std::sync::atomic::Ordering;

use rustix::io::Errno;

use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::sys::{self, AtFlags, Mode, mkdirat, unlinkat};
use crate::mount::folder::{open_directory, texts_of};
use crate::volume::Volume;

impl Volume {
    pub(super) fn ceph_snapshots_of(&self, folder: impl AsFd) -> Result<OwnedFd> {
        Ok(open_directory(folder, self.mount().snapshot_folder.as_deref().unwrap_or(".snap"))?)
    }

    /// The folder of snapshots so many levels above the root. None beyond the top of the mount.
    fn ceph_snapshots_above(&self, levels: usize) -> Result<Option<OwnedFd>> {
        let mut here = self.root_fd().try_clone()?;
        for _ in 0..levels {
            let above = open_directory(&here, "..")?;
            let facts = identity::facts(&above)?;
            if !self.is_on_top_device(&facts) || facts.stx_ino == identity::facts(&here)?.stx_ino {
                return Ok(None);
            }
            here = above;
        }
        self.ceph_snapshots_of(here).map(Some)
    }

    /// The folder in which this node has last taken a snapshot, or has last been refused one for another reason than a subvolume.
    fn own_ceph_snapshots(&self) -> Result<OwnedFd> {
        self.ceph_snapshots_above(self.memory().snapshots.ceph_levels.load(Ordering::Relaxed))?.ok_or(Error::NotFound)
    }

    /// Takes a snapshot of CephFS: of the root, or of the subvolume that it lies in.
    pub fn take_ceph_snapshot(&self, name: &str) -> Result<()> {
        let mut levels = 0;
        while let Some(folder) = self.ceph_snapshots_above(levels)? {
            match mkdirat(folder, name, Mode::from_raw_mode(0o755)) {
                Err(Errno::PERM) => levels += 1,
                taken => {
                    self.memory().snapshots.ceph_levels.store(levels, Ordering::Relaxed);
                    return Ok(taken?);
                }
            }
        }
        Err(Error::AccessDenied)
    }

    /// The names of the snapshots at the place of the last one that this node has taken.
    pub fn ceph_snapshot_names(&self) -> Result<Vec<String>> {
        texts_of(sys::list_owned(self.own_ceph_snapshots()?)?)
    }

    /// Removes a snapshot of CephFS from the root, or else from the nearest folder above that has
    /// it.
    pub fn remove_nearest_ceph_snapshot(&self, name: &str, may_be_above: bool) -> Result<()> {
        let mut levels = 0;
        while let Some(folder) = self.ceph_snapshots_above(levels)? {
            match unlinkat(folder, name, AtFlags::REMOVEDIR) {
                Err(Errno::NOENT) if may_be_above => levels += 1,
                removed => return Ok(removed?),
            }
        }
        Err(Error::NotFound)
    }

    /// Removes a snapshot that [`ceph_snapshot_names`](Volume::ceph_snapshot_names) lists.
    pub fn remove_ceph_snapshot(&self, name: &str) -> Result<()> {
        Ok(unlinkat(self.own_ceph_snapshots()?, name, AtFlags::REMOVEDIR)?)
    }
}
