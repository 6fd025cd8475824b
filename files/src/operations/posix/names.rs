//! Removes, links and renames entries, as POSIX does. An NFS client names a folder and a name, so a change never follows its file to another name.

use std::sync::Arc;

use identity::Token;
use storage::{Link, Named, Relocation};
use tenure_boxed::boxed;

use super::{FileType, Inode};
use crate::base::{AccessMask, Cost, Error, FileError, Kind, Name, Result};
use crate::operations::Caller;
use crate::operations::names::{By, Entry, Retry};
use crate::operations::open::clear_vetoed;

impl Inode {
    /// Fails if this user may change nothing on the share.
    pub fn check_writable(&self, token: &Token) -> Result<()> {
        if self.version.is_some() || self.share.is_read_only_for(token) { Err(FileError::WriteProtected.into()) } else { Ok(()) }
    }

    /// The entry of this folder with exactly this name, if it has one.
    #[boxed]
    pub async fn look_for(&self, caller: &mut Caller<'_>, name: &Name) -> Result<Option<Inode>> {
        let name = name.clone();
        match self.find_finished(caller, move |folder, token| Ok(folder.child(token, &name)?)).await {
            Err(Error::File(FileError::NotFound)) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Runs a lookup in this folder. It waits and runs again if it finds an unfinished file.
    pub(super) async fn find_finished(
        &self,
        caller: &mut Caller<'_>,
        look_up: impl FnOnce(&Inode, &Token) -> Result<Inode> + Clone + Send + 'static,
    ) -> Result<Inode> {
        let mut awaited = None;
        loop {
            let mark = caller.service.names_mark();
            let found = self.run(caller, Cost::Short, look_up.clone()).await?.keep_lookup_if_allowed(caller, mark);
            match &found.entry {
                Entry::File(handle) if handle.looked_unfinished() && awaited != Some(handle.id()) => {
                    awaited = Some(handle.id());
                    Box::pin(self.share.await_finished(caller, Arc::clone(handle))).await?;
                }
                Entry::File(_) | Entry::Special(_) => return Ok(found),
            }
        }
    }

    /// Fails unless a user may take this entry's name. It blocks.
    pub(super) fn check_removable(&self, token: &Token) -> Result<()> {
        if let Ok(handle) = self.handle_for_checks() {
            self.share.check_unlink(token, handle)?;
        }
        let is_allowed = self.allowed(token)?.contains(AccessMask::DELETE);
        if is_allowed { Ok(()) } else { Err(FileError::AccessDenied.into()) }
    }

    /// Fails unless a user may take this entry's name, and a folder has only files that go with it. No lease should break for a request that fails anyway. It blocks.
    fn check_giving_way(&self, token: &Token) -> Result<()> {
        self.check_removable(token)?;
        let is_full = self.file_type() == FileType::Folder && self.handle()?.has_entries()?;
        if is_full && !clear_vetoed(&self.share, token, self.handle()?, false)? { Err(FileError::NotEmpty.into()) } else { Ok(()) }
    }

    /// The same entry at the path that it has now.
    pub(super) async fn again(&self, caller: &mut Caller<'_>) -> Result<Inode> {
        self.share.inode(caller, self.id()).await
    }

    /// Deletes a name in this folder, whichever entry has it. Of several clients that take one name,
    /// one succeeds. With a `kind` it fails for an entry of the other kind. Special files count as
    /// files.
    #[boxed]
    pub async fn remove_name(&self, caller: &mut Caller<'_>, name: &Name, kind: Option<Kind>) -> Result<()> {
        // A user's home is writable, but the name of that home is not the user's.
        if self.share.is_above_homes() {
            return Err(FileError::AccessDenied.into());
        }
        let (mut folder, mut retry) = (self.clone(), Retry::new());
        loop {
            let entry = folder.look_for(caller, name).await?.ok_or(FileError::NotFound)?;
            match (kind, entry.file_type() == FileType::Folder) {
                (Some(Kind::File), true) => return Err(FileError::IsDirectory.into()),
                (Some(Kind::Directory), false) => return Err(FileError::NotDirectory.into()),
                _ => {}
            }
            let removed = entry.remove(caller).await;
            if let Some(result) = retry.finish((entry.id(), entry.path()), removed).await {
                return result;
            }
            folder = folder.again(caller).await?;
        }
    }

    /// Deletes the name by which this entry was found. Clients that have the file open keep it. Fails with [`FileError::NotFound`] if the entry has
    /// lost that name.
    #[boxed]
    pub async fn remove(&self, caller: &mut Caller<'_>) -> Result<()> {
        caller.audit(&self.share, "delete", || self.path_in_share(), None);
        self.check_writable(&caller.token)?;
        // A check of rights may follow the file to another name.
        let link = self.entry.named().link();
        self.run(caller, Cost::short_if(self.file_type() != FileType::Folder), Inode::check_giving_way).await?;
        if let Entry::File(handle) = &self.entry {
            self.share.prepare_deletion(caller, handle).await?;
        }
        let removed = self.share.remove_entry(caller, By::Nfs, self.entry.clone(), link.clone()).await;
        // Vetoed files go only now, because no client is in the way of the folder's deletion.
        let clear = |folder: &Inode, token: &Token| Ok(clear_vetoed(&folder.share, token, folder.handle()?, true)?);
        if removed == Err(FileError::NotEmpty.into()) && self.run(caller, Cost::Long, clear).await? {
            return Box::pin(self.share.remove_entry(caller, By::Nfs, self.entry.clone(), link)).await;
        }
        removed
    }

    /// Gives this file one more name, in a folder.
    #[boxed]
    pub async fn link(&self, caller: &mut Caller<'_>, folder: &Inode, name: Name) -> Result<()> {
        caller.audit(&self.share, "link", || self.path_in_share(), Some(&folder.path_in_share().join(&name)));
        self.check_writable(&caller.token)?;
        let (mut file, mut folder, mut retry) = (self.clone(), folder.clone(), Retry::new());
        loop {
            if folder.look_for(caller, &name).await?.is_some() {
                return Err(FileError::Exists.into());
            }
            if self.file_type() == FileType::Folder {
                return Err(FileError::IsDirectory.into());
            }
            let (planned, into, new) = (file.relocation(&folder, &name, None), folder.clone(), name.clone());
            let linked = async {
                file.run(caller, Cost::Short, move |file, token| file.check_entering(token, (&into, &new), true)).await?;
                self.share.link_entry(caller, By::Nfs, file.entry.clone(), planned.clone()).await
            };
            let linked = linked.await;
            if let Some(result) = retry.finish(planned, linked).await {
                break result?;
            }
            (file, folder) = (file.again(caller).await?, folder.again(caller).await?);
        }
        // Programs mostly delete the older name next, so the record gets the new one. If that is gone already, the record stays.
        match folder.lookup(caller, name).await {
            Err(Error::File(FileError::NotFound)) => Ok(()),
            found => found.map(drop),
        }
    }

    /// Moves the entry that has a name in this folder, whichever it is, to a name in a folder, in
    /// place of the entry that has that. False if that is this very file, so that nothing changes.
    #[boxed]
    pub async fn rename_name(&self, caller: &mut Caller<'_>, old: &Name, (folder, new): (&Inode, &Name)) -> Result<bool> {
        let (mut from, mut to, mut retry) = (self.clone(), folder.clone(), Retry::new());
        loop {
            let moved = from.look_for(caller, old).await?.ok_or(FileError::NotFound)?;
            let replaced = to.look_for(caller, new).await?;
            let planned = moved.relocation(&to, new, replaced.as_ref());
            let renamed = moved.rename_over(caller, (&to, new.clone()), replaced).await;
            if let Some(result) = retry.finish((moved.id(), planned), renamed).await {
                return result;
            }
            (from, to) = (from.again(caller).await?, to.again(caller).await?);
        }
    }

    /// Like [`rename_name`](Inode::rename_name), for this very entry.
    #[boxed]
    pub async fn rename(&self, caller: &mut Caller<'_>, folder: &Inode, name: Name) -> Result<bool> {
        let replaced = folder.look_for(caller, &name).await?;
        self.rename_over(caller, (folder, name), replaced).await
    }

    async fn rename_over(&self, caller: &mut Caller<'_>, (folder, name): (&Inode, Name), replaced: Option<Inode>) -> Result<bool> {
        self.check_writable(&caller.token)?;
        if replaced.as_ref().is_some_and(|replaced| replaced.id() == self.id()) {
            return Ok(false);
        }
        caller.audit(&self.share, "rename", || self.path_in_share(), Some(&folder.path_in_share().join(&name)));
        let planned = self.plan_rename(caller, folder, name, replaced).await?;
        self.share.rename_entry(caller, By::Nfs, self.entry.clone(), planned).await.map(|()| true)
    }

    /// Checks that the caller may move this entry to a name in a folder, in place of `replaced`.
    pub(super) async fn plan_rename(
        &self,
        caller: &mut Caller<'_>,
        folder: &Inode,
        name: Name,
        replaced: Option<Inode>,
    ) -> Result<Relocation> {
        let is_folder = self.file_type() == FileType::Folder;
        if is_folder && folder.path().names().starts_with(self.path().names()) {
            return Err(FileError::InvalidParameter.into());
        }
        let (planned, into) = (self.relocation(folder, &name, replaced.as_ref()), folder.clone());
        let check = move |moved: &Inode, token: &Token| {
            moved.check_removable(token)?;
            if let Some(replaced) = replaced {
                if is_folder != (replaced.file_type() == FileType::Folder) {
                    return Err(FileError::Exists.into());
                }
                replaced.check_giving_way(token)?;
                let both_are_files = [moved, &replaced].iter().all(|inode| inode.file_type() == FileType::File);
                if both_are_files && replaced.handle_for_checks()?.has_readonly_attribute()? {
                    return Err(FileError::AccessDenied.into());
                }
            }
            moved.check_entering(token, (&into, &name), false)
        };
        self.run(caller, Cost::short_if(!is_folder), check).await.map(|()| planned)
    }

    pub(super) fn relocation(&self, folder: &Inode, name: &Name, replaced: Option<&Inode>) -> Relocation {
        let to = Link { folder: folder.id(), path: folder.path().join(name) };
        Relocation { from: self.entry.named().link(), to, replaces: replaced.map(Inode::id), posix: true }
    }

    /// Fails unless a user may give this entry a name in a folder. It blocks.
    pub(super) fn check_entering(&self, token: &Token, (folder, name): (&Inode, &Name), is_link: bool) -> Result<()> {
        let path = folder.path().join(name);
        folder.check_adding(token, name, self.entry.named().kind())?;
        let checked: storage::Result<()> = match self.named_for_checks() {
            Named::File(handle) if is_link => {
                self.share.check_link(token, (handle, AccessMask::empty()), folder.id()).and_then(|()| handle.check_move(&path))
            }
            Named::File(handle) if handle.parent() != folder.id() => {
                self.share.check_move(token, handle).and_then(|()| handle.check_move(&path))
            }
            Named::File(handle) => handle.check_move(&path),
            // With fs.protected_hardlinks, only its owner may link to a special file.
            Named::Special(special) if is_link && self.share.acts_as_owner_of_special(token, special)? == Some(false) => {
                Err(FileError::AccessDenied)
            }
            Named::Special(_) => self.share.volume.check_length(&path),
        };
        Ok(checked?)
    }
}
