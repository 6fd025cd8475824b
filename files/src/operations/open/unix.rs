//! Reads modes, owners and exact names for an SMB client with the POSIX extensions.

use std::sync::Arc;

use identity::Token;
use storage::{Entry, Handle, Kind, Name, Object, Stat};
use tenure_boxed::boxed;

use super::{ListRequest, Open};
use crate::base::Result;
use crate::operations::Caller;
use crate::operations::create::POSIX_EXTENSIONS;
use crate::operations::posix::{FileType, Inode, InodeAttributes};
use crate::operations::special::reparse_tag;
use crate::share::Share;

impl Open {
    /// True if an SMB client has opened it with the POSIX extensions.
    pub fn has_posix_extensions(&self) -> bool {
        self.options.contains(POSIX_EXTENSIONS)
    }

    /// True if the file counts as sparse even without the attribute SPARSE, as in POSIX.
    pub(super) fn is_always_sparse(&self) -> bool {
        self.is_posix || self.has_posix_extensions()
    }

    /// The attributes with the type, the mode and the owners.
    #[boxed]
    pub async fn unix_attributes(&self, caller: &mut Caller<'_>) -> Result<InodeAttributes> {
        let mut attributes = self.inode().attributes(caller).await?;
        if let Some(seen) = &self.special {
            attributes.stat = seen.lock().stat;
            attributes.uid = self.share.shown_owner_of_special(&caller.token, attributes.uid);
        }
        Ok(InodeAttributes { id: self.key.file, ..attributes })
    }

    /// The inodes of the file system that users may still take, that are free, and all.
    #[boxed]
    pub async fn inode_counts(&self, caller: &mut Caller<'_>) -> Result<[u64; 3]> {
        self.inode().inode_counts(caller).await
    }

    /// Lists a folder like [`list`](Open::list), with the host's names and those attributes.
    pub async fn list_for_posix<P: Send + 'static>(
        &self,
        caller: &mut Caller<'_>,
        request: &ListRequest,
        page: P,
        mut push: impl FnMut(&mut P, String, &InodeAttributes) -> bool + Send + 'static,
    ) -> Result<P> {
        let (share, itself, is_top) = (Arc::clone(&self.share), self.inode(), self.path().is_root());
        let (token, mut folders) = (Arc::clone(&caller.token), Vec::new());
        self.list_with(caller, request, page, move |page, folder, (entry, name)| {
            let Some(name) = name else {
                return Ok(push(page, entry.name, &InodeAttributes { id: entry.id, ..itself.attributes_now()? }));
            };
            match describe(&share, &token, folder, &mut folders, name, &entry) {
                // The path of an entry at the top has no slash, so its backslash would separate.
                Ok(attributes) => Ok(push(page, name.for_posix(is_top).to_owned(), &attributes)),
                Err(storage::Error::NotFound) => Ok(true),
                Err(error) => Err(error.into()),
            }
        })
        .await
    }
}

/// Adds the type, the mode and the owners to an entry. `folders` keeps the descriptors above it
/// from one call to the next.
fn describe(
    share: &Arc<Share>,
    token: &Token,
    folder: &Handle,
    folders: &mut Vec<Vec<u8>>,
    name: &Name,
    entry: &Entry,
) -> storage::Result<InodeAttributes> {
    let (id, stat) = (entry.id, entry.stat);
    let file_type = if stat.kind == Kind::Directory { FileType::Folder } else { FileType::File };
    if share.volume.is_unix() && reparse_tag(&stat).is_none() {
        let [uid, gid, mode, links] = folder.owners_mode_and_links_of(name)?;
        return Ok(InodeAttributes { id, file_type, uid, gid, mode, stat: Stat { links, ..stat } });
    }
    let file = match folder.entry(name)? {
        Object::File(file) => file,
        special @ Object::Special(_) => {
            let attributes = Inode::of(share, special)?.attributes_now()?;
            return Ok(InodeAttributes { id, stat, uid: share.shown_owner_of_special(token, attributes.uid), ..attributes });
        }
    };
    if folders.is_empty() {
        *folders = folder.with_above_now()?;
    }
    let (uid, gid, mode) = share.owners_and_mode(&file, folders)?;
    Ok(InodeAttributes { id, file_type, uid, gid, mode, stat: Stat { links: file.host_links()?, ..stat } })
}
