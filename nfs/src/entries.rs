//! Finds and changes the entries of a folder, for all versions of NFS. A change that a client
//! repeats happens once.

use files::posix::{FileType, Inode, SpecialKind};
use files::{Caller, Error, FileError, Kind, Name};
use lease::{AskedChange, NfsRequest};

use crate::status::{Result, Status};

/// PATH_MAX, without the null byte.
const TARGET_BYTES_MAX: usize = 4095;

pub(crate) fn name_of(bytes: &[u8]) -> Result<Name> {
    Status::INVAL.when(bytes.is_empty())?;
    Ok(Name::exact(bytes)?)
}

/// A file that is gone has a stale handle.
pub(crate) fn stale(error: Error) -> Status {
    if matches!(error, Error::File(FileError::NotFound | FileError::PathNotFound)) { Status::STALE } else { error.into() }
}

pub(crate) fn regular(inode: Inode) -> Result<Inode> {
    match inode.file_type() {
        FileType::File => Ok(inode),
        FileType::Folder => Err(Status::ISDIR),
        FileType::Special(SpecialKind::Symlink) => Err(Status::SYMLINK),
        FileType::Special(_) => Err(Status::WRONG_TYPE),
    }
}

/// An entry of a folder, or the folder's `.snapshot`.
pub(crate) async fn look_up(caller: &mut Caller<'_>, folder: &Inode, name: &Name) -> Result<Inode> {
    match folder.lookup(caller, name.clone()).await {
        Err(Error::File(FileError::NotFound)) => folder.snapshot_list(caller, name).await?.ok_or(Status::NOENT),
        found => Ok(found?),
    }
}

/// The status for a name that a client could not remove or rename.
async fn refusal(caller: &mut Caller<'_>, folder: &Inode, name: &Name, status: Status) -> Result<Status> {
    let is_snapshot_list = status == Status::NOENT && folder.snapshot_list(caller, name).await?.is_some();
    Ok(if is_snapshot_list { Status::ROFS } else { status })
}

/// A folder or a special file that a client asks for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NewEntry<'a> {
    /// None for a folder.
    pub(crate) kind: Option<SpecialKind>,
    /// The text of a symbolic link.
    pub(crate) target: &'a [u8],
}

impl NewEntry<'_> {
    pub(crate) fn file_type(self) -> FileType {
        self.kind.map_or(FileType::Folder, FileType::Special)
    }

    pub(crate) fn check(self) -> Result<()> {
        Status::NAMETOOLONG.when(self.target.len() > TARGET_BYTES_MAX)?;
        Status::INVAL.when(self.kind == Some(SpecialKind::Symlink) && self.target.is_empty() || self.target.contains(&0))
    }

    /// The mode that remains to be set once the entry exists. A folder is made with its mode, and a
    /// symbolic link has none.
    pub(crate) fn later_mode(self, mode: Option<u32>) -> Option<u32> {
        if matches!(self.kind, None | Some(SpecialKind::Symlink)) { None } else { mode }
    }
}

/// One request to change a name.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Change {
    /// The request, if the table has a change that an earlier try has begun or made.
    pub(crate) repeated: Option<NfsRequest>,
}

impl Change {
    /// The entry that an earlier try has made.
    pub(crate) async fn made_before(
        self,
        caller: &mut Caller<'_>,
        folder: &Inode,
        name: &Name,
        wanted: (FileType, &[u8]),
    ) -> Result<Option<Inode>> {
        let Some(request) = self.repeated else { return Ok(None) };
        caller.await_first_try(request).await?;
        let Some(found) = folder.look_for(caller, name).await? else { return Ok(None) };
        Ok(found.is_of_earlier_try(caller, wanted).await?.then_some(found))
    }

    /// Turns an error into success, if its cause is the change that an earlier try has made.
    async fn unless_repeated(self, caller: &Caller<'_>, status: Status, of_repeat: Status) -> Result<()> {
        let (Some(request), true) = (self.repeated, status == of_repeat) else { return Err(status) };
        match caller.service.change_for(request).await? {
            Some(AskedChange::Done(_)) => Ok(()),
            // The table does not know yet whether the lost node or another client has changed the
            // name. A node is about to find out.
            Some(_) => Err(Status::DELAY),
            None => Err(status),
        }
    }

    pub(crate) async fn make(
        self,
        caller: &mut Caller<'_>,
        folder: &Inode,
        name: Name,
        new: NewEntry<'_>,
        permissions: Option<u32>,
    ) -> Result<Inode> {
        Ok(match (self.made_before(caller, folder, &name, (new.file_type(), new.target)).await?, new.kind) {
            (Some(made), _) => made.record(caller).await?,
            (None, None) => folder.make_folder(caller, name, permissions).await?,
            (None, Some(kind)) => folder.make_special(caller, name, kind, new.target.to_vec()).await?,
        })
    }

    /// With a `kind` it fails for an entry of the other kind.
    pub(crate) async fn remove(self, caller: &mut Caller<'_>, folder: &Inode, name: &Name, kind: Option<Kind>) -> Result<()> {
        if !folder.share.was_done_before(caller).await?
            && let Err(error) = folder.remove_name(caller, name, kind).await
            && let Err(status) = self.unless_repeated(caller, error.into(), Status::NOENT).await
        {
            return Err(refusal(caller, folder, name, status).await?);
        }
        Ok(())
    }

    pub(crate) async fn link(self, caller: &mut Caller<'_>, file: &Inode, folder: &Inode, name: Name) -> Result<()> {
        if !folder.share.was_done_before(caller).await?
            && let Err(error) = file.link(caller, folder, name.clone()).await
        {
            self.unless_repeated(caller, error.into(), Status::EXIST).await?;
            Status::EXIST.when(folder.lookup(caller, name).await?.id() != file.id())?;
        }
        Ok(())
    }

    /// False if both names are of one file, so that nothing has changed.
    pub(crate) async fn rename(self, caller: &mut Caller<'_>, from: &Inode, old: &Name, to: &Inode, new: &Name) -> Result<bool> {
        if from.share.was_done_before(caller).await? {
            return Ok(true);
        }
        match from.rename_name(caller, old, (to, new)).await {
            Ok(has_changed) => Ok(has_changed),
            Err(error) => match self.unless_repeated(caller, error.into(), Status::NOENT).await {
                Ok(()) => Ok(true),
                Err(status) => Err(refusal(caller, from, old, status).await?),
            },
        }
    }
}
