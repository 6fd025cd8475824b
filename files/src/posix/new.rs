//! Makes folders and special files.

use std::sync::Arc;

use identity::Token;
use lease::{FileId, Folder, ForeignAccess};
use storage::{Extra, UnixRights};

use super::{FileType, Inode};
use crate::caller::Caller;
use crate::create::{PosixOpen, Wanted};
use crate::error::{Error, Result};
use crate::notify::Event;
use crate::service::Maker;
use crate::share::Cost;
use crate::terms::{AccessMask, CreateDisposition, CreateOptions, FileError, Kind, Name};

impl Inode {
    /// The mode for a new entry of this folder, from the mode and the umask of the client's program.
    #[doc(hidden)]
    pub async fn mode_for_new(&self, caller: &mut Caller<'_>, new: FileType, mode: Option<u32>, umask: u32) -> Result<Option<u32>> {
        let depends_on_folder =
            |mode: &u32| self.share.volume.is_unix() && (mode & umask != 0 || matches!(new, FileType::Special(_)));
        let Some(mode) = mode.filter(depends_on_folder) else { return Ok(mode.map(|mode| mode & !umask)) };
        self.run(caller, Cost::Short, move |folder, _| {
            let rights = UnixRights::decode(&folder.handle()?.extra(Extra::SecurityDescriptor)?);
            Ok(Some(folder.share.mode_after_umask(&rights, new, mode, umask)))
        })
        .await
    }

    /// Makes a folder in this one.
    pub async fn make_folder(&self, caller: &mut Caller<'_>, name: Name, mode: Option<u32>) -> Result<Inode> {
        self.check_writable(&caller.token)?;
        let mut wanted = Wanted::new(self.path_in_share().join(&name), AccessMask::READ_ATTRIBUTES, CreateDisposition::Create);
        (wanted.options, wanted.posix) = (CreateOptions::DIRECTORY_FILE, Some(PosixOpen { mode, ..PosixOpen::default() }));
        let intent = self.intend_making_if_free(caller, &name).await?;
        let created = self.share.open(caller, wanted).await;
        self.settle_making(caller, intent, created)?.open.release(caller).await?;
        self.run(caller, Cost::Short, move |folder, _| Ok(Inode::of(&folder.share, folder.handle()?.entry(&name)?)?.recorded()?))
            .await
    }

    /// Makes a special file in this folder. Only a symbolic link has a `target`.
    pub async fn make_special(
        &self,
        caller: &mut Caller<'_>,
        name: Name,
        kind: storage::SpecialKind,
        target: Vec<u8>,
    ) -> Result<Inode> {
        caller.audit(&self.share, "create", || self.path_in_share().join(&name), None);
        self.check_writable(&caller.token)?;
        // A device would give its owner the hardware of every machine that mounts the file system.
        let is_device = matches!(kind, storage::SpecialKind::Character(..) | storage::SpecialKind::Block(..));
        if is_device && self.share.acts_as_owner(&caller.token, 0)? != Some(true) {
            return Err(Error::NotPrivileged);
        }
        let (path, maker) = (self.path().join(&name), Maker::new(&caller.service, &self.share, caller.waiter.departure()));
        let intent = self.intend_making_if_free(caller, &name).await?;
        let (made, folders) = loop {
            let (folder, token, of_request) = (self.clone(), Arc::clone(&caller.token), Arc::clone(&maker));
            let (name, path, target) = (name.clone(), path.clone(), target.clone());
            let create = move || {
                let owners = folder.share.new_special_owners(&token, &folder.check_adding(&token, &name, Kind::File)?)?;
                let announce = |id| of_request.announce(id, &path);
                folder.share.volume.create_special_announced(&path, (kind, &target), owners, &announce)
            };
            match self.change_folders(caller, &[self.id()], create).await {
                Err(Error::File(FileError::Unavailable)) if maker.wait().await? => {}
                Err(error) => return self.settle_making(caller, intent, Err(error)),
                Ok(made) => break made,
            }
        };
        caller.note_made(made.id())?;
        self.share.changes.tell(&[Event::linked(path)]);
        let share = Arc::clone(&self.share);
        Ok(caller.run(&self.share, Cost::Long, move || folders.sync().and_then(|()| Inode::of(&share, made)?.recorded())).await?)
    }

    /// Fails unless a user may give this name to an entry. Returns the descriptors of this folder and of those above. It blocks.
    pub(super) fn check_adding(&self, token: &Token, name: &Name, kind: Kind) -> storage::Result<Vec<Vec<u8>>> {
        self.share.check_new_name(&self.path().join(name))?;
        let folders = self.handle()?.with_above()?;
        if self.share.may_add(token, &folders, kind)? { Ok(folders) } else { Err(FileError::AccessDenied) }
    }

    /// Changes special files, which no client can cache. Afterwards the table breaks the leases on their folders.
    pub(super) async fn change_folders<T: Send + 'static>(
        &self,
        caller: &mut Caller<'_>,
        folders: &[FileId],
        change: impl FnOnce() -> storage::Result<T> + Send + 'static,
    ) -> Result<T> {
        caller.check_client_stays()?;
        let (service, _underway) = (Arc::clone(&caller.service), caller.service.changes.token());
        let changed = caller.run(&self.share, Cost::Long, move || service.allows().then(change).transpose()).await;
        if changed.as_ref().is_ok_and(Option::is_some) || matches!(changed, Err(FileError::Io(_))) {
            for folder in folders {
                caller.service.table.foreign_access(&ForeignAccess::changing_folder(Folder::beside(&self.key(), *folder))).await?;
            }
        }
        changed?.ok_or(Error::Unavailable)
    }
}
