//! Makes entries in a folder that a client has named by its handle.

use std::sync::Arc;

use identity::Token;
use storage::{Case, Link, NewSpecial, Object, SmbPath, Special};
use tenure_boxed::boxed;

use super::{FileType, Inode};
use crate::base::{AccessMask, Cost, CreateDisposition, CreateOptions, Error, FileError, Kind, Name, Result};
use crate::operations::Caller;
use crate::operations::create::{Created, PosixOpen, Wanted};
use crate::operations::names::{By, Retry};
use crate::operations::special::SpecialFile;
use crate::table::Maker;

impl Inode {
    /// The mode for a new entry of this folder, from the mode and the umask of the client's
    /// program.
    #[boxed]
    pub async fn mode_for_new(&self, caller: &mut Caller<'_>, new: FileType, mode: Option<u32>, umask: u32) -> Result<Option<u32>> {
        let Some(mode) = mode else { return Ok(None) };
        let depends_on_folder = mode & umask != 0 || self.share.volume.is_unix() && matches!(new, FileType::Special(_));
        if !depends_on_folder {
            return Ok(Some(mode));
        }
        self.run(caller, Cost::Short, move |folder, _| {
            Ok(Some(folder.share.mode_after_umask(&folder.handle()?.with_above()?, new, mode, umask)?))
        })
        .await
    }

    /// Opens or makes an entry of this folder, even if another client moves the folder meanwhile.
    /// The path in `wanted` is ignored.
    pub(super) async fn open_entry(&self, caller: &mut Caller<'_>, name: &Name, wanted: Wanted) -> Result<Created> {
        let (mut folder, mut retry) = (self.clone(), Retry::new());
        loop {
            let wanted = Wanted { path: folder.path_in_share().join(name), ..wanted.clone() };
            let maker = Maker::new(&caller.service, self.share.volume.id(), caller.request.departure.as_ref(), Some(self.id()));
            match Box::pin(self.share.open_with(caller, wanted, Some(Arc::clone(&maker)))).await {
                Err(error) if maker.has_failed_on_stale_path(error) => folder = folder.follow_move(caller, &mut retry).await?,
                opened => return opened,
            }
        }
    }

    /// Finds this folder again after a request has failed on a stale path. After several failures
    /// at one path, the client has to try again later.
    async fn follow_move(&self, caller: &mut Caller<'_>, retry: &mut Retry<SmbPath>) -> Result<Inode> {
        let found = self.again(caller).await?;
        if found.handle()?.looked_unfinished() {
            // No path leads through a folder with that mode, so a further try would fail too.
            return Err(FileError::AccessDenied.into());
        }
        let gives_up = retry.finish::<()>(self.path(), Err(FileError::PathNotFound.into())).await.is_some();
        if gives_up { Err(Error::Unavailable) } else { Ok(found) }
    }

    /// Makes a folder in this one.
    #[boxed]
    pub async fn make_folder(&self, caller: &mut Caller<'_>, name: Name, mode: Option<u32>) -> Result<Inode> {
        self.check_writable(&caller.token)?;
        let mut wanted = Wanted::new(SmbPath::default(), AccessMask::READ_ATTRIBUTES, CreateDisposition::Create);
        (wanted.options, wanted.posix) = (CreateOptions::DIRECTORY_FILE, Some(PosixOpen { mode, ..PosixOpen::default() }));
        let open = self.open_entry(caller, &name, wanted).await?.open;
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
        let mut folder = self.clone();
        let mut retry = Retry::new();
        let made = loop {
            match folder.add_special(caller, &name, SpecialFile { kind, target: target.clone() }).await {
                Err(Error::File(FileError::PathNotFound)) => folder = folder.follow_move(caller, &mut retry).await?,
                made => break made?,
            }
        };
        caller.note_made();
        let share = Arc::clone(&self.share);
        Ok(caller.run(&self.share, Cost::Long, move || Inode::of(&share, Object::Special(Box::new(made)))?.recorded()).await?)
    }

    async fn add_special(&self, caller: &mut Caller<'_>, name: &Name, file: SpecialFile) -> Result<Special> {
        let link = Link { folder: self.id(), path: self.path().join(name) };
        let name = name.clone();
        let plan = move |folder: &Inode, token: &Token| {
            let above = folder.check_adding(token, &name, Kind::File)?;
            Ok(folder.share.new_special_owners(token, &above)?)
        };
        let owners = self.run(caller, Cost::Short, plan).await?;
        let new = NewSpecial { kind: file.kind, target: file.target, owners, mode: None };
        self.share.add_special(caller, By::Nfs, link, new, Case::Exact).await
    }

    /// Fails unless a user may give this name to an entry. Returns the descriptors of this folder and of those above. It blocks.
    pub(super) fn check_adding(&self, token: &Token, name: &Name, kind: Kind) -> storage::Result<Vec<Vec<u8>>> {
        self.share.check_new_name(&self.path().join(name))?;
        let folders = self.handle()?.with_above()?;
        if self.share.may_add(token, &folders, kind)? { Ok(folders) } else { Err(FileError::AccessDenied) }
    }
}
