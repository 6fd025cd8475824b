//! Gives a file another name, or one more (MS-FSA 2.1.5.15.12, 2.1.5.15.7).

use std::sync::Arc;
use std::time::Instant;

use lease::{FileId, FileKey, Folder, Operation};
use smb_files::Error::{AccessDenied, Exists, InvalidParameter, IsDirectory, NotEmpty};
use smb_files::{self as files, Attributes, Handle, Kind, SmbPath};
use smb_logon::Token;

use super::Open;
use crate::caller::Caller;
use crate::error::Result;
use crate::notify::Event;
use crate::security;
use crate::share::{Cost, Share};
use crate::terms::AccessMask;

/// Where a new name will be.
struct Destination {
    /// The folder that it will lie in.
    parent: FileId,
    /// The file that has the name now, and gives way.
    replaces: Option<FileId>,
}

impl Open {
    /// True if this is an open of a named stream.
    pub fn is_stream(&self) -> bool {
        self.key.stream.is_some()
    }

    /// Moves the file or folder to this path. With `replace`, a file that has the name is deleted.
    pub async fn rename(&self, caller: &mut Caller<'_>, path: SmbPath, replace: bool) -> Result<()> {
        caller.audit_open(self, "rename", Some(&path));
        self.require(AccessMask::DELETE)?;
        self.require_writable(caller)?;
        if self.is_stream() {
            return Err(InvalidParameter.into());
        }
        let path = self.new_path(caller, path).await?;
        let Destination { parent, replaces } = self.destination(caller, &path, (replace, false)).await?;
        let operation = Operation::Rename { name: Arc::from(path.to_string()), parent: Some(parent), replaces };
        let (new, left, kind) = (path.clone(), self.handle.parent(), self.kind());
        if let Some(file) = replaces {
            caller.service.tell_looks_at(&FileKey { file, stream: None, ..self.key.clone() }).await;
        }
        if kind == Kind::Directory {
            caller.service.tell_looks_in(self.key.volume).await;
        }
        caller.service.prepare_rename(self.id, Folder::beside(&self.key, parent), replaces).await;
        let asked = Instant::now();
        self.ask(caller, &operation).await?;
        let rename = move |handle: &Handle| {
            let old = handle.path();
            if handle.parent() != parent {
                security::take_along(handle)?;
            }
            handle.rename(&path, replaces)?;
            Ok(old)
        };
        let old = match self.make(caller, (&operation, Cost::Long), asked, rename).await {
            Ok(old) => old,
            Err(error) => {
                // The table has it under the new name already: it hears what it is called now.
                let back = Operation::Rename { name: self.handle.table_path(), parent: Some(self.handle.parent()), replaces: None };
                self.ask(caller, &back).await.ok();
                return Err(error);
            }
        };
        if left != parent {
            // For the table it lies in the new directory since the first question. Who was shown it in the old one since then hears of it so.
            self.settle(caller, &Operation::Link { parent: Some(left) }).await?;
        }
        if kind == Kind::Directory {
            self.share.changes.moved(old.clone(), new.clone());
        }
        self.share.changes.tell(&Event::renamed(kind, old, new));
        Ok(())
    }

    /// The path in the volume for a rename. A Mac that changes only the case of a name must not get the old spelling back.
    async fn new_path(&self, caller: &mut Caller<'_>, path: SmbPath) -> Result<SmbPath> {
        let name = path.file_name().cloned();
        let spelled = self.share.spelled(caller, path).await?;
        let is_own = caller.waiter.is_mac() && spelled.seen_from(self.handle.path().names()).is_some_and(|rest| rest.is_root());
        let respelled = spelled.parent().zip(name).filter(|_| is_own && spelled.stream().is_none());
        Ok(respelled.map_or(spelled, |(folder, name)| folder.join(&name)))
    }

    /// Fails unless the file may get one more name.
    pub fn check_linking(&self, token: &Token) -> Result<()> {
        if self.kind() == Kind::Directory {
            return Err(IsDirectory.into());
        }
        if self.is_version() {
            return Err(files::Error::WriteProtected.into());
        }
        if self.share.is_read_only_for(token) { Err(AccessDenied.into()) } else { Ok(()) }
    }

    /// Makes a hard link. It replaces no file, and `replace` only decides which error says so.
    pub async fn link(&self, caller: &mut Caller<'_>, path: SmbPath, replace: bool) -> Result<()> {
        caller.audit_open(self, "link", Some(&path));
        self.check_linking(&caller.token)?;
        let path = self.share.spelled(caller, path).await?;
        // Only a rename can ask the clients that have the other file open.
        let Destination { parent, replaces: None } = self.destination(caller, &path, (replace, true)).await? else {
            return Err(AccessDenied.into());
        };
        let new = path.clone();
        let link = move |handle: &Handle| {
            if handle.parent() != parent {
                security::take_along(handle)?;
            }
            handle.hard_link(&path, None)
        };
        self.change(caller, (&Operation::Link { parent: Some(parent) }, Cost::Long), link).await?;
        self.share.changes.tell(&[Event::linked(new)]);
        Ok(())
    }

    /// Looks at the new name. The client has to be allowed to make such a file there, and to delete the file that has the name.
    async fn destination(&self, caller: &mut Caller<'_>, path: &SmbPath, (replace, is_link): (bool, bool)) -> Result<Destination> {
        if path.stream().is_some() || self.share.is_top(path) {
            return Err(InvalidParameter.into());
        }
        self.follow_rename(caller).await;
        let (share, token, path) = (Arc::clone(&self.share), Arc::clone(&caller.token), path.clone());
        // A directory is searched for paths that would become too long.
        let looked = self.run(caller, Cost::short_if(self.kind() == Kind::File), move |handle| {
            share.check_new_name(&path)?;
            let looked = share.volume.lookup(&path)?;
            if !is_link {
                share.check_unlink(&token, handle)?;
            }
            if is_link || looked.parent != handle.parent() {
                share.check_new_place(&token, handle, is_link)?;
            }
            may_put(&share, &token, handle, (&path, &looked), replace)?;
            handle.check_move(&path)?;
            Ok(looked)
        });
        let looked = looked.await?;
        let replaces = match looked.found {
            None => None,
            // Another name, or another case of its own: nothing of anybody's goes.
            Some(found) if found.id == self.key.file => None,
            Some(_) if !replace => return Err(Exists.into()),
            // A directory gives way to nobody, and neither does a read-only file.
            Some(found) if found.stat.kind == Kind::Directory || found.stat.attributes.contains(Attributes::READONLY) => {
                return Err(AccessDenied.into());
            }
            Some(found) => Some(found.id),
        };
        Ok(Destination { parent: looked.parent, replaces })
    }
}

/// Checks whether the client may put the file there: access lists have to allow it, and a folder that gives way has to be empty. If it is not, the
/// client is told so, as by Samba: after "access denied" people would look for an access list.
fn may_put(
    share: &Share,
    token: &Token,
    file: &Handle,
    (path, looked): (&SmbPath, &files::Lookup),
    replace: bool,
) -> files::Result<()> {
    if !share.may_add(token, &looked.folders, file.kind())? {
        return Err(AccessDenied);
    }
    if replace && looked.found.as_ref().is_some_and(|found| found.id != file.id()) {
        let target = file.volume().open_existing(path)?;
        let may_delete =
            share.reaches(&target.path()) && share.allowed(token, &target, target.above())?.contains(AccessMask::DELETE);
        if target.is_through_symlink() || !may_delete {
            return Err(AccessDenied);
        }
        share.check_unlink(token, &target)?;
        if (file.kind(), target.kind()) == (Kind::Directory, Kind::Directory) && !target.is_empty()? {
            return Err(NotEmpty);
        }
    }
    Ok(())
}
