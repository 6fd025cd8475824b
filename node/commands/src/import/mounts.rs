//! Finds the mount of a file system that the old server reaches through a library, without a mount.

use std::path::{Path, PathBuf};

use storage::MountTable;

/// A value of `--mount`.
#[derive(Debug, Clone)]
pub struct Mount {
    /// None for any file system.
    pub(crate) name: Option<String>,
    point: PathBuf,
}

impl std::str::FromStr for Mount {
    type Err = String;

    fn from_str(text: &str) -> Result<Mount, String> {
        let (name, point) = text.split_once('=').filter(|_| !text.starts_with('/')).unzip();
        let point = PathBuf::from(point.unwrap_or(text));
        if !point.is_absolute() || !point.is_dir() {
            return Err("it needs the absolute path of a folder, as in /mnt/cephfs or archive=/mnt/archive".to_owned());
        }
        Ok(Mount { name: name.map(str::to_owned), point })
    }
}

/// The mount point of the file system with this name, in which the old server has this path.
pub(crate) fn point_of(mounts: &[Mount], file_system: &str, path: &str) -> Result<PathBuf, String> {
    let named = mounts.iter().find(|mount| mount.name.as_deref() == Some(file_system));
    if let Some(mount) = named.or_else(|| mounts.iter().find(|mount| mount.name.is_none())) {
        return Ok(mount.point.clone());
    }
    // A subvolume's path has a UUID, so it is on no other file system. Any other path could be.
    let path = Path::new(path.trim_start_matches('/'));
    if path.starts_with("volumes") && path.iter().nth(3).is_some_and(|name| name.len() == 36) {
        let points = MountTable::ceph_points().map_err(|error| format!("the list of mounts cannot be read: {error}"))?;
        if let Some(point) = points.into_iter().find(|point| point.join(path).is_dir()) {
            return Ok(point);
        }
    }
    Err("its path is not a path of the host: mount the file system, and add an option such as --mount /mnt/files".to_owned())
}
