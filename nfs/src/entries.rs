//! Finds and changes the entries of a folder, for all versions of NFS. A change that a client
//! repeats happens once.

use files::posix::{FileType, Inode, SpecialKind};
use files::{Caller, Error, FileError, Kind, Name};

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

/// Makes a folder or a special file.
pub(crate) async fn make(
    caller: &mut Caller<'_>,
    folder: &Inode,
    name: Name,
    new: NewEntry<'_>,
    permissions: Option<u32>,
) -> Result<Inode> {
    let Some(kind) = new.kind else { return Ok(folder.make_folder(caller, name, permissions).await?) };
    if !folder.share.was_done_before(caller).await? {
        return Ok(folder.make_special(caller, name, kind, new.target.to_vec()).await?);
    }
    // Another client may have taken the name since the first try.
    let made = folder.lookup(caller, name).await?;
    Status::EXIST.when(made.file_type() != new.file_type() || made.target().unwrap_or_default() != new.target)?;
    Ok(made)
}

/// With a `kind` it fails for an entry of the other kind.
pub(crate) async fn remove(caller: &mut Caller<'_>, folder: &Inode, name: &Name, kind: Option<Kind>) -> Result<()> {
    if !folder.share.was_done_before(caller).await?
        && let Err(error) = folder.remove_name(caller, name, kind).await
    {
        return Err(refusal(caller, folder, name, error.into()).await?);
    }
    Ok(())
}

pub(crate) async fn link(caller: &mut Caller<'_>, file: &Inode, folder: &Inode, name: Name) -> Result<()> {
    if !folder.share.was_done_before(caller).await? {
        file.link(caller, folder, name).await?;
    }
    Ok(())
}

/// False if both names are of one file, so that nothing has changed.
pub(crate) async fn rename(caller: &mut Caller<'_>, from: &Inode, old: &Name, to: &Inode, new: &Name) -> Result<bool> {
    if from.share.was_done_before(caller).await? {
        return Ok(true);
    }
    match from.rename_name(caller, old, (to, new)).await {
        Ok(has_changed) => Ok(has_changed),
        Err(error) => Err(refusal(caller, from, old, error.into()).await?),
    }
}

/// True if an earlier try of the request has made its file.
pub(crate) async fn was_made_before(caller: &mut Caller<'_>) -> Result<bool> {
    let Some(key) = caller.request.key else { return Ok(false) };
    Ok(caller.earlier_try(key).await?.is_some())
}
