//! Takes over a file that the host has moved, linked or copied from another share. The file's
//! stored generation names that share, whose hidden folder has its streams and its long ACL.
//!
//! Each share has its own locks and leases. So a file stays with the other share for as long as
//! clients use it there, and is *read-only here* until then.

use std::os::fd::{BorrowedFd, OwnedFd};
use std::path::PathBuf;

use lease::FileId;

use super::records::Extra;
use crate::base::error::{Error, Result};
use crate::base::identity;
use crate::base::name::Name;
use crate::base::sys::Statx;
use crate::mount::folder::{open_if_there, open_root, path_of};
use crate::mount::{entries, hidden_folder, xattr};
use crate::volume::Volume;
use crate::volume::cluster::ClusterLock;
use crate::volume::streams::stream_names;

/// Stands for the birth time in the id of a file that another share uses. No real file has it.
pub(crate) const STAMP_OF_READ_ONLY: i64 = i64::MIN;

/// The id that another share has stored with a file.
pub(super) struct Origin {
    pub(crate) id: FileId,
    pub(crate) generation: u64,
}

impl Origin {
    /// The file's id while it is read-only here.
    pub(super) fn read_only_id(&self) -> FileId {
        identity::id_of(identity::index_number(self.id), STAMP_OF_READ_ONLY)
    }
}

impl Volume {
    /// True if the share has stored ids under this generation.
    pub fn has_had(&self, generation: u64) -> bool {
        self.generations().is_some_and(|all| all.current() == generation || all.earlier().contains(&generation))
    }

    pub(super) fn is_in_use_at(&self, origin: &Origin) -> Result<bool> {
        self.cluster().map_or(Ok(false), |cluster| cluster.is_in_use(self.id(), origin.generation, origin.id))
    }

    /// Keeps the other share's clients from opening a file while this share takes it over.
    pub(super) fn keep_from_use_at(&self, origin: &Origin) -> Result<Vec<Box<dyn ClusterLock>>> {
        self.cluster().map_or(Ok(Vec::new()), |cluster| cluster.keep_from_use(self.id(), origin.generation, origin.id))
    }

    /// The folders that may be the top of a file's former share. The host may have moved that whole
    /// folder into this share.
    pub(super) fn folders_of_origin(&self, file: BorrowedFd<'_>, origin: &Origin) -> Result<Vec<PathBuf>> {
        let Some(cluster) = self.cluster() else { return Ok(Vec::new()) };
        let mut folders = cluster.shares_of_generation(origin.generation)?;
        let path = path_of(file).read_link()?;
        let top = path_of(self.root_fd()).read_link()?;
        for folder in path.ancestors().skip(1).take_while(|folder| *folder != top && folder.starts_with(&top)) {
            if hidden_folder::is_kept_in(open_root(folder)?) {
                folders.push(folder.to_owned());
            }
        }
        Ok(folders)
    }

    /// Gives a file, under its `new` id, copies of what its former share keeps for it.
    pub(super) fn fetch_from_other_share(&self, file: BorrowedFd<'_>, facts: &Statx, origin: &Origin, new: FileId) -> Result<()> {
        for share in self.folders_of_origin(file, origin)? {
            let (hidden, streams) = match open_root(&share).and_then(hidden_folder::existing) {
                // The node does not serve that share, because it lacks the folder or the rights.
                Ok(None) | Err(Error::NotFound | Error::NotDirectory | Error::AccessDenied) => continue,
                Ok(Some(folders)) => folders,
                Err(error) => return Err(error),
            };
            self.copy_descriptor(&hidden, &xattr::get(file, Extra::SecurityDescriptor.xattr())?.unwrap_or_default())?;
            let name = Name::file(&origin.id.to_string())?;
            entries::look_up_again(&streams, &name);
            let Some(folder) = open_if_there(&streams, name.on_host())? else { continue };
            if may_have_streams_in(&folder, facts, origin.id)? {
                return self.copy_streams(&folder, new);
            }
            tracing::warn!(
                from = %share.display(),
                inode = facts.stx_ino,
                "a copy from another share lacks its streams, which have another owner; run tenure file restore-streams"
            );
        }
        Ok(())
    }
}

/// True if a file is the one with this id, or if the streams in this folder belong to its owner. A
/// user of the host can write any id on a file, and must not get at other users' streams that way.
fn may_have_streams_in(folder: &OwnedFd, file: &Statx, id: FileId) -> Result<bool> {
    if id.to_bytes()[..8] == file.stx_ino.to_le_bytes() {
        return Ok(true);
    }
    for name in stream_names(folder)? {
        if identity::facts_at(folder, &name?)?.stx_uid != file.stx_uid {
            return Ok(false);
        }
    }
    Ok(true)
}
