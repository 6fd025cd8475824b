//! Chooses the place of a new share's folder, and makes that folder.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, DirEntry, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{Access, Mode, OFlags};
use rustix::io::Errno;
use storage::MountTable;
use tenure_catalog::{Kind, Record, folder_of};

use crate::catalog::CatalogNode;
use crate::catalog::files::on_own_thread;

const HIDDEN_FOLDER: &str = ".tenure";
const MODE: u32 = 0o755;
/// The group may write, and new files inherit the group.
const MODE_FOR_GROUP: u32 = 0o2770;

/// The state of a new share's folder before the node makes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Found {
    Nothing,
    Empty,
    NotEmpty,
}

/// The folders in which the node could make a share's folder.
#[derive(Debug)]
pub(crate) struct Parents {
    /// The one to take if the operator names none. None if no share gives a hint, and several mounts
    /// or roots remain.
    pub(crate) default: Option<PathBuf>,
    pub(crate) all: BTreeSet<PathBuf>,
}

impl CatalogNode {
    /// The default is the one with the most shares. Without any, it is the only mount below the
    /// `share_roots`, or else the only root. This touches no storage, which might hang.
    pub(crate) fn parents_for_shares(&self) -> Parents {
        let roots = &self.config.share_roots;
        let is_allowed = |path: &&Path| roots.iter().any(|root| path.starts_with(root));
        let table = MountTable::read().unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read the list of mounts");
            MountTable::default()
        });
        let mounts: BTreeSet<PathBuf> = table.points().filter(is_allowed).map(Path::to_owned).collect();
        let mut share_counts = BTreeMap::<PathBuf, usize>::new();
        for share in Record::all(&self.applied(), Kind::Share).filter(|share| share.text("inside").is_none()) {
            // The parent of a mount point is on another file system.
            let folder = folder_of(&share).filter(|folder| !mounts.contains(folder));
            if let Some(parent) = folder.as_deref().and_then(Path::parent).filter(is_allowed) {
                *share_counts.entry(parent.to_owned()).or_default() += 1;
            }
        }
        let most_used = share_counts.iter().min_by_key(|(_, count)| Reverse(**count)).map(|(parent, _)| parent.clone());
        let others = if mounts.is_empty() { roots.iter().cloned().collect() } else { mounts };
        let only_other = if others.len() == 1 { others.first().cloned() } else { None };
        Parents { default: most_used.or(only_other), all: share_counts.into_keys().chain(others).collect() }
    }

    /// Fails if no share may have a folder at this path. The error is for operators.
    pub(super) async fn look_for_folder(self: &Arc<Self>, path: &Path) -> Result<Found, String> {
        let node = Arc::clone(self);
        let path = path.to_owned();
        on_own_thread(move || match fs::symlink_metadata(&path) {
            Ok(found) => {
                node.allowed_folder(&path)?;
                // A removed share leaves the node's own folder behind.
                let is_of_node = |entry: io::Result<DirEntry>| entry.is_ok_and(|entry| entry.file_name() == HIDDEN_FOLDER);
                let is_empty = found.is_dir() && fs::read_dir(&path).is_ok_and(|mut entries| entries.all(is_of_node));
                Ok(if is_empty { Found::Empty } else { Found::NotEmpty })
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let (parent, name) =
                    path.parent().zip(path.file_name()).ok_or_else(|| format!("{} names no folder", path.display()))?;
                let real_parent = parent.canonicalize().map_err(|error| {
                    format!("the node makes only the last folder of a path, and cannot use {}: {error}", parent.display())
                })?;
                node.allowed_place(&path, real_parent.join(name))?;
                let writable = rustix::fs::access(&real_parent, Access::WRITE_OK | Access::EXEC_OK);
                writable.map(|()| Found::Nothing).map_err(|error| unwritable(parent, error))
            }
            Err(error) => Err(format!("its folder {} cannot be used: {error}", path.display())),
        })
        .await
    }
}

/// Tells an operator why the node cannot make a folder in `parent`.
fn unwritable(parent: &Path, error: Errno) -> String {
    let advice = match error {
        Errno::ACCESS => ". Choose a folder that belongs to that user, or give it one with chown",
        Errno::ROFS => ". Check the options of its mount, and the service's ReadWritePaths",
        _ => "",
    };
    format!("the node's user cannot write to {}: {error}{advice}", parent.display())
}

#[derive(Debug, Clone)]
pub(super) struct NewFolder {
    pub(super) path: PathBuf,
    /// The group to which the folder is to belong.
    pub(super) gid: Option<u32>,
}

impl NewFolder {
    /// The error is for operators.
    pub(super) async fn make(&self) -> Result<(), String> {
        let folder = self.clone();
        let failed = |error| format!("the node cannot make {}: {error}", self.path.display());
        on_own_thread(move || Ok(folder.make_now())).await?.map_err(failed)
    }

    fn make_now(&self) -> io::Result<()> {
        DirBuilder::new().mode(MODE).create(&self.path)?;
        let Err(error) = self.complete() else { return Ok(()) };
        // A retry would keep the folder with its wrong group and mode.
        match fs::remove_dir(&self.path) {
            Ok(()) => Err(error),
            Err(stays) => {
                Err(io::Error::other(format!("{error}. Remove the unfinished folder, which the node could not: {stays}")))
            }
        }
    }

    /// Gives the new folder its group and its mode.
    fn complete(&self) -> io::Result<()> {
        // Somebody who can write to the parent must not redirect the change of group with a link.
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let folder = File::from(rustix::fs::open(&self.path, flags, Mode::empty())?);
        if self.gid.is_some() {
            fchown(&folder, None, self.gid)?;
        }
        folder.set_permissions(Permissions::from_mode(if self.gid.is_some() { MODE_FOR_GROUP } else { MODE }))?;
        // The catalog survives a power cut, so the folder has to as well.
        folder.sync_all()?;
        self.path.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
    }

    /// Removes the folder of a refused share, if it is still empty.
    pub(super) async fn remove(self) {
        let path = self.path.clone();
        if let Err(why) = on_own_thread(move || fs::remove_dir(path).map_err(|error| error.to_string())).await {
            tracing::warn!(folder = %self.path.display(), why, "the folder of a refused share stays");
        }
    }
}
