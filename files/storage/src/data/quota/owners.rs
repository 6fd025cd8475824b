//! Reads the quotas of users and groups on ext4 and XFS.
//!
//! The kernel tells a quota only to its owner and to a process with `CAP_SYS_ADMIN`. So a node without that capability asks on a thread that has
//! the owner's ids. If it may not change its ids either, it has `debugfs` read the quota from the device of an ext4.

use std::path::Path;
use std::process::{Command, Stdio};

use nix::errno::Errno;
use nix::sys::quota::{Dqblk, QuotaType, quotactl_get};
use rustix::process::{Gid, Uid, getegid, geteuid};
use rustix::thread::{set_thread_res_gid, set_thread_res_uid};

use super::Quota;
use crate::base::error::{Error, Result};
use crate::base::threads::user_ids::keeping_core_dumps;
use crate::handle::Handle;
use crate::mount::has_disk_quotas;
use crate::mount::mount_table::{FileSystem, MountEntry, mounts_of};

/// The unit of a quota's limits.
const BLOCK_BYTES: u64 = 1024;
const DEBUGFS: &str = "/sbin/debugfs";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Owner {
    User(u32),
    Group(u32),
}

/// The used bytes, the soft and the hard limit in blocks, the used inodes, and their soft and hard limit. A limit of 0 is none.
type Usage = [u64; 6];

impl Handle {
    /// The quotas of a user and a group on this file's file system.
    ///
    /// # Errors
    /// [`Error::AccessDenied`] if the file system has such quotas, and the node cannot read them.
    pub fn owner_quotas(&self, uid: u32, gid: u32) -> Result<Vec<Quota>> {
        self.quotas_of([Owner::User(uid), Owner::Group(gid)])
    }

    /// The disk quota of a user on this file's file system.
    pub fn user_quota(&self, uid: u32) -> Result<Option<Quota>> {
        Ok(self.quotas_of([Owner::User(uid)])?.pop())
    }

    fn quotas_of(&self, owners: impl IntoIterator<Item = Owner>) -> Result<Vec<Quota>> {
        if !has_disk_quotas(&self.file)? {
            return Ok(Vec::new());
        }
        let Some(mount) = mounts_of(&self.file)?.pop() else { return Ok(Vec::new()) };
        let all = owners.into_iter().map(|owner| usage(&mount, owner)).collect::<Result<Vec<_>>>()?;
        Ok(all.into_iter().flatten().filter_map(quota).collect())
    }
}

/// The soft limit counts if there is one, since it binds the owner after a grace period.
fn quota([bytes, soft_blocks, hard_blocks, inodes, _, hard_inodes]: Usage) -> Option<Quota> {
    let size_bytes = [soft_blocks, hard_blocks].into_iter().filter(|blocks| *blocks > 0).min()?.saturating_mul(BLOCK_BYTES);
    let has_inodes = hard_inodes == 0 || inodes < hard_inodes;
    Some(Quota { size_bytes, free_bytes: if has_inodes { size_bytes.saturating_sub(bytes) } else { 0 } })
}

/// None if the file system keeps no quotas for this kind of owner.
fn usage(mount: &MountEntry, owner: Owner) -> Result<Option<Usage>> {
    let (node, options): (_, &[&str]) = match owner {
        Owner::User(_) => (Owner::User(geteuid().as_raw()), &["usrquota", "usrjquota", "uquota"]),
        Owner::Group(_) => (Owner::Group(getegid().as_raw()), &["grpquota", "grpjquota", "gquota"]),
    };
    let is_declared = mount.options.split([',', '=']).any(|option| options.contains(&option));
    // The node may always ask for its own quota, so this answer tells whether quotas are on.
    match ask(&mount.source, node) {
        Ok(_) => {}
        Err(Errno::ESRCH | Errno::ENOSYS | Errno::EINVAL) => return Ok(None),
        // The node's systemd unit hides the device, or refuses the call.
        Err(_) => return if is_declared { Err(Error::AccessDenied) } else { Ok(None) },
    }
    let answer =
        ask(&mount.source, owner).or_else(|errno| if errno == Errno::EPERM { ask_as(&mount.source, owner) } else { Err(errno) });
    match answer {
        Ok(usage) => Ok(Some(usage)),
        Err(Errno::EPERM) if !is_declared => Ok(None),
        Err(Errno::EPERM) if mount.file_system == FileSystem::Ext4 => read_device(&mount.source, owner).map(Some),
        Err(errno) => Err(std::io::Error::from(errno).into()),
    }
}

fn ask(device: &Path, owner: Owner) -> nix::Result<Usage> {
    let (kind, id) = match owner {
        Owner::User(uid) => (QuotaType::USRQUOTA, uid),
        Owner::Group(gid) => (QuotaType::GRPQUOTA, gid),
    };
    let quota = match quotactl_get(kind, device, id.cast_signed()) {
        // XFS has no record of an owner without files and limits.
        Err(Errno::ENOENT) if device.exists() => Dqblk::default(),
        quota => quota?,
    };
    let of_blocks = [quota.occupied_space(), quota.blocks_soft_limit(), quota.blocks_hard_limit()];
    let of_inodes = [quota.allocated_inodes(), quota.inodes_soft_limit(), quota.inodes_hard_limit()];
    Ok(std::array::from_fn(|place| [of_blocks, of_inodes][place / 3][place % 3].unwrap_or_default()))
}

/// Asks on a new thread with the owner's effective id. The real id stays, so that the owner can neither signal nor trace the thread.
fn ask_as(device: &Path, owner: Owner) -> nix::Result<Usage> {
    let of_rustix = |errno: rustix::io::Errno| Errno::from_raw(errno.raw_os_error());
    let as_owner = || {
        match owner {
            Owner::User(uid) => set_thread_res_uid(None, Uid::from_raw(uid), None),
            Owner::Group(gid) => set_thread_res_gid(None, Gid::from_raw(gid), None),
        }
        .map_err(of_rustix)?;
        ask(device, owner)
    };
    keeping_core_dumps(|| {
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().spawn_scoped(scope, as_owner).map_err(|_| Errno::ENOMEM)?;
            thread.join().map_err(|_| Errno::EIO)?
        })
    })
}

/// ext4 keeps its quotas in the device's page cache, so a reader of the device sees the current ones. `debugfs` opens it read-only.
fn read_device(device: &Path, owner: Owner) -> Result<Usage> {
    let request = match owner {
        Owner::User(uid) => format!("get_quota user {uid}"),
        Owner::Group(gid) => format!("get_quota group {gid}"),
    };
    let printed = Command::new(DEBUGFS).args(["-c", "-R", &request]).arg(device).env_clear().stdin(Stdio::null()).output();
    printed.ok().and_then(|printed| usage_in(&String::from_utf8_lossy(&printed.stdout))).ok_or(Error::AccessDenied)
}

/// Reads the line below the heading, which has the owner's id first.
fn usage_in(table: &str) -> Option<Usage> {
    let numbers: Option<Vec<u64>> = table.lines().nth(1)?.split_whitespace().skip(1).map(|number| number.parse().ok()).collect();
    numbers?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::{Quota, quota, usage_in};

    #[test]
    fn the_lower_limit_counts_and_an_owner_without_inodes_has_no_room() {
        let of = |line: &str| quota(usage_in(&format!("user id space quota limit inodes quota limit\n 1001 {line}\n"))?);
        assert_eq!(of("1024 0 4 1 0 0"), Some(Quota { size_bytes: 4096, free_bytes: 3072 }));
        assert_eq!(of("3072 2 4 1 0 0"), Some(Quota { size_bytes: 2048, free_bytes: 0 }));
        assert_eq!(of("0 0 4 7 0 7"), Some(Quota { size_bytes: 4096, free_bytes: 0 }));
        assert_eq!([of("1024 0 0 1 0 0"), of("no quota")], [None; 2]);
    }
}
