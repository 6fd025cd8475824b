//! The snapshot and control folders of a file system, which no client may reach.
//!
//! A snapshot has the access lists of its time, so it would let in users who are denied today. Most of these folders are in no listing, and open by name.

use std::os::fd::AsFd;

use super::Mount;
use super::mount_table::{FileSystem, mounts_of};
use crate::base::error::Result;
use crate::base::identity;
use crate::base::name::Name;
use crate::base::sys::StatxAttributes;

/// The folders in which a file system has such a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Depth {
    Any,
    TopOfMount,
}

const FOLDERS: [(&str, FileSystem, Depth); 5] = [
    (".snap", FileSystem::Ceph, Depth::Any),
    (".snaps", FileSystem::Gluster, Depth::Any),
    (".meta", FileSystem::Gluster, Depth::TopOfMount),
    // With the mount option aux-gfid-mount it opens any file of the volume by its id.
    (".gfid", FileSystem::Gluster, Depth::TopOfMount),
    (".zfs", FileSystem::Zfs, Depth::TopOfMount),
];

impl Mount {
    /// True if the file system of this folder has a snapshot or control folder of this name there. It may be one that is mounted below the share.
    pub(crate) fn is_control_folder(&self, folder: impl AsFd, name: &Name) -> bool {
        if self.snapshot_folder.as_deref().is_some_and(|renamed| name.same(renamed)) {
            return true;
        }
        let Some((_, file_system, depth)) = FOLDERS.iter().find(|(folder, ..)| name.same(folder)) else { return false };
        // The name stays hidden if the node cannot tell where it is.
        is_on(folder, *file_system, *depth).unwrap_or(true)
    }
}

fn is_on(folder: impl AsFd, file_system: FileSystem, depth: Depth) -> Result<bool> {
    let facts = identity::facts(&folder)?;
    // Kernels before 5.8 do not tell.
    let may_be_top = (facts.stx_attributes | !facts.stx_attributes_mask).contains(StatxAttributes::MOUNT_ROOT);
    Ok((depth == Depth::Any || may_be_top) && mounts_of(folder)?.iter().any(|mount| mount.file_system == file_system))
}
