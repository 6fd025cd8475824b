//! Lists a folder for all versions of NFS. A cookie is the hash of a name, and entries come in the
//! order of their cookies. So any node can continue a listing.

use std::time::Instant;

use files::posix::{FileType, Inode, InodeAttributes};
use files::{Caller, Name};
use lease::{FileKey, NfsClient};
use xxhash_rust::xxh3::xxh3_64;

use crate::entries::stale;
use crate::handle::FileHandle;
use crate::life::Life;
use crate::listed_names::{Names, Page};
use crate::status::Result;

/// The entries that the server looks at in one step.
pub(crate) const BATCH: usize = 64;
/// The end of the list, and the flag that says whether the folder has ended.
pub(crate) const TAIL_BYTES: usize = 8;

/// An entry of a folder.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Listed {
    pub(crate) handle: FileHandle,
    pub(crate) file: InodeAttributes,
}

/// A name with its cookie, if that lies behind `after`. Cookies are positive as offsets of Linux,
/// and 0, 1 and 2 are reserved.
pub(crate) fn entry_behind(after: u64, name: &Name) -> Option<(u64, Name)> {
    let cookie = (xxh3_64(name.host_bytes()) >> 1).max(3);
    (cookie > after).then(|| (cookie, name.clone()))
}

/// The handles and attributes of some entries. Each is none if it has gone or is hidden. With
/// `with_handles` any node can find the entries by their handles afterwards.
pub(crate) async fn look_at(
    caller: &mut Caller<'_>,
    folder: &Inode,
    names: &[(u64, Name)],
    with_handles: bool,
) -> Result<Vec<Option<Listed>>> {
    let share = folder.share.config().share.get();
    let names = names.iter().map(|(_, name)| name.clone()).collect();
    if folder.version_id().is_some() {
        let versions = folder.list_versions(caller, names).await.map_err(stale)?;
        let listed = |(id, file)| Listed { handle: FileHandle::Version { share, id }, file };
        return Ok(versions.into_iter().map(|version| version.map(listed)).collect());
    }
    let listed = |file: InodeAttributes| Listed { handle: FileHandle::File { share, id: file.id }, file };
    Ok(folder.list(caller, names, with_handles).await?.into_iter().map(|file| file.map(listed)).collect())
}

impl Life {
    /// The next names of a folder. `client_came` is when the client has come to this node.
    pub(crate) async fn names_in(
        &self,
        caller: &mut Caller<'_>,
        folder: &Inode,
        page: Page,
        client_came: Instant,
    ) -> Result<Names> {
        if page.after != 0
            && let Some(names) = self.listings.get(page, client_came)
        {
            return Ok(names);
        }
        let read_at = Instant::now();
        let window = folder.window(caller, move |name| entry_behind(page.after, name)).await.map_err(stale)?;
        Ok(self.listings.put(page, window, read_at))
    }

    /// Has other clients write what they cache of a folder's entries under a delegation. True if
    /// the attributes have to be read again.
    pub(crate) async fn recall_listed(&self, asker: NfsClient, folder: &Inode, entries: &[Option<Listed>]) -> Result<bool> {
        let files = entries.iter().flatten().filter(|entry| entry.file.file_type == FileType::File);
        let keys = files.map(|entry| FileKey { file: entry.file.id, ..folder.key() }).collect();
        Ok(folder.version_id().is_none() && self.service.recall_writers(asker, keys).await?)
    }
}
