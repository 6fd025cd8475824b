//! Finds the folder of an export on this machine, by its `Path` and its `FSAL` block.

use std::collections::BTreeSet;
use std::path::PathBuf;

use tenure_catalog::quoted;

use super::syntax::Block;
use crate::import::existing::real_folder;
use crate::import::mounts::{Mount, point_of};

/// What the `FSAL` block of an export serves.
pub(super) enum Storage<'a> {
    /// The export only leads to others.
    Pseudo,
    /// `Path` is a path of the host.
    Host,
    /// Ganesha uses a library. The name is empty for Ceph's default file system.
    Library { file_system: &'a str, path: &'a str },
}

impl Storage<'_> {
    pub(super) fn of(export: &Block) -> Result<Storage<'_>, String> {
        let [fsal] = export.blocks_named("fsal").collect::<Vec<_>>()[..] else {
            return Err("Ganesha serves no export without exactly one block such as FSAL { Name = VFS; }".to_owned());
        };
        let name = fsal.text("Name")?.unwrap_or_default();
        match name.to_lowercase().as_str() {
            "pseudo" => Ok(Storage::Pseudo),
            "vfs" | "xfs" | "gpfs" | "lustre" => Ok(Storage::Host),
            "ceph" => {
                let file_system = fsal.text("Filesystem")?.unwrap_or_default();
                Ok(Storage::Library { file_system, path: export.text("Path")?.unwrap_or_default() })
            }
            "gluster" => {
                let file_system = fsal.text("Volume")?.ok_or("Ganesha serves no export of GlusterFS without Volume")?;
                Ok(Storage::Library { file_system, path: fsal.text("Volpath")?.unwrap_or("/") })
            }
            _ => Err(format!("the import knows no FSAL {}: it reads CEPH, GLUSTER, VFS, XFS, GPFS and LUSTRE", quoted(name))),
        }
    }
}

/// Refuses a `--mount` without a name that would stand for several file systems, because the
/// clients of one would get the files of another.
pub(super) fn check_mounts<'a>(mounts: &[Mount], exports: impl Iterator<Item = &'a Block>) -> Result<(), String> {
    let mut unmatched = BTreeSet::new();
    for export in exports {
        if let Ok(Storage::Library { file_system, .. }) = Storage::of(export)
            && !mounts.iter().any(|mount| mount.name.as_deref() == Some(file_system))
        {
            unmatched.insert(file_system);
        }
    }
    if unmatched.len() > 1 && mounts.iter().any(|mount| mount.name.is_none()) {
        let name = unmatched.last().copied().unwrap_or_default();
        return Err(format!("the exports use several file systems: name the mount of each, as in --mount {name}=/mnt/{name}"));
    }
    Ok(())
}

/// The folder at a path of a file system that Ganesha reaches through a library.
pub(super) fn below_mount(mounts: &[Mount], file_system: &str, path: &str) -> Result<PathBuf, String> {
    let point = real_folder(&point_of(mounts, file_system, path)?);
    let folder = real_folder(&point.join(path.trim_start_matches('/')));
    if folder.starts_with(&point) { Ok(folder) } else { Err(format!("its path leads out of {}", point.display())) }
}
