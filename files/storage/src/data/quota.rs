//! How much a folder may hold, and how much it holds.

mod owners;
mod size;
mod streams;

use std::os::fd::{AsFd, OwnedFd};

use lease::FileId;

use crate::base::error::{Error, Result};
use crate::base::stat::Kind;
use crate::base::{identity, sys};
use crate::handle::Handle;
use crate::mount::folder::open_directory;
use crate::mount::hidden_folder;
use crate::volume::charges::{CEPH_USED, number};
use crate::volume::{Space, Volume};

/// A limit on a folder and all below it, or on the files of one owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quota {
    /// The limit.
    pub size_bytes: u64,
    /// The part that is still free.
    pub free_bytes: u64,
}

/// A folder with a quota of CephFS, or the top of a project of ext4 or XFS.
#[derive(Debug, Default)]
struct LimitedFolder {
    size_bytes: u64,
    /// The bytes that the file system counts.
    used_bytes: u64,
    /// The bytes of the [named streams](streams) that the nodes count.
    charged_bytes: u64,
    /// None for the root of the volume and the folders above it. Their quotas cover the streams in `.tenure`.
    id: Option<FileId>,
}

impl LimitedFolder {
    fn quota(&self) -> Quota {
        // CephFS lets a folder exceed its quota for a moment.
        let free_bytes = self.size_bytes.saturating_sub(self.used_bytes).saturating_sub(self.charged_bytes);
        Quota { size_bytes: self.size_bytes, free_bytes }
    }
}

const CEPH_QUOTA: &str = "ceph.quota.max_bytes";
/// The endings of the folders in which Time Machine keeps a disk image.
const BUNDLES: [&str; 3] = [".sparsebundle", ".backupbundle", ".incomplete"];

/// The limit and the used bytes of a folder of CephFS, if it has a quota.
fn of_ceph(folder: &OwnedFd) -> Result<Option<LimitedFolder>> {
    let Some(size_bytes) = number(folder, CEPH_QUOTA)?.filter(|bytes| *bytes > 0) else { return Ok(None) };
    let used_bytes = number(folder, CEPH_USED)?.unwrap_or_default();
    Ok(Some(LimitedFolder { size_bytes, used_bytes, ..LimitedFolder::default() }))
}

/// The limit and the used bytes of a project, if this folder is its top. statfs(2) reports them in place of the file system's.
fn of_project(folder: &OwnedFd, above: &OwnedFd) -> Result<Option<LimitedFolder>> {
    let Space { unit_bytes, total_units, available_units, .. } = Space::of(folder)?;
    if total_units == Space::of(above)?.total_units {
        return Ok(None);
    }
    let used_bytes = total_units.saturating_sub(available_units).saturating_mul(unit_bytes);
    Ok(Some(LimitedFolder { size_bytes: total_units.saturating_mul(unit_bytes), used_bytes, ..LimitedFolder::default() }))
}

/// True if a folder has a quota that the folder above it lacks.
pub(crate) fn has_own_quota(volume: &Volume, folder: &OwnedFd) -> Result<bool> {
    if !volume.has_folder_quotas()? {
        return Ok(false);
    }
    let own = if volume.is_on_ceph()? { of_ceph(folder)? } else { of_project(folder, &open_directory(folder, "..")?)? };
    Ok(own.is_some())
}

impl Handle {
    /// The quotas of the folders that this file or folder lies in, up to the top of its mount.
    pub fn quotas(&self) -> Result<Vec<Quota>> {
        Ok(self.limited_folders()?.iter().map(LimitedFolder::quota).collect())
    }

    /// The disk quota of the user who owns this file or folder.
    pub fn quota_of_owner(&self) -> Result<Option<Quota>> {
        self.user_quota(identity::facts(&self.file)?.stx_uid)
    }

    /// The sizes of the file system that it is on.
    pub fn space(&self) -> Result<Space> {
        // The daemon of a FUSE mount may answer only for a folder.
        Space::of(self.nearest_folder()?)
    }

    /// This folder, or the one that has this file. A deleted file counts where it was.
    fn nearest_folder(&self) -> Result<OwnedFd> {
        if self.kind == Kind::Directory {
            return Ok(self.file.try_clone()?.into());
        }
        let last = || self.volume.directory(self.path().base().parent().unwrap_or_default().names());
        let folder = match self.locate().map(|(folder, _)| folder) {
            Err(Error::NotFound) => last().map(|reached| reached.folder),
            located => located,
        };
        match folder {
            Err(Error::PathNotFound) => Ok(self.volume.root_fd().try_clone()?),
            folder => Ok(folder?.fd.try_clone()?.into()),
        }
    }

    /// The nearest folder with a quota below the root that it lies in. No rename leads from one such folder to another.
    pub(crate) fn limited_folder(&self) -> Result<Option<FileId>> {
        Ok(self.limited_folders()?.first().and_then(|folder| folder.id))
    }

    /// The folders with quotas that it lies in, the nearest first.
    fn limited_folders(&self) -> Result<Vec<LimitedFolder>> {
        let mut limited = Vec::new();
        if !self.volume.has_folder_quotas()? {
            return Ok(limited);
        }
        let (is_ceph, root) = (self.volume.is_on_ceph()?, identity::facts(self.volume.root_fd())?.stx_ino);
        let (mut here, mut last, mut is_below_root) = (self.nearest_folder()?, None, true);
        if !is_ceph && Space::of(&here)?.total_units == self.volume.space()?.total_units {
            return Ok(limited);
        }
        loop {
            let facts = identity::facts(&here)?;
            is_below_root &= facts.stx_ino != root;
            if !self.volume.is_on_top_device(&facts) || last.replace(facts.stx_ino) == Some(facts.stx_ino) {
                return Ok(limited);
            }
            let above = match open_directory(&here, "..").map_err(Error::from) {
                Err(Error::AccessDenied | Error::NotFound) => here.try_clone()?,
                above => above?,
            };
            if let Some(folder) = if is_ceph { of_ceph(&here)? } else { of_project(&here, &above)? } {
                let id = is_below_root.then(|| self.volume.id_of(&here, &facts)).transpose()?;
                let charged_bytes = id.map_or(Ok(0), |id| self.volume.charged_to(id))?;
                limited.push(LimitedFolder { charged_bytes, id, ..folder });
                // A file belongs to one project at most.
                if !is_ceph {
                    return Ok(limited);
                }
            }
            here = above;
        }
    }

    /// The bytes of all files below this folder. None unless the file system counts them, as CephFS does.
    pub fn bytes_below(&self) -> Result<Option<u64>> {
        if self.volume.is_on_ceph()? { number(&self.file, CEPH_USED) } else { Ok(None) }
    }

    /// The bytes of Time Machine's disk images in this folder, if each of their bands were full. That spares a stat for each band.
    pub fn bundle_bytes(&self) -> Result<u64> {
        let mut bytes = 0_u64;
        for name in self.as_directory()?.names()? {
            let name = name?;
            if !BUNDLES.iter().any(|ending| name.as_str().ends_with(ending)) {
                continue;
            }
            match open_directory(&self.file, name.on_host()).map_err(Error::from).and_then(bytes_of_bundle) {
                // The Mac is still making it, or it is no disk image.
                Err(Error::NotFound | Error::NotDirectory | Error::AccessDenied) => {}
                counted => bytes = bytes.saturating_add(counted?),
            }
        }
        Ok(bytes)
    }
}

fn bytes_of_bundle(bundle: impl AsFd) -> Result<u64> {
    let list = hidden_folder::text_of(&bundle, "Info.plist")?;
    let band = list.split_once("<key>band-size</key>").and_then(|(_, rest)| rest.split_once("<integer>")?.1.split_once('<'));
    let band_bytes: u64 = band.and_then(|(digits, _)| digits.trim().parse().ok()).unwrap_or_default();
    let mut bands = 0;
    for entry in sys::list_owned(open_directory(&bundle, "bands")?)? {
        bands += u64::from(!entry?.file_name().to_bytes().starts_with(b"."));
    }
    Ok(band_bytes.saturating_mul(bands))
}
