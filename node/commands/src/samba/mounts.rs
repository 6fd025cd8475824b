//! Finds the folder on the host of a share that smbd reaches through the library of Ceph or GlusterFS, without a mount.

use std::path::{Path, PathBuf};

use storage::MountTable;

use super::config::Parameters;

/// Each module with the parameter that names its file system.
pub(super) const MODULES: [(&str, &str); 3] =
    [("ceph", "ceph:filesystem"), ("ceph_new", "ceph_new:filesystem"), ("glusterfs", "glusterfs:volume")];

/// A value of `--mount`.
#[derive(Debug, Clone)]
pub struct Mount {
    /// None for any file system.
    name: Option<String>,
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

/// The mount point that the share's path starts from. None if it is a path of the host.
pub(super) fn point(mounts: &[Mount], name: &str, share: Parameters<'_>) -> Result<Option<PathBuf>, String> {
    let Some((module, parameter)) = MODULES.into_iter().find(|(module, _)| share.has_module(module)) else { return Ok(None) };
    // The module for GlusterFS takes the share's name for the volume's.
    let file_system = Some(share.text(parameter)).filter(|text| !text.is_empty() || module != "glusterfs").unwrap_or(name);
    let named = mounts.iter().find(|mount| mount.name.as_deref() == Some(file_system));
    if let Some(mount) = named.or_else(|| mounts.iter().find(|mount| mount.name.is_none())) {
        return Ok(Some(mount.point.clone()));
    }
    // The path of a subvolume has a UUID, so it is on no other file system. Any other path could be.
    let path = Path::new(share.text("path").trim_start_matches('/'));
    let has_uuid = path.starts_with("volumes") && path.iter().nth(3).is_some_and(|name| name.len() == 36);
    let points = MountTable::ceph_points().map_err(|error| format!("the list of mounts cannot be read: {error}"))?;
    points.into_iter().find(|point| has_uuid && point.join(path).is_dir()).map(Some).ok_or_else(|| {
        format!(
            "with the module {module} its path is not a path of the host: mount the file system, and add an option such as --mount /mnt/files"
        )
    })
}

/// True if the mount neither shows nor enforces POSIX ACLs.
pub(super) fn lacks_acls(point: &Path) -> bool {
    rustix::fs::getxattr(point, "system.posix_acl_access", &mut [0; 0]) == Err(rustix::io::Errno::OPNOTSUPP)
}
