//! Makes entries in a folder that a client has named by its handle.

use std::sync::Arc;

use identity::Token;
use lease::{FileId, Folder, ForeignAccess};
use storage::{Extra, SmbPath, UnixRights};
use tenure_boxed::boxed;

use super::{FileType, Inode};
use crate::caller::Caller;
use crate::create::{Created, PosixOpen, Wanted};
use crate::error::{Error, Result};
use crate::names::Retry;
use crate::notify::Event;
use crate::repeats::NameEvent;
use crate::service::Maker;
use crate::share::Cost;
use crate::terms::{AccessMask, CreateDisposition, CreateOptions, FileError, Kind, Name};

impl Inode {
    /// The mode for a new entry of this folder, from the mode and the umask of the client's
    /// program.
    #[doc(hidden)]
    #[boxed]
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

    /// Opens or makes an entry of this folder, even if another client moves the folder meanwhile.
    /// The path in `wanted` is ignored.
    pub(super) async fn open_entry(&self, caller: &mut Caller<'_>, name: &Name, wanted: Wanted) -> Result<Created> {
        let (mut folder, mut retry) = (self.clone(), Retry::new());
        loop {
            let (wanted, maker) = (Wanted { path: folder.path_in_share().join(name), ..wanted.clone() }, self.maker(caller));
            match Box::pin(self.share.open_with(caller, wanted, Some(Arc::clone(&maker)))).await {
                Err(error) if maker.has_failed_on_stale_path(error) => folder = folder.follow_move(caller, &mut retry).await?,
                opened => return opened,
            }
        }
    }

    fn maker(&self, caller: &Caller<'_>) -> Arc<Maker> {
        Maker::in_folder(&caller.service, &self.share, caller.waiter.departure(), Some(self.id()))
    }

    /// Finds this folder again after a request has failed on a stale path. After several failures
    /// at one path, the client has to try again later.
    async fn follow_move(&self, caller: &mut Caller<'_>, retry: &mut Retry<SmbPath>) -> Result<Inode> {
        let found = self.again(caller).await?;
        let gives_up = retry.finish::<()>(self.path(), Err(FileError::PathNotFound.into())).await.is_some();
        if gives_up { Err(Error::Unavailable) } else { Ok(found) }
    }

    /// Makes a folder in this one.
    #[boxed]
    pub async fn make_folder(&self, caller: &mut Caller<'_>, name: Name, mode: Option<u32>) -> Result<Inode> {
        self.check_writable(&caller.token)?;
        let mut wanted = Wanted::new(SmbPath::default(), AccessMask::READ_ATTRIBUTES, CreateDisposition::Create);
        (wanted.options, wanted.posix) = (CreateOptions::DIRECTORY_FILE, Some(PosixOpen { mode, ..PosixOpen::default() }));
        let intent = self.intend_making_if_free(caller, &name).await?;
        let created = self.open_entry(caller, &name, wanted).await;
        let open = self.settle_making(caller, intent, created)?.open;
        // A second lookup could fail, because another client may have moved either folder.
        let folder = Inode { is_of_open: false, ..open.inode() };
        open.release(caller).await?;
        folder.record(caller).await
    }

    /// Makes a special file in this folder. Only a symbolic link has a `target`.
    #[boxed]
    pub async fn make_special(
        &self,
        caller: &mut Caller<'_>,
        name: Name,
        kind: storage::SpecialKind,
        target: Vec<u8>,
    ) -> Result<Inode> {
        caller.audit(&self.share, "create", || self.path_in_share().join(&name), None);
        self.check_writable(&caller.token)?;
        self.share.check_special_kind(&caller.token, kind)?;
        let (mut found, mut maker, mut retry) = (self.clone(), self.maker(caller), Retry::new());
        let intent = self.intend_making_if_free(caller, &name).await?;
        let (made, folders) = loop {
            let (folder, token, of_request) = (found.clone(), Arc::clone(&caller.token), Arc::clone(&maker));
            let (name, path, target) = (name.clone(), found.path().join(&name), target.clone());
            let create = move || {
                let owners = folder.share.new_special_owners(&token, &folder.check_adding(&token, &name, Kind::File)?)?;
                let announce = |id| of_request.announce(id, &path);
                let new = storage::NewSpecial { kind, target, owners, mode: None };
                folder.share.volume.create_special_announced(&path, &new, storage::Case::Exact, &announce)
            };
            match self.change_folders(caller, &[self.id()], create).await {
                Err(Error::File(FileError::Unavailable)) if maker.wait().await? => {}
                Err(error) if maker.has_failed_on_stale_path(error) => {
                    found = found.follow_move(caller, &mut retry).await?;
                    maker = self.maker(caller);
                }
                Err(error) => return self.settle_making(caller, intent, Err(error)),
                Ok(made) => break made,
            }
        };
        caller.note_made(made.id())?;
        caller.note_name(&self.share, NameEvent::Given, &found.path().join(&name).to_string());
        self.share.changes.tell(&[Event::linked(found.path().join(&name))]);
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
