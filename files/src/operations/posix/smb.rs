//! Applies the rules of POSIX to an SMB client's requests about special files, and to those with
//! the POSIX extensions. Such a client names a path, and not a folder's handle.

use std::sync::Arc;

use identity::Token;
use storage::{Case, Link, NewSpecial, Object, Relocation, Special};

use super::{FileType, Inode};
use crate::base::{AccessMask, Cost, Error, FileError, Kind, Result, SmbPath};
use crate::operations::names::{By, Entry};
use crate::operations::open::NewName;
use crate::operations::special::SpecialFile;
use crate::operations::{Caller, Open};
use crate::share::Share;
use crate::share::security::Creation;

impl Open {
    /// The open file, folder or special file.
    pub(crate) fn inode(&self) -> Inode {
        Inode { is_of_open: true, ..Inode::new(&self.share, self.entry()) }
    }
}

impl Share {
    /// The folder in which a path of the volume ends, if a user may traverse it. It blocks.
    fn folder_toward(self: &Arc<Self>, token: &Token, path: &SmbPath) -> storage::Result<Inode> {
        self.check_passing(token, path)?;
        match self.volume.open_existing(&path.parent().filter(|_| !self.is_top(path)).ok_or(FileError::AccessDenied)?) {
            Ok(folder) if folder.kind() == Kind::Directory => Inode::of(self, Object::File(Box::new(folder))),
            Ok(_) | Err(FileError::NotFound) => Err(FileError::PathNotFound),
            Err(error) => Err(error),
        }
    }

    /// Checks that a user may put a special file at this path. Also returns its folder. It blocks.
    pub(crate) fn plan_special(
        self: &Arc<Self>,
        token: &Token,
        path: &SmbPath,
        file: SpecialFile,
    ) -> storage::Result<(Inode, NewSpecial)> {
        let (folder, name) = (self.folder_toward(token, path)?, path.file_name().ok_or(FileError::AccessDenied)?);
        if self.is_read_only_for(token) || self.check_special_kind(token, file.kind).is_err() {
            return Err(FileError::AccessDenied);
        }
        let above = folder.check_adding(token, name, Kind::File)?;
        let owners = self.new_special_owners(token, &above)?;
        // Linux sends no mode with a special file, so the share's masks or the folder's ACL decide.
        let creation = Creation { token, folders: &above, kind: Kind::File };
        let usual = if self.volume.is_unix() { self.new_file(creation, None)?.rights.mode } else { Some(0o666) };
        let mode = usual.map(|mode| mode & 0o666);
        Ok((folder, NewSpecial { kind: file.kind, target: file.target, owners, mode }))
    }

    /// Makes a special file at a free path of the volume.
    pub(crate) async fn make_special_at(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        path: &SmbPath,
        file: SpecialFile,
        case: Case,
    ) -> Result<Special> {
        let (share, token, asked) = (Arc::clone(self), Arc::clone(&caller.token), path.clone());
        let (folder, new) = caller.run(self, Cost::Short, move || share.plan_special(&token, &asked, file)).await?;
        if caller.service.deletes(&folder.key()).await == Some(true) {
            return Err(Error::Rejected(lease::Rejection::DeletePending));
        }
        // The rights were checked for this folder, so the path must not lead into another by now.
        let link = Link { folder: folder.id(), path: path.clone() };
        self.add_special(caller, By::Smb, link, new, case).await
    }

    /// The most that an SMB open of a special file gets. Each change has its own check. It blocks.
    pub(crate) fn rights_to_special(self: &Arc<Self>, token: &Token, special: &Special) -> Result<AccessMask> {
        self.check_passing(token, &special.path)?;
        let reading = AccessMask::FILE_GENERIC_READ | AccessMask::FILE_GENERIC_EXECUTE;
        let inode = Inode::of(self, Object::Special(Box::new(special.clone())))?;
        let rights = if self.view.version.is_some() {
            let may_list = self.folder_toward(token, &special.path)?.allowed(token)?.contains(AccessMask::READ_DATA);
            if may_list { reading } else { AccessMask::empty() }
        } else if inode.check_removable(token).is_ok() {
            AccessMask::FILE_ALL
        } else {
            match self.acts_as_owner_of_special(token, special)? {
                Some(true) => AccessMask::FILE_ALL.difference(AccessMask::DELETE),
                Some(false) if self.volume.is_unix() => reading,
                Some(false) | None => reading & inode.allowed(token)?,
            }
        };
        Ok(rights & self.config().allows(token))
    }
}

impl Inode {
    /// Fails unless the caller may take this entry's name.
    pub(crate) async fn require_removable(&self, caller: &mut Caller<'_>) -> Result<()> {
        self.run(caller, Cost::Short, Inode::check_removable).await
    }

    /// Checks a rename or a link by the rules of POSIX. None if the entry has that name already.
    pub(crate) async fn plan_new_name(&self, caller: &mut Caller<'_>, asked: &NewName, case: Case) -> Result<Option<Relocation>> {
        let path = asked.path.clone();
        let look_up = move |moved: &Inode, token: &Token| {
            if let Entry::File(handle) = &moved.entry {
                handle.cached_link()?;
            }
            let (folder, name) = (moved.share.folder_toward(token, &path)?, path.file_name().ok_or(FileError::InvalidName)?);
            let taken = if case == Case::Ignored { folder.handle()?.name_in_any_case(name)? } else { None };
            // A client may change only the case of the entry's own name.
            let name = taken.filter(|taken| folder.path().join(taken) != moved.path()).unwrap_or_else(|| name.clone());
            Ok((folder, name))
        };
        let (folder, name) = self.run(caller, Cost::Short, look_up).await?;
        let replaced = folder.look_for(caller, &name).await?;
        match &replaced {
            Some(other) if other.id() == self.id() && (asked.replaces || !asked.is_link) => return Ok(None),
            Some(_) if !asked.replaces => return Err(FileError::Exists.into()),
            Some(other) if other.file_type() == FileType::Folder && (asked.is_link || case == Case::Ignored) => {
                return Err(FileError::AccessDenied.into());
            }
            Some(_) | None => {}
        }
        if !asked.is_link {
            return self.plan_rename(caller, &folder, name, replaced).await.map(Some);
        }
        let planned = self.relocation(&folder, &name, replaced.as_ref());
        let check = move |file: &Inode, token: &Token| {
            replaced.map_or(Ok(()), |replaced| replaced.check_removable(token))?;
            file.check_entering(token, (&folder, &name), true)
        };
        self.run(caller, Cost::Short, check).await.map(|()| Some(planned))
    }
}
