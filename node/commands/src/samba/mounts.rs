//! Finds the folder on the host of a share that smbd reaches through the library of Ceph or GlusterFS, without a mount.

use std::path::{Path, PathBuf};

use super::config::Parameters;
use crate::import::mounts::{Mount, point_of};

/// Each module with the parameter that names its file system.
pub(super) const MODULES: [(&str, &str); 3] =
    [("ceph", "ceph:filesystem"), ("ceph_new", "ceph_new:filesystem"), ("glusterfs", "glusterfs:volume")];

/// The mount point that the share's path starts from. None if it is a path of the host.
pub(super) fn point(mounts: &[Mount], name: &str, share: Parameters<'_>) -> Result<Option<PathBuf>, String> {
    let Some((module, parameter)) = MODULES.into_iter().find(|(module, _)| share.has_module(module)) else { return Ok(None) };
    // The module for GlusterFS takes the share's name for the volume's.
    let file_system = Some(share.text(parameter)).filter(|text| !text.is_empty() || module != "glusterfs").unwrap_or(name);
    point_of(mounts, file_system, share.text("path")).map(Some).map_err(|why| format!("with the module {module} {why}"))
}

/// True if the mount neither shows nor enforces POSIX ACLs.
pub(super) fn lacks_acls(point: &Path) -> bool {
    rustix::fs::getxattr(point, "system.posix_acl_access", &mut [0; 0]) == Err(rustix::io::Errno::OPNOTSUPP)
}
