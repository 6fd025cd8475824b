//! Fetches the streams and the long ACL of a file that the host has moved or copied from another
//! share. They are in the hidden folder of that share, which the file's stored generation names.

use std::os::fd::{BorrowedFd, OwnedFd};

use lease::FileId;
use rustix::io::Errno;

use super::extra::Extra;
use super::{identity, xattr};
use crate::error::{Error, Result};
use crate::names::name::Name;
use crate::names::{directory, entries, hidden_folder};
use crate::sys::Statx;
use crate::volume::{Volume, open_root};

/// The id that another share has stored with a file.
pub(super) struct Origin {
    pub(super) id: FileId,
    pub(super) generation: u64,
}

impl Volume {
    /// True if the share has stored ids under this generation.
    pub fn has_had(&self, generation: u64) -> bool {
        self.generations().is_some_and(|all| all.current() == generation || all.earlier().contains(&generation))
    }

    /// Gives a file, under its `new` id, copies of what its former share keeps for it.
    pub(super) fn fetch_from_other_share(&self, file: BorrowedFd<'_>, facts: &Statx, origin: &Origin, new: FileId) -> Result<()> {
        let Some(cluster) = self.cluster() else { return Ok(()) };
        for share in cluster.shares_of_generation(origin.generation)? {
            let (hidden, streams) = match open_root(&share).and_then(hidden_folder::existing) {
                // The node does not serve that share, because it lacks the folder or the rights.
                Ok(None) | Err(Error::NotFound | Error::NotDirectory | Error::AccessDenied) => continue,
                Ok(Some(folders)) => folders,
                Err(error) => return Err(error),
            };
            self.copy_descriptor(&hidden, &xattr::get(file, Extra::SecurityDescriptor.xattr())?.unwrap_or_default())?;
            let name = Name::file(&origin.id.to_string())?;
            entries::look_up_again(&streams, &name);
            let folder = match directory::open_directory(&streams, name.on_host()) {
                Err(Errno::NOENT) => continue,
                folder => folder?,
            };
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
    for name in directory::stream_names(folder)? {
        if identity::facts_at(folder, &name?)?.stx_uid != file.stx_uid {
            return Ok(false);
        }
    }
    Ok(true)
}
