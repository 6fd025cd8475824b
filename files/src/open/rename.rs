//! Gives a file another name, or one more (MS-FSA 2.1.5.15.12, 2.1.5.15.7).

use std::sync::Arc;

use identity::Token;
use lease::FileKey;
use storage::Error::{AccessDenied, Exists, InvalidParameter, IsDirectory, NotEmpty};
use storage::{Attributes, Handle, Kind, Link, Relocation, SmbPath};

use super::Open;
use crate::budget::Kept;
use crate::caller::Caller;
use crate::error::Result;
use crate::names::{By, Entry, Retry, is_for_open};
use crate::share::{Cost, Share};
use crate::terms::AccessMask;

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
        // A longer path takes more memory, on this node and in the table.
        let grows = Kept::path_bytes(&path) > Kept::path_bytes(&self.handle.path());
        let _room = if grows { Some(Box::pin(caller.reserve_for_open(&path)).await?) } else { None };
        self.relocate(caller, &path, (replace, false)).await.inspect(|()| caller.hold(self))
    }

    /// Renames or links the file, and starts again while other clients change the two names.
    async fn relocate(&self, caller: &mut Caller<'_>, path: &SmbPath, (replace, is_link): (bool, bool)) -> Result<()> {
        if path.stream().is_some() || self.share.is_top(path) || self.is_stream() {
            return Err(InvalidParameter.into());
        }
        let mut retry = Retry::new();
        loop {
            let planned = self.plan(caller, path, (replace, is_link)).await?;
            let result = match (planned.clone(), Entry::File(Arc::clone(&self.handle))) {
                (Some(planned), entry) if is_link => {
                    let by = self.by(caller).await?;
                    self.share.link_entry(caller, by, entry, planned).await
                }
                (Some(planned), entry) => {
                    if self.is_brief(caller, &planned).await {
                        match Box::pin(self.share.rename_entry(caller, By::Unopened, entry.clone(), planned.clone())).await {
                            Err(error) if is_for_open(&error) => {}
                            renamed => return renamed,
                        }
                    }
                    let by = self.by(caller).await?;
                    self.share.rename_entry(caller, by, entry, planned).await
                }
                (None, _) => Err(storage::Error::NotFound.into()),
            };
            if let Some(result) = retry.finish(planned, result).await {
                return result;
            }
        }
    }

    /// True if the table does not know this open, and the rename is likely to need none.
    async fn is_brief(&self, caller: &Caller<'_>, planned: &Relocation) -> bool {
        let replaced = planned.replaces.map(|file| FileKey { file, ..self.key.clone() });
        self.look.as_ref().is_some_and(|look| !look.initialized())
            && (replaced.is_none() || caller.service.seem_closed(replaced.into_iter().collect()).await)
    }

    /// This open, as the client of a change of names.
    pub(super) async fn by(&self, caller: &Caller<'_>) -> Result<By> {
        self.note_use();
        Ok(if self.is_foreign { By::Nfs } else { By::Open(caller.service.known(caller.session, self).await?) })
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
            return Err(storage::Error::WriteProtected.into());
        }
        if self.share.is_read_only_for(token) { Err(AccessDenied.into()) } else { Ok(()) }
    }

    /// Makes a hard link. With `replace`, a file that has the name is deleted.
    pub async fn link(&self, caller: &mut Caller<'_>, path: SmbPath, replace: bool) -> Result<()> {
        caller.audit_open(self, "link", Some(&path));
        self.check_linking(&caller.token)?;
        caller.enter(&self.share)?;
        let path = self.share.spelled(caller, path).await?;
        self.relocate(caller, &path, (replace, true)).await
    }

    /// Looks at both names. The client has to be allowed to make such a file there, and to delete the file that has the name.
    /// None if one of the two files has just lost its name.
    async fn plan(&self, caller: &mut Caller<'_>, path: &SmbPath, (replace, is_link): (bool, bool)) -> Result<Option<Relocation>> {
        self.follow_rename(caller).await;
        let (share, token, to) = (Arc::clone(&self.share), Arc::clone(&caller.token), path.clone());
        let opened = self.access;
        // A directory is searched for paths that would become too long.
        let looked = self.run(caller, Cost::short_if(self.kind() == Kind::File), move |handle| {
            // A refusal must not tell a client of a name in a folder that it may not traverse.
            let looked = share.check_new_name(&to).and_then(|()| share.volume.lookup(&to));
            let (looked, from) = (looked.or_else(|error| share.check_passing(&token, &to).and(Err(error)))?, handle.cached_link()?);
            if is_link {
                share.check_link(&token, (handle, opened), looked.parent)?;
            } else {
                share.check_unlink(&token, handle)?;
                if looked.parent != from.folder {
                    share.check_move(&token, handle)?;
                }
            }
            may_put(&share, &token, handle, (&to, &looked), replace)?;
            handle.check_move(&to)?;
            Ok((from, looked))
        });
        let (from, looked) = match looked.await {
            Err(storage::Error::NotFound) => return Ok(None),
            looked => looked?,
        };
        let replaces = match looked.found {
            None => None,
            // Another name, or another case of its own: nothing of anybody's goes.
            Some(found) if found.id == self.key.file && !is_link => None,
            Some(_) if !replace => return Err(Exists.into()),
            Some(found) if found.id == self.key.file => Some(found.id),
            // A directory gives way to nobody, and neither does a read-only file.
            Some(found) if found.stat.kind == Kind::Directory || found.stat.attributes.contains(Attributes::READONLY) => {
                return Err(AccessDenied.into());
            }
            Some(found) => Some(found.id),
        };
        Ok(Some(Relocation { from, to: Link { folder: looked.parent, path: path.clone() }, replaces, posix: false }))
    }
}

/// Checks whether the client may put the file there: access lists have to allow it, and a folder that gives way has to be empty. If it is not, the
/// client is told so, as by Samba: after "access denied" people would look for an access list.
fn may_put(
    share: &Share,
    token: &Token,
    file: &Handle,
    (path, looked): (&SmbPath, &storage::Lookup),
    replace: bool,
) -> storage::Result<()> {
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
