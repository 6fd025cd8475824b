//! Advises an operator on a mount that a node refuses. Each file system has its own advice.

use std::path::Path;

use rustix::io::Errno;

use super::abilities::Abilities;
use super::mount_table::FileSystem::{self, Ceph, Gluster, Moose, Nfs, Rclone, Seaweed};
use super::mount_table::all_mounts;
use super::probe::Defect::{self, InodesDiffer, NoAttributes, NoSync, StaleAttributes, StaleData, StaleNames};
use crate::base::error::Error;

const OF_RCLONE: &str = "a mount of rclone cannot hold a share, because it has no extended attributes and does not show \
                         other mounts' changes in time: copy the files to a disk or to a cluster file system";

pub(super) fn remedy(file_system: FileSystem, defect: Defect) -> &'static str {
    match (file_system, defect) {
        (Rclone, _) => OF_RCLONE,
        (Nfs, NoAttributes) => "mount NFS with vers=4.2, from a server that has extended attributes",
        (Nfs, StaleData | StaleAttributes) => "mount NFS with noac",
        (Nfs, StaleNames) => "mount NFS with lookupcache=none",
        (Nfs, InodesDiffer) => "mount the same export of the same NFS server on all nodes",
        (Ceph, StaleData) => "mount ceph-fuse with --fuse_disable_pagecache=true",
        (Ceph, InodesDiffer) => "mount CephFS without ino32 and client_use_faked_inos on all nodes",
        (Gluster, StaleData) => {
            "mount GlusterFS with direct-io-mode=enable, and turn off the volume's performance.quick-read and performance.stat-prefetch"
        }
        (Gluster, StaleNames) => {
            "mount GlusterFS with entry-timeout=0, and turn off the volume's performance.nl-cache and performance.readdir-ahead"
        }
        (Gluster, StaleAttributes) => "take user.* out of the GlusterFS volume's performance.xattr-cache-list",
        (Gluster, InodesDiffer) => "mount GlusterFS without enable-ino32 on all nodes",
        (Moose, NoAttributes) => "mount MooseFS without mfsnoxattrs",
        (Moose, StaleData) => "mount MooseFS with mfscachemode=DIRECT,mfsattrcacheto=0",
        (Moose, StaleNames) => "mount MooseFS with mfsentrycacheto=0,mfsdirentrycacheto=0,mfsnegentrycacheto=0",
        (Moose, StaleAttributes) => "mount MooseFS with mfsxattrcacheto=0",
        (Seaweed, StaleData | StaleNames | StaleAttributes | InodesDiffer) => {
            "no option of SeaweedFS is known to mend that, so use a cluster of only one node, or move the share to other storage"
        }
        (_, NoAttributes) => "mount it with user_xattr if it has that option, or move the share to other storage",
        (_, NoSync) => "mount it with sync, and without an option that turns fsync off",
        (_, StaleData) => "turn off the mount's caches of data and sizes",
        (_, StaleNames) => "turn off the mount's cache of names",
        (_, StaleAttributes) => "turn off the mount's cache of extended attributes",
        (_, InodesDiffer) => "have each mount show the storage's own inode numbers; with FUSE, that option is often use_ino",
    }
}

impl Abilities {
    /// A sentence for operators on an error of a share's folder, with advice if the error is the
    /// mount's. Only the kernel's list of mounts is read, so a hung mount cannot block the call.
    pub fn explain_error(path: &Path, error: Error) -> String {
        if !matches!(error, Error::Io(_) | Error::Unsupported) {
            return error.to_string();
        }
        let above = match all_mounts() {
            Ok(all) => all.into_iter().filter(|mount| path.starts_with(&mount.point)),
            Err(unread) => return format!("{error}; the list of mounts cannot be read either: {unread}"),
        };
        let Some(mount) = above.max_by_key(|mount| mount.point.as_os_str().len()) else { return error.to_string() };
        let point = mount.point.display();
        if mount.is_fuse && error == Errno::NOTCONN.into() {
            format!("{error}; the program behind the mount {point} has ended, or has lost its servers")
        } else if mount.file_system == Rclone {
            format!("{error}; {OF_RCLONE}")
        } else if mount.is_fuse {
            format!("{error}; look for the cause in the log of the program behind the mount {point}")
        } else {
            format!("{error}; look for the cause in the kernel's log, with dmesg")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_remedy_names_another_file_system() {
        let names =
            [(Nfs, "nfs"), (Ceph, "ceph"), (Gluster, "gluster"), (Moose, "moose"), (Seaweed, "seaweed"), (Rclone, "rclone")];
        for defect in [NoAttributes, NoSync, StaleData, StaleNames, StaleAttributes, InodesDiffer] {
            for own in names.map(|(own, _)| own).into_iter().chain([FileSystem::Other]) {
                let text = format!("{defect}; {}", remedy(own, defect)).to_lowercase();
                assert!(names.iter().all(|(other, name)| *other == own || !text.contains(name)), "{own:?}: {text}");
            }
        }
    }
}
