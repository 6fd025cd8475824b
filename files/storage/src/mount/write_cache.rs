//! Identifies the write cache of a mount, and tries whether a storage takes writes
//! (docs/outages.md).
//!
//! A cache with another id than before means that the mount's unstored writes may be lost.

use std::fs::File;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::folder::{open_private, open_root, sync_folder};
use super::hidden_folder::{self, HIDDEN};
use super::mount_table::all_mounts;
use crate::base::error::{Error, Result, if_found};
use crate::base::sys::{self, AtFlags, OFlags, major, minor, syncfs, unlinkat};
use crate::mount;

/// A file in the hidden folder of a share on a local disk. The file has the id of the cache through
/// which nodes have last served the share.
const LAST_CACHE: &str = "last-cache";
/// The number of hexadecimal digits in the id of a cache.
const ID_DIGITS: u64 = 16;

/// The id of the cache in which a mounted file system keeps unstored writes. A reboot or a new
/// mount changes the id. A new container does not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteCache(pub u64);

impl WriteCache {
    /// The cache of the file system with this device number. No call goes to that file system.
    pub fn of(device: u64) -> WriteCache {
        WriteCache::of_device_name(&format!("{}:{}", major(device), minor(device)))
    }

    /// `device` is written as `major:minor`.
    pub(super) fn of_device_name(device: &str) -> WriteCache {
        let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
        // Linux reuses device numbers. But Linux makes these folders of `/sys` anew for each mount,
        // with a new inode number.
        let folders = match std::fs::read_link(format!("/sys/dev/block/{device}")) {
            Ok(disk) => {
                ["/sys/fs/ext4", "/sys/fs/xfs"].map(|kind| Path::new(kind).join(disk.file_name().unwrap_or_default())).to_vec()
            }
            Err(_) => vec![Path::new("/sys/class/bdi").join(device)],
        };
        let mounted = folders.iter().find_map(|folder| folder.metadata().ok()).map(|facts| facts.ino());
        WriteCache(xxhash_rust::xxh3::xxh3_64(format!("{boot} {device} {}", mounted.unwrap_or_default()).as_bytes()))
    }

    /// Syncs the mount that has this cache. Fails with [`Error::NotFound`] if the mount is gone.
    /// The call blocks while the mount hangs.
    pub fn sync(self) -> Result<()> {
        let mount =
            all_mounts()?.into_iter().find(|mount| WriteCache::of_device_name(&mount.device) == self).ok_or(Error::NotFound)?;
        match File::open(mount.point).map_err(Error::from) {
            // The node's user may have rights only below the mount point. The mount still exists,
            // and writes its data back by itself.
            Err(Error::AccessDenied) => Ok(()),
            top => Ok(syncfs(top?)?),
        }
    }

    /// The cache through which nodes have last served the share at this path. None if no node has
    /// noted one.
    pub fn last_of(share: &Path) -> Result<Option<WriteCache>> {
        let mut text = Vec::new();
        let hidden = hidden_folder::directory(open_root(share)?, HIDDEN)?;
        let Some(file) = if_found(open_in(hidden, LAST_CACHE, OFlags::RDONLY))? else { return Ok(None) };
        sys::read_up_to(&file, ID_DIGITS, &mut text)?;
        Ok(u64::from_str_radix(&String::from_utf8_lossy(&text), 16).ok().map(WriteCache))
    }

    /// Notes on the disk that nodes serve the share at this path through this cache.
    pub fn note_in(self, share: &Path) -> Result<()> {
        let hidden = hidden_folder::directory(open_root(share)?, HIDDEN)?;
        let file = open_in(&hidden, LAST_CACHE, OFlags::WRONLY | OFlags::CREATE)?;
        sys::write_all(&file, format!("{:016x}", self.0).as_bytes())?;
        sys::sync_all(&file)?;
        sync_folder(hidden)
    }
}

/// Writes, syncs and removes a new file in the share at this path. A sync has to reach the storage,
/// so no cache can hide an outage.
///
/// Each node has a folder of its own, so that it does not wait for another node's mount. Each try
/// has a new file, so that Ceph spreads the tries over its OSDs.
pub fn try_storage(share: &Path, node: &str) -> Result<()> {
    let folder = hidden_folder::directory(hidden_folder::directory(open_root(share)?, HIDDEN)?, &format!("tries-of-{node}"))?;
    let name = format!("{:016x}", rand::random::<u64>());
    let file = open_in(&folder, &name, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?;
    let stored = sys::write_all(&file, b"try").and_then(|()| sys::sync_data(&file)).map_err(Error::from).and(mount::close(file));
    stored.and(unlinkat(&folder, &name, AtFlags::empty()).map_err(Error::from))
}

fn open_in(folder: impl AsFd, name: &str, flags: OFlags) -> Result<File> {
    open_private(folder, name, flags | OFlags::NONBLOCK)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_remembers_its_cache_and_a_try_leaves_no_file() {
        let share = tempfile::tempdir().expect("a folder");
        let cache = WriteCache::of(share.path().metadata().expect("it is there").dev());
        assert_eq!(WriteCache::last_of(share.path()), Ok(None));
        for noted in [WriteCache(7), cache] {
            noted.note_in(share.path()).expect("noted");
            assert_eq!(WriteCache::last_of(share.path()), Ok(Some(noted)));
        }
        assert_eq!(WriteCache(7).sync(), Err(Error::NotFound));
        try_storage(share.path(), "n1").expect("the storage works");
        assert_eq!(share.path().join(HIDDEN).join("tries-of-n1").read_dir().expect("it is there").count(), 0);
    }
}
