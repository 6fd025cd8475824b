//! Says on the storage which cluster serves a share (docs/recovery.md).
//!
//! `.tenure/clusters` has an empty file `serves-CLUSTER` for that cluster. Another cluster adds
//! `asks-CLUSTER`, and a node that serves the share answers by deleting that file. So an idle
//! cluster writes nothing, and no clocks are compared. The node lists the folder, because GlusterFS
//! caches lookups and no listings.
//!
//! A cluster that may take long to answer says so with a file `slow-CLUSTER`.
//!
//! The file `volume-ID` names the volume as which the folder was last served. Each earlier volume
//! has a file `displaced-ID`.

use std::os::fd::OwnedFd;
use std::path::Path;

use lease::VolumeId;
use rustix::io::Errno;

use super::Mount;
use super::entries::look_up_again;
use super::folder::{open_directory, open_root, remove_if_there, sync_folder, texts_of};
use super::hidden_folder::{self, HIDDEN};
use crate::base::error::{Error, Result, if_found};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::sys::{self, AtFlags, CWD, StatxFlags};

const CLUSTERS: &str = "clusters";
const SLOW_PREFIX: &str = "slow-";
const VOLUME_PREFIX: &str = "volume-";
const DISPLACED_PREFIX: &str = "displaced-";

/// The kinds of marker file that a cluster puts into a share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Claim {
    /// It serves the share.
    Serves,
    /// It asks whether the other cluster is still there.
    Asks,
}

impl Claim {
    fn prefix(self) -> &'static str {
        if self == Claim::Serves { "serves-" } else { "asks-" }
    }
}

/// The claims on one share, as they were at the last listing.
#[derive(Debug)]
pub struct Claims {
    folder: OwnedFd,
    names: Vec<String>,
}

/// The inode and the change time of the folder that has a share's claims.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClaimsVersion {
    device: (u32, u32),
    inode: u64,
    changed: i64,
}

impl ClaimsVersion {
    /// Reads the version with one call. None if the mount may show an old change time.
    pub fn of(share: &Path, mount: &Mount) -> Result<Option<ClaimsVersion>> {
        if mount.is_remote() && !mount.is_of_ceph() {
            return Ok(None);
        }
        let facts = sys::statx(CWD, share.join(HIDDEN).join(CLUSTERS), AtFlags::empty(), StatxFlags::INO | StatxFlags::CTIME)?;
        let device = (facts.stx_dev_major, facts.stx_dev_minor);
        Ok(Some(ClaimsVersion { device, inode: facts.stx_ino, changed: identity::nanoseconds(facts.stx_ctime) }))
    }
}

impl Claims {
    /// Reads the claims on the share at this path.
    pub fn of(share: &Path) -> Result<Claims> {
        let open_or_make = |parent: OwnedFd, name| match open_directory(&parent, name) {
            Err(Errno::NOENT) => hidden_folder::directory(&parent, name),
            opened => Ok(opened?),
        };
        let mut claims = Claims { folder: open_or_make(open_or_make(open_root(share)?, HIDDEN)?, CLUSTERS)?, names: Vec::new() };
        claims.list().map(|()| claims)
    }

    fn list(&mut self) -> Result<()> {
        self.names = texts_of(sys::list(&self.folder)?)?;
        Ok(())
    }

    /// The clusters that make this claim.
    pub fn clusters(&self, claim: Claim) -> impl Iterator<Item = &str> {
        self.names.iter().filter_map(move |name| name.strip_prefix(claim.prefix()))
    }

    /// True if a cluster makes this claim.
    pub fn has(&self, claim: Claim, cluster: &str) -> bool {
        self.clusters(claim).any(|known| known == cluster)
    }

    /// Adds a claim, and reads all again. Of two clusters that do so at once, one sees the other's.
    pub fn add(&mut self, claim: Claim, cluster: &str) -> Result<()> {
        self.add_file(&[claim.prefix(), cluster].concat())
    }

    /// True if a cluster has said that it may take long to answer.
    pub fn is_slow(&self, cluster: &str) -> bool {
        self.names.iter().any(|name| name.strip_prefix(SLOW_PREFIX) == Some(cluster))
    }

    /// Tells other clusters that this one may take long to answer.
    pub fn mark_as_slow(&mut self, cluster: &str) -> Result<()> {
        self.add_file(&[SLOW_PREFIX, cluster].concat())
    }

    /// True if the folder has been served as this volume, and afterwards as another.
    pub fn was_displaced(&self, volume: VolumeId) -> bool {
        self.names.contains(&format!("{DISPLACED_PREFIX}{}", volume.get()))
    }

    /// The ids of the volumes that would be displaced by this one.
    pub fn other_volumes(&self, volume: VolumeId) -> impl Iterator<Item = u64> {
        let noted = self.names.iter().filter_map(|name| name.strip_prefix(VOLUME_PREFIX)?.parse().ok());
        noted.filter(move |id| *id != volume.get())
    }

    /// Notes that the folder is served as this volume from now on.
    pub fn note_volume(&mut self, volume: VolumeId) -> Result<()> {
        let own = volume.get();
        for other in self.other_volumes(volume) {
            let name = format!("{VOLUME_PREFIX}{other}");
            look_up_again(&self.folder, &Name::exact(name.as_bytes())?);
            // A rename needs no room on a full disk. The file is gone if another node was quicker.
            if_found(sys::renameat(&self.folder, name, &self.folder, format!("{DISPLACED_PREFIX}{other}")).map_err(Error::from))?;
            sync_folder(&self.folder)?;
        }
        if self.was_displaced(volume) {
            self.remove_file(&format!("{DISPLACED_PREFIX}{own}"))?;
        }
        let name = format!("{VOLUME_PREFIX}{own}");
        if self.names.contains(&name) {
            return Ok(());
        }
        match self.add_file(&name) {
            // A full disk has to be served, so that clients can make room.
            Err(Error::DiskFull) => Ok(()),
            added => added,
        }
    }

    fn add_file(&mut self, name: &str) -> Result<()> {
        hidden_folder::replace(&self.folder, name, &[], false)?;
        sync_folder(&self.folder)?;
        self.list()
    }

    /// Removes a claim, if it is there.
    pub fn remove(&self, claim: Claim, cluster: &str) -> Result<()> {
        self.remove_file(&[claim.prefix(), cluster].concat())?;
        if claim == Claim::Serves && self.is_slow(cluster) {
            self.remove_file(&[SLOW_PREFIX, cluster].concat())?;
        }
        Ok(())
    }

    fn remove_file(&self, name: &str) -> Result<()> {
        look_up_again(&self.folder, &Name::exact(name.as_bytes())?);
        remove_if_there(&self.folder, name)
    }
}
