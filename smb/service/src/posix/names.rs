//! Makes, deletes and renames entries at once, as POSIX does. The table hears of each change before and after it, as a `ForeignAccess`.

use std::sync::Arc;

use lease::{FileId, Folder, ForeignAccess, Operation};
use smb_files::{self as files, Handle, Special};
use smb_logon::Token;

use super::{Entry, FileType, Inode};
use crate::caller::Caller;
use crate::create::{PosixOpen, Wanted};
use crate::error::{Error, Result};
use crate::notify::Event;
use crate::share::Cost;
use crate::terms::{AccessMask, CreateDisposition, CreateOptions, FileError, Kind, Name};

impl Inode {
    /// Fails if this user may change nothing on the share.
    pub fn check_writable(&self, token: &Token) -> Result<()> {
        if self.share.is_read_only_for(token) { Err(FileError::WriteProtected.into()) } else { Ok(()) }
    }

    /// Makes a folder in this one.
    pub async fn make_folder(&self, caller: &mut Caller<'_>, name: Name, mode: Option<u32>) -> Result<Inode> {
        self.check_writable(&caller.token)?;
        let mut wanted = Wanted::new(self.path_in_share().join(&name), AccessMask::READ_ATTRIBUTES, CreateDisposition::Create);
        (wanted.options, wanted.posix) = (CreateOptions::DIRECTORY_FILE, Some(PosixOpen { mode, ..PosixOpen::default() }));
        self.check_no_special(caller, &name).await?;
        self.share.open(caller, wanted).await?.open.release(caller).await?;
        self.run(caller, Cost::Short, move |folder, _| Ok(Inode::of(&folder.share, folder.handle()?.entry(&name)?)?.recorded()?))
            .await
    }

    /// Fails if a special file has this name. An open would be refused for it, or would follow it.
    async fn check_no_special(&self, caller: &mut Caller<'_>, name: &Name) -> Result<()> {
        match self.look_for(caller, name).await? {
            Some(Inode { entry: Entry::Special(_), .. }) => Err(FileError::Exists.into()),
            Some(_) | None => Ok(()),
        }
    }

    /// The entry of this folder with exactly this name, if it has one.
    pub async fn look_for(&self, caller: &mut Caller<'_>, name: &Name) -> Result<Option<Inode>> {
        let name = name.clone();
        match self.run(caller, Cost::Short, move |folder, token| Ok(folder.child(token, &name)?)).await {
            Err(Error::File(FileError::NotFound)) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Makes a special file in this folder. Only a symbolic link has a `target`.
    pub async fn make_special(
        &self,
        caller: &mut Caller<'_>,
        name: Name,
        kind: files::SpecialKind,
        target: Vec<u8>,
    ) -> Result<Inode> {
        caller.audit(&self.share, "create", || self.path_in_share().join(&name), None);
        self.check_writable(&caller.token)?;
        // A device would give its owner the hardware of every machine that mounts the file system.
        let is_device = matches!(kind, files::SpecialKind::Character(..) | files::SpecialKind::Block(..));
        if is_device && self.share.acts_as_owner(&caller.token, 0)? != Some(true) {
            return Err(Error::NotPrivileged);
        }
        let (folder, token, path) = (self.clone(), Arc::clone(&caller.token), self.path().join(&name));
        let create = move || {
            let owners = folder.share.new_special_owners(&token, &folder.check_adding(&token, &name)?)?;
            Inode::of(&folder.share, folder.share.volume.create_special(&folder.path().join(&name), kind, &target, owners)?)?
                .recorded()
        };
        let made = self.change_folders(caller, &[self.id()], create).await?;
        self.share.changes.tell(&[Event::linked(path)]);
        Ok(made)
    }

    /// Fails unless a user may give this name to a special file. Returns the descriptors of this folder and of those above. It blocks.
    fn check_adding(&self, token: &Token, name: &Name) -> files::Result<Vec<Vec<u8>>> {
        self.share.check_new_name(&self.path().join(name))?;
        let folders = self.handle()?.with_above()?;
        if self.share.may_add(token, &folders, Kind::File)? { Ok(folders) } else { Err(FileError::AccessDenied) }
    }

    /// Changes special files, which no client can cache. Afterwards the table breaks the leases on their folders.
    pub(super) async fn change_folders<T: Send + 'static>(
        &self,
        caller: &mut Caller<'_>,
        folders: &[FileId],
        change: impl FnOnce() -> files::Result<T> + Send + 'static,
    ) -> Result<T> {
        let (service, _underway) = (Arc::clone(&caller.service), caller.service.changes.token());
        let changed = caller.run(&self.share, Cost::Long, move || service.allows().then(change).transpose()).await;
        if changed.as_ref().is_ok_and(Option::is_some) || matches!(changed, Err(FileError::Io(_))) {
            for folder in folders {
                caller.service.table.foreign_access(&ForeignAccess::changing_folder(Folder::beside(&self.key(), *folder))).await?;
            }
        }
        changed?.ok_or(Error::Unavailable)
    }

    /// Fails unless a user may take this entry's name. It blocks.
    pub(super) fn check_removable(&self, token: &Token) -> Result<()> {
        let is_allowed = match (&self.entry, self.share.actor(token)?) {
            (Entry::File(handle), _) => {
                self.share.check_unlink(token, handle)?;
                self.allowed(token)?.contains(AccessMask::DELETE)
            }
            (Entry::Special(link), Some(actor)) => actor.may_unlink(&link.above, link.owners.0),
            // A special file has no list, so a user who may make one in its folder may also delete it.
            (Entry::Special(link), None) => self.share.may_add(token, &link.above, Kind::File)?,
        };
        if is_allowed { Ok(()) } else { Err(FileError::AccessDenied.into()) }
    }

    /// Deletes this entry's name. Clients that have the file open keep it.
    pub async fn remove(&self, caller: &mut Caller<'_>) -> Result<()> {
        caller.audit(&self.share, "delete", || self.path_in_share(), None);
        self.check_writable(&caller.token)?;
        let cost = Cost::short_if(self.file_type() != FileType::Folder);
        self.run(caller, cost, |inode, token| {
            inode.check_removable(token)?;
            // No lease should break for a request that fails anyway.
            if inode.file_type() == FileType::Folder && !inode.handle()?.entry_names()?.is_empty() {
                Err(FileError::NotEmpty.into())
            } else {
                Ok(())
            }
        })
        .await?;
        if let Entry::Special(link) = &self.entry {
            let (volume, removed) = (self.share.volume.clone(), Arc::clone(link));
            self.change_folders(caller, &[link.parent], move || volume.remove_special(&removed)).await?;
            self.share.changes.tell(&[Event::unlinked(link.path.clone(), Kind::File)]);
            return Ok(());
        }
        let open = self.foreign(caller, AccessMask::DELETE)?;
        open.change(caller, (&Operation::Dispose { delete: true }, cost), Handle::unlink).await?;
        self.share.changes.tell(&[Event::removed(&open.handle)]);
        if self.file_type() == FileType::Folder {
            self.share.changes.tell_deletion(self.id());
        }
        Ok(())
    }

    /// Gives this file one more name, in a folder.
    pub async fn link(&self, caller: &mut Caller<'_>, folder: &Inode, name: Name) -> Result<()> {
        self.check_writable(&caller.token)?;
        if folder.look_for(caller, &name).await?.is_some() {
            return Err(FileError::Exists.into());
        }
        let to = folder.path_in_share().join(&name);
        if let Entry::Special(special) = &self.entry {
            caller.audit(&self.share, "link", || self.path_in_share(), Some(&to));
            let (into, linked, token, new) = (folder.clone(), Arc::clone(special), Arc::clone(&caller.token), name.clone());
            let link = move || {
                into.check_adding(&token, &new)?;
                // With fs.protected_hardlinks, only its owner may link to a special file.
                if into.share.acts_as_owner(&token, linked.owners.0)? == Some(false) {
                    return Err(FileError::AccessDenied);
                }
                into.share.volume.link_special(&linked, &into.path().join(&new))
            };
            self.change_folders(caller, &[folder.id()], link).await?;
            self.share.changes.tell(&[Event::linked(folder.path().join(&name))]);
        } else {
            self.foreign(caller, AccessMask::empty())?.link(caller, to, false).await?;
        }
        // Programs mostly delete the older name next, so the record gets the new one. If that is gone already, the record stays.
        match folder.lookup(caller, name).await {
            Err(Error::File(FileError::NotFound)) => Ok(()),
            found => found.map(drop),
        }
    }

    /// Moves this entry to a name in a folder, in place of the entry that has it. False if that is this very file, so that nothing changes.
    ///
    /// Only a file replaces a file, and a special file another, in one step. Otherwise the service deletes the old entry first.
    pub async fn rename(&self, caller: &mut Caller<'_>, folder: &Inode, name: Name) -> Result<bool> {
        let (to, is_folder) = (folder.path_in_share().join(&name), self.file_type() == FileType::Folder);
        self.check_writable(&caller.token)?;
        let mut replaced = folder.look_for(caller, &name).await?;
        if replaced.as_ref().is_some_and(|replaced| replaced.id() == self.id()) {
            return Ok(false);
        }
        if is_folder && folder.path().seen_from(self.path().names()).is_some() {
            return Err(FileError::InvalidParameter.into());
        }
        if let Err(error) = self.run(caller, Cost::Short, Inode::check_removable).await {
            caller.audit(&self.share, "rename", || self.path_in_share(), Some(&to));
            return Err(error);
        }
        if let Some(old) = replaced.take_if(|old| {
            is_folder
                || (old.file_type() == FileType::File) != (self.file_type() == FileType::File)
                || old.file_type() == FileType::Folder
        }) {
            if is_folder != (old.file_type() == FileType::Folder) {
                return Err(FileError::Exists.into());
            }
            old.remove(caller).await?;
        }
        match &self.entry {
            Entry::File(_) => self.foreign(caller, AccessMask::DELETE)?.rename(caller, to, replaced.is_some()).await.map(|()| true),
            Entry::Special(link) => {
                caller.audit(&self.share, "rename", || self.path_in_share(), Some(&to));
                self.rename_special(caller, link, (folder, name), replaced).await.map(|()| true)
            }
        }
    }

    async fn rename_special(
        &self,
        caller: &mut Caller<'_>,
        link: &Arc<Special>,
        (folder, name): (&Inode, Name),
        replaced: Option<Inode>,
    ) -> Result<()> {
        if let Some(replaced) = &replaced {
            replaced.run(caller, Cost::Short, Inode::check_removable).await?;
        }
        let (into, moved, token, to) = (folder.clone(), Arc::clone(link), Arc::clone(&caller.token), folder.path().join(&name));
        let rename = move || {
            into.check_adding(&token, &name)?;
            let replaced = replaced.as_ref().and_then(|old| if let Entry::Special(old) = &old.entry { Some(&**old) } else { None });
            into.share.volume.rename_special(&moved, &into.path().join(&name), replaced)
        };
        let mut folders = vec![link.parent, folder.id()];
        folders.dedup();
        self.change_folders(caller, &folders, rename).await?;
        self.share.changes.tell(&Event::renamed(Kind::File, link.path.clone(), to));
        Ok(())
    }
}
