//! Gives a file another name, or one more (MS-FSA 2.1.5.15.12, 2.1.5.15.7).

use std::sync::Arc;

use identity::Token;
use lease::{FileKey, Rejection};
use storage::Error::{AccessDenied, Exists, InvalidParameter, IsDirectory, NotEmpty, PathNotFound};
use storage::{Attributes, Case, Found, Handle, Kind, Link, Lookup, Name, Relocation, SmbPath};
use tenure_boxed::boxed;

use super::Open;
use crate::base::budget::Kept;
use crate::base::{AccessMask, Cost, Error, Result};
use crate::operations::caller::Backoff;
use crate::operations::names::{By, Retry, is_for_open};
use crate::operations::{Caller, Progress};
use crate::share::Share;

/// How often a rename of Linux or a Mac pauses while the file that it would replace is open. The
/// pauses take 3 s in all. During a reconnect, Linux may close that file only after the rename.
const PAUSES_FOR_CLOSE: u32 = 5;

/// The name that a rename or a link asks for.
#[derive(Debug)]
pub(crate) struct NewName {
    /// The path in the volume.
    pub(crate) path: SmbPath,
    /// An entry that has the name may lose it.
    pub(crate) replaces: bool,
    /// The file keeps its old name too.
    pub(crate) is_link: bool,
}

impl Open {
    /// True if this is an open of a named stream.
    pub fn is_stream(&self) -> bool {
        self.key.stream.is_some()
    }

    /// Moves the file or folder to this path. With `replace`, a file that has the name is deleted.
    #[boxed]
    pub async fn rename(&self, caller: &mut Caller<'_>, path: SmbPath, replace: bool) -> Result<()> {
        caller.audit_open(self, "rename", Some(&path));
        self.require(AccessMask::DELETE)?;
        self.require_writable(caller)?;
        if self.is_stream() {
            return Err(InvalidParameter.into());
        }
        self.refuse_if_named_by_link()?;
        let path = self.new_path(caller, path).await?;
        self.relocate_through_links(caller, NewName { path, replaces: replace, is_link: false })
            .await
            .inspect(|()| caller.hold(self))
    }

    /// Renames or links the file. It looks for symbolic links on the new path only after a failure,
    /// so that other paths cost no further lookup.
    async fn relocate_through_links(&self, caller: &mut Caller<'_>, asked: NewName) -> Result<()> {
        let result = self.relocate(caller, &asked).await;
        if matches!(result, Err(Error::File(AccessDenied | PathNotFound)))
            && let Some(path) = Box::pin(self.share.follow_links_toward(caller, &asked.path)).await?
        {
            let in_share = path.seen_from(&self.share.view.top);
            let result = Box::pin(self.relocate(caller, &NewName { path, ..asked })).await;
            if result == Err(Exists.into())
                && let Some(taken) = in_share
            {
                caller.waiter.note(Progress::NameTaken(&taken));
            }
            return result;
        }
        result
    }

    /// Renames or links the file, and starts again while other clients change the two names.
    async fn relocate(&self, caller: &mut Caller<'_>, asked: &NewName) -> Result<()> {
        if asked.path.stream().is_some() || self.share.is_top(&asked.path) || self.is_stream() {
            return Err(InvalidParameter.into());
        }
        // A longer path takes more memory, on this node and in the table.
        let grows = !asked.is_link && Kept::path_bytes(&asked.path) > Kept::path_bytes(&self.handle.path());
        let _room = if grows { Some(Box::pin(caller.reserve_for_open(&asked.path)).await?) } else { None };
        // Linux renames a name, not a file. So of two clients that rename one name, only one may
        // succeed.
        let is_by_name = !asked.is_link && caller.request.key.is_some();
        let old_name = self.entry().named().link();
        let mut retry = Retry::new();
        let mut backoff = Backoff::new();
        let mut pauses = 0;
        loop {
            let (planned, result) = match self.plan(caller, asked).await {
                Ok(_) if is_by_name && self.has_lost_name(&old_name) => return Err(storage::Error::NotFound.into()),
                Ok(Some(planned)) => (Some(planned.clone()), self.carry_out(caller, planned, asked.is_link).await),
                Ok(None) => return Ok(()),
                // One of the two files has just lost its name.
                Err(lost @ Error::File(storage::Error::NotFound)) => (None, Err(lost)),
                Err(error) => return Err(error),
            };
            let is_denied = result == Err(Error::Rejected(Rejection::AccessDenied));
            if is_by_name && is_denied && caller.service.deletes(&self.key).await == Some(true) {
                // For the program the old name is gone.
                return Err(Error::Rejected(Rejection::DeletePending));
            }
            let has_target = planned.as_ref().is_some_and(|planned| planned.replaces.is_some());
            if is_by_name && is_denied && has_target && pauses < PAUSES_FOR_CLOSE {
                pauses += 1;
                backoff.wait(caller).await?;
            } else if let Some(result) = retry.finish(planned, result).await {
                return result;
            }
        }
    }

    /// True if the node has found the file under another name than this one. The rename of a folder
    /// above does not count.
    fn has_lost_name(&self, link: &Link) -> bool {
        let now = self.entry().named().link();
        let name_of = |link: &Link| link.path.file_name().map(ToString::to_string);
        now.folder != link.folder || name_of(&now) != name_of(link)
    }

    async fn carry_out(&self, caller: &mut Caller<'_>, planned: Relocation, is_link: bool) -> Result<()> {
        if !is_link && planned.from.folder != planned.to.folder {
            // A program that moves a tree file by file would empty a link's target too.
            self.check_deletion_through_link(caller)?;
        }
        if !is_link && self.is_brief(caller, &planned).await {
            match Box::pin(self.share.rename_entry(caller, By::Unopened, self.entry(), planned.clone())).await {
                Err(error) if is_for_open(&error) => {}
                renamed => return renamed,
            }
        }
        let (by, to) = (self.by(caller).await?, planned.to.clone());
        if is_link {
            return self.share.link_entry(caller, by, self.entry(), planned).await;
        }
        self.share.rename_entry(caller, by, self.entry(), planned).await.inspect(|()| self.note_special_moved(to))
    }

    /// True if the table does not know this open, and the rename is likely to need none.
    async fn is_brief(&self, caller: &Caller<'_>, planned: &Relocation) -> bool {
        let replaced = planned.replaces.map(|file| FileKey { file, ..self.key.clone() });
        self.special.is_none()
            && self.is_unknown_to_table()
            && (replaced.is_none() || caller.service.seem_closed(replaced.into_iter().collect()).await)
    }

    /// This open, as the client of a change of names.
    pub(super) async fn by(&self, caller: &Caller<'_>) -> Result<By> {
        self.note_use();
        Ok(if self.is_foreign {
            By::Nfs
        } else if self.special.is_some() {
            By::Smb
        } else {
            By::Open(self.id_for_table(caller).await?)
        })
    }

    /// The path in the volume for a rename. A client that changes only the case of a name
    /// must not get the old spelling back.
    async fn new_path(&self, caller: &mut Caller<'_>, path: SmbPath) -> Result<SmbPath> {
        let name = path.file_name().cloned();
        let spelled = self.share.spelled(caller, path).await?;
        let is_own = caller.request.needs.composes_accents
            && spelled.seen_from(self.handle.path().names()).is_some_and(|rest| rest.is_root());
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
    #[boxed]
    pub async fn link(&self, caller: &mut Caller<'_>, path: SmbPath, replace: bool) -> Result<()> {
        caller.audit_open(self, "link", Some(&path));
        self.check_linking(&caller.token)?;
        caller.enter(&self.share)?;
        let path = self.share.spelled(caller, path).await?;
        self.relocate_through_links(caller, NewName { path, replaces: replace, is_link: true }).await
    }

    /// Looks at both names. The client has to be allowed to make such a file there, and to delete the file that has the name.
    /// None if there is nothing to do.
    async fn plan(&self, caller: &mut Caller<'_>, asked: &NewName) -> Result<Option<Relocation>> {
        self.follow_rename(caller).await;
        if !self.has_posix_extensions() && self.special.is_none() {
            let planned = self.plan_for_smb(caller, asked).await;
            // A lookup by the rules of Windows refuses a special file.
            let may_be_special = planned == Err(AccessDenied.into()) && self.share.shows_specials(false);
            let (volume, path) = (self.share.volume.clone(), asked.path.clone());
            if !may_be_special
                || caller.run(&self.share, Cost::Short, move || volume.first_special(&path, Case::Ignored)).await?.is_none()
            {
                return planned.map(Some);
            }
        }
        let case = if self.has_posix_extensions() { Case::Exact } else { Case::Ignored };
        Box::pin(async { self.present_inode(caller).await?.plan_new_name(caller, asked, case).await }).await
    }

    async fn plan_for_smb(&self, caller: &mut Caller<'_>, asked: &NewName) -> Result<Relocation> {
        let (path, replace, is_link) = (&asked.path, asked.replaces, asked.is_link);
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
            may_put(&share, &token, handle, &to, &looked, replace)?;
            handle.check_move(&to)?;
            Ok((from, looked))
        });
        let (from, looked) = looked.await?;
        let is_by_path = !is_link && caller.request.key.is_some();
        // Only the rules of POSIX let a folder give way, and they do not ignore case.
        let is_exact_folder = |found: &Found| {
            found.stat.kind == Kind::Directory && found.name.as_ref().map(Name::as_str) == path.file_name().map(Name::as_str)
        };
        let posix = is_by_path && looked.found.as_ref().is_some_and(|found| found.id != self.key.file && is_exact_folder(found));
        let replaces = match looked.found {
            None => None,
            // Another name, or another case of its own: nothing of anybody's goes.
            Some(found) if found.id == self.key.file && !is_link => None,
            Some(_) if !replace => return Err(Exists.into()),
            Some(found) if found.id == self.key.file => Some(found.id),
            // Linux would delete the target itself, and lose it if the rename failed after that.
            Some(found) if is_by_path && found.stat.kind == self.kind() => Some(found.id),
            // A directory gives way to nobody, and neither does a read-only file.
            Some(found) if found.stat.kind == Kind::Directory || found.stat.attributes.contains(Attributes::READONLY) => {
                return Err(AccessDenied.into());
            }
            Some(found) => Some(found.id),
        };
        Ok(Relocation { from, to: Link { folder: looked.parent, path: path.clone() }, replaces, posix })
    }
}

impl Share {
    /// True if an entry has this path of the share.
    #[boxed]
    pub async fn has_entry(self: &Arc<Self>, caller: &mut Caller<'_>, path: SmbPath) -> Result<bool> {
        let (share, token, path) = (Arc::clone(self), Arc::clone(&caller.token), self.spelled(caller, path).await?);
        let find = move || {
            share.check_passing(&token, &path)?;
            Ok(share.special_at(&path, Case::Ignored)?.is_some() || share.volume.lookup(&path)?.found.is_some())
        };
        Ok(caller.run(self, Cost::Long, find).await?)
    }
}

/// Checks whether the client may put the file there: access lists have to allow it, and a folder that gives way has to be empty. If it is not, the
/// client is told so, as by Samba: after "access denied" people would look for an access list.
fn may_put(share: &Share, token: &Token, file: &Handle, path: &SmbPath, looked: &Lookup, replace: bool) -> storage::Result<()> {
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
            // This only writes a hint to the log, so its failure must not change the answer.
            target.log_if_looks_empty(share.shows_specials(false)).ok();
            return Err(NotEmpty);
        }
    }
    Ok(())
}
