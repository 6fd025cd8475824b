//! Lists a folder: first the names, and then the attributes of the names that fit into a reply.

use identity::Token;
use policy::has_bins_in;
use storage::{Threads, Window};
use tenure_boxed::boxed;

use super::{FileType, Inode, InodeAttributes};
use crate::base::{AccessMask, Cost, FileError, Kind, Name, Result};
use crate::operations::Caller;
use crate::operations::names::Entry;

impl Inode {
    /// The names in this folder, in no order.
    #[boxed]
    pub async fn names(&self, caller: &mut Caller<'_>) -> Result<Vec<Name>> {
        self.require(caller, AccessMask::READ_DATA).await?;
        let turn = caller.listing_turn(&self.share).await?;
        turn.run(self.run(caller, Cost::Long, |folder, _| Ok(folder.handle()?.entry_names()?))).await
    }

    /// The entries that `select` makes of this folder's names: the first in sort order, as many as
    /// fit in memory.
    pub async fn window<T: Ord + Send + 'static>(
        &self,
        caller: &mut Caller<'_>,
        select: impl Fn(&Name) -> Option<T> + Send + 'static,
    ) -> Result<Window<T>> {
        self.require(caller, AccessMask::READ_DATA).await?;
        let turn = caller.listing_turn(&self.share).await?;
        let read = move |folder: &Inode, _: &Token| match &folder.version {
            Some(place) if place.is_list() => Ok(place.snapshot_window(select)?),
            Some(_) | None => Ok(folder.handle()?.window(select)?),
        };
        turn.run(self.run(caller, Cost::Long, read)).await
    }

    /// The attributes of these entries. Each is none if it has gone or is hidden. With `by_id`
    /// the client can find them by their ids afterwards.
    #[boxed]
    pub async fn list(&self, caller: &mut Caller<'_>, names: Vec<Name>, by_id: bool) -> Result<Vec<Option<InodeAttributes>>> {
        self.require(caller, AccessMask::READ_DATA).await?;
        let turn = caller.listing_turn(&self.share).await?;
        let listed = self.run(caller, Cost::Long, move |folder, token| {
            let look = |name: &Name| {
                Threads::refuse_superseded_job()?;
                if let Some(attributes) = folder.list_unopened(name, by_id)? {
                    return Ok(attributes);
                }
                let entry = Inode::of(&folder.share, folder.handle()?.entry_for_request(name)?)?;
                if entry.is_unlisted_for(token)? {
                    return Err(FileError::NotFound);
                }
                match &entry.entry {
                    Entry::File(handle) if by_id => handle.note_place()?,
                    Entry::Special(link) if by_id => folder.share.volume.record_special(link)?,
                    Entry::File(_) | Entry::Special(_) => {}
                }
                entry.attributes_now()
            };
            let shown = |name: &Name| match look(name) {
                Err(FileError::NotFound | FileError::AccessDenied) => Ok(None),
                found => Ok(Some(found?)),
            };
            let listed = folder.share.volume.side_by_side(&names, shown);
            folder.share.volume.save_places()?;
            listed.into_iter().collect()
        });
        turn.run(listed).await
    }

    /// Reads the attributes of a regular file in this folder without opening the file. None if they
    /// depend on the user, or if only an open can read them. The call blocks.
    fn list_unopened(&self, name: &Name, by_id: bool) -> storage::Result<Option<InodeAttributes>> {
        let share = &self.share;
        let depends_on_user =
            share.is_above_homes() || share.config().hide_unreadable || has_bins_in(&self.path_in_share().join(name));
        if depends_on_user || self.version.is_some() || !share.reaches(&self.path().join(name)) {
            return Ok(None);
        }
        let folder = self.handle()?;
        // A local disk stores a Windows ACL apart from the id. The node reads that ACL only from an
        // open file.
        if !share.volume.is_unix() && !share.volume.mount().is_remote() {
            return Ok(None);
        }
        let Some(file) = folder.unopened_file(name) else { return Ok(None) };
        let (stat, on_host) = file.stat_as_on_host();
        let (uid, gid, mode) = match &file.descriptor {
            _ if share.volume.is_unix() => on_host,
            Some(descriptor) => share.owners_and_mode_in(descriptor, &folder.with_above()?, Kind::File),
            None => return Ok(None),
        };
        if by_id {
            folder.note_place_of(name, &file)?;
        }
        Ok(Some(InodeAttributes { id: file.id, file_type: FileType::File, uid, gid, mode, stat }))
    }

    /// True if listings hide this entry from a user. The call blocks.
    pub(super) fn is_unlisted_for(&self, token: &Token) -> storage::Result<bool> {
        Ok(self.is_hidden_in_bin(token)?
            || self.share.config().hide_unreadable && !self.allowed(token)?.contains(AccessMask::READ_DATA))
    }
}
