//! The kind of storage behind a mount, and what a fence has to know of it (docs/fencing.md).

use std::os::fd::AsFd;
use std::path::PathBuf;

use rustix::io::Errno;

use super::mount_table::{FileSystem, MountEntry, all_mounts};
use super::write_cache::WriteCache;
use crate::base::error::Result;
use crate::base::sys::{AtFlags, CWD, Mode, OFlags, StatxFlags, fgetxattr, open, statx};

/// The storage behind a mount.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Storage {
    /// A disk of this machine. No call lands late.
    #[default]
    Local,
    /// CephFS, with the mount's session.
    Ceph(CephMount),
    /// GlusterFS, with the hosts of its bricks. The node knows none if it sees only a folder of the mount.
    Gluster(Vec<String>),
    /// Any other network or FUSE file system.
    Other,
}

/// One mount of CephFS.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct CephMount {
    /// The id of the Ceph cluster.
    pub fsid: String,
    /// The id of the mount's session.
    pub client: u64,
    /// True for `ceph-fuse`, and false for the kernel's client.
    pub is_fuse: bool,
    /// The kernel's client makes a new session after an eviction.
    pub recovers: bool,
    /// The mount point.
    pub point: PathBuf,
    /// The device, as `major:minor`.
    pub device: String,
}

impl CephMount {
    /// None if the client is too old to tell its session: before Ceph 16 or Linux 5.11.
    pub(crate) fn of(folder: impl AsFd, mount: &MountEntry) -> Result<Option<CephMount>> {
        let read = |name: &str| {
            let mut value = [0; 64];
            match fgetxattr(&folder, name, &mut value[..]) {
                Ok(length) => Ok(Some(String::from_utf8_lossy(&value[..length]).trim_end_matches('\0').to_owned())),
                Err(Errno::NODATA | Errno::OPNOTSUPP) => Ok(None),
                Err(errno) => Err(errno),
            }
        };
        let client = read("ceph.client_id")?.and_then(|name| name.strip_prefix("client")?.parse().ok());
        Ok(read("ceph.cluster_fsid")?.zip(client).map(|(fsid, client)| CephMount {
            fsid,
            client,
            is_fuse: mount.is_fuse,
            recovers: mount.options.split(',').any(|option| option == "recover_session=clean"),
            point: mount.point.clone(),
            device: mount.device.clone(),
        }))
    }

    /// True while the kernel lists the mount. It does not call the file system.
    pub fn is_mounted(&self) -> Result<bool> {
        Ok(all_mounts()?.iter().any(|mount| mount.device == self.device && mount.point == self.point))
    }

    /// True if this mount's session has no client any more, as after a reboot. `caches` are those
    /// that the machine had together with the mount. The call blocks while the mount hangs.
    pub fn is_gone(&self, caches: &[WriteCache]) -> Result<bool> {
        let present = all_mounts()?.into_iter().rfind(|mount| mount.point == self.point);
        let Some(present) = present.filter(|mount| mount.file_system == FileSystem::Ceph) else {
            // A new container may lack a mount that its host still has.
            return Ok(!caches.contains(&WriteCache::of_device_name(&self.device)));
        };
        match open(&self.point, OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty()) {
            // The mount's daemon has ended.
            Err(Errno::NOTCONN) => Ok(true),
            Err(Errno::ACCESS) => Ok(false),
            top => Ok(CephMount::of(top?, &present)?.is_some_and(|now| (&now.fsid, now.client) != (&self.fsid, self.client))),
        }
    }

    /// True once the mount has learnt of its eviction, and has thrown its unwritten data away. It blocks while the mount hangs.
    pub fn is_evicted(&self) -> Result<bool> {
        let looked = statx(CWD, &self.point, AtFlags::STATX_FORCE_SYNC, StatxFlags::BASIC_STATS);
        // `ceph-fuse` answers ENOENT for each failed stat.
        Ok(matches!(looked, Err(Errno::NOENT | Errno::SHUTDOWN)) && self.is_mounted()?)
    }
}
