//! Requests through an open of a special file, and those that turn a file into one or back
//! (MS-FSA 2.1.5.10.3, 2.1.5.10.37).

use std::sync::Arc;

use lease::{Operation, Rejection};
use policy::OwnerChange;
use storage::Error::{AccessDenied, NotFound, Unsupported};
use storage::{Kind, Link, Object, SmbPath, Special, Stat, Times};
use tenure_boxed::boxed;

use super::{Open, SeenSpecial};
use crate::base::{AccessMask, Cost, CreateDisposition, CreateOptions, Error, Result};
use crate::operations::Caller;
use crate::operations::create::Wanted;
use crate::operations::names::{By, Entry};
use crate::operations::posix::{Inode, NewAttributes, NewTime};
use crate::operations::special::SpecialFile;

impl SeenSpecial {
    fn new(mut special: Special, stat: Stat) -> SeenSpecial {
        special.above = Vec::new();
        SeenSpecial { special: Arc::new(special), stat, placeholder: None, is_found_by_name: false }
    }
}

impl Open {
    pub(crate) fn of_special(self, special: Special, stat: Stat) -> Open {
        Open { special: Some(Box::new(SeenSpecial::new(special, stat).into())), ..self.needing_no_grant() }
    }

    pub(super) fn special(&self) -> Option<Arc<Special>> {
        self.special.as_ref().map(|seen| Arc::clone(&seen.lock().special))
    }

    /// The special file that is open. None for a file or a folder.
    pub fn special_file(&self) -> Option<SpecialFile> {
        self.special().as_deref().map(SpecialFile::of)
    }

    /// Keeps the durable open of the empty entry that this special file has replaced, until this
    /// open ends. Its client can then reconnect the handle. False if that open is not durable, or
    /// if this is no special file.
    pub fn keep_placeholder(&self, placeholder: &Arc<Open>) -> bool {
        match &self.special {
            Some(seen) if placeholder.is_kept() => {
                seen.lock().placeholder = Some(Arc::clone(placeholder));
                true
            }
            Some(_) | None => false,
        }
    }

    /// Keeps this open from replacing its special file, which may be another client's.
    pub(crate) fn note_found_by_name(&self) {
        if let Some(seen) = &self.special {
            seen.lock().is_found_by_name = true;
        }
    }

    fn refuse_if_found_by_name(&self) -> Result<()> {
        if self.special.as_ref().is_some_and(|seen| seen.lock().is_found_by_name) { Err(AccessDenied.into()) } else { Ok(()) }
    }

    /// Takes the open that [`keep_placeholder`](Open::keep_placeholder) has kept.
    pub fn take_placeholder(&self) -> Option<Arc<Open>> {
        self.special.as_ref()?.lock().placeholder.take()
    }

    pub(crate) fn entry(&self) -> Entry {
        self.special().map_or_else(|| Entry::File(Arc::clone(&self.handle)), Entry::Special)
    }

    pub(super) fn refuse_if_special(&self) -> Result<()> {
        if self.special.is_some() { Err(AccessDenied.into()) } else { Ok(()) }
    }

    pub(super) fn note_special_moved(&self, to: Link) {
        if let Some(seen) = &self.special {
            let mut seen = seen.lock();
            let special = Arc::make_mut(&mut seen.special);
            (special.parent, special.path) = (to.folder, to.path);
        }
    }

    async fn special_at(&self, caller: &mut Caller<'_>, path: SmbPath) -> Result<Special> {
        let volume = self.share.volume.clone();
        match caller.run(&self.share, Cost::Short, move || volume.open_exact(&path)).await? {
            Object::Special(special) => Ok(*special),
            Object::File(_) => Err(NotFound.into()),
        }
    }

    /// Looks the open special file up again. It fails if another client has moved that.
    pub(super) async fn find_special(&self, caller: &mut Caller<'_>) -> Result<Special> {
        let seen = self.special().ok_or(NotFound)?;
        Ok(Some(self.special_at(caller, seen.path.clone()).await?).filter(|found| found.id == seen.id).ok_or(NotFound)?)
    }

    /// The open entry, with all that a check of the caller's rights needs.
    pub(super) async fn present_inode(&self, caller: &mut Caller<'_>) -> Result<Inode> {
        if self.special.is_none() {
            return Ok(self.inode());
        }
        Ok(Inode::of(&self.share, Object::Special(Box::new(self.find_special(caller).await?)))?)
    }

    /// Sets the owners, the mode and the two times that a special file has.
    pub(super) async fn change_special(&self, caller: &mut Caller<'_>, owners: OwnerChange, times: Times) -> Result<()> {
        self.require_writable(caller)?;
        let OwnerChange { uid, gid, mode } = owners;
        let new =
            NewAttributes { uid, gid, mode, accessed: times.accessed.map(NewTime::At), written: times.written.map(NewTime::At) };
        let set = self.present_inode(caller).await?.set(caller, new).await;
        // Linux would report a missing privilege as EIO.
        set.map_err(|error| if error == Error::NotPrivileged { AccessDenied.into() } else { error })?;
        let changed = self.find_special(caller).await?;
        if let Some(seen) = &self.special {
            let (mut seen, now) = (seen.lock(), changed.stat);
            let stat = Stat { accessed: now.accessed, written: now.written, changed: now.changed, ..seen.stat };
            *seen = SeenSpecial { placeholder: seen.placeholder.take(), ..SeenSpecial::new(changed, stat) };
        }
        Ok(())
    }

    /// A special file is on the disk once its folder is.
    pub(super) async fn sync_special(&self, caller: &mut Caller<'_>) -> Result<()> {
        let (volume, folder) = (self.share.volume.clone(), self.entry().named().link().path.parent().unwrap_or_default());
        Ok(caller.run(&self.share, Cost::Long, move || volume.open_existing(&folder)?.flush_with_names()).await?)
    }

    pub(super) async fn remove_special(&self, caller: &mut Caller<'_>) -> Result<()> {
        self.require_writable(caller)?;
        self.present_inode(caller).await?.require_removable(caller).await?;
        let link = self.entry().named().link();
        self.share.remove_entry(caller, By::Smb, self.entry(), link).await
    }

    /// Fails unless the open may set or delete a reparse point.
    pub fn check_reparse_change(&self, caller: &Caller<'_>) -> Result<()> {
        self.require_any(AccessMask::WRITE_DATA | AccessMask::WRITE_ATTRIBUTES)?;
        self.require_writable(caller)?;
        self.refuse_if_named_by_link()?;
        if self.deletes() {
            return Err(Error::Rejected(Rejection::DeletePending));
        }
        if self.is_stream() || self.linked || self.handle.is_through_symlink() { Err(Unsupported.into()) } else { Ok(()) }
    }

    /// Replaces the open entry, which has to be empty, by a special file. The front end goes on
    /// with the returned open, and releases this one.
    #[boxed]
    pub async fn turn_into(&self, caller: &mut Caller<'_>, file: SpecialFile) -> Result<Arc<Open>> {
        caller.audit_open(self, "create", None);
        self.check_reparse_change(caller)?;
        self.refuse_if_found_by_name()?;
        self.follow_rename(caller).await;
        // With Windows permissions the open's rights decide, so a creator may replace a new file.
        let could_delete = self.special.is_none() && self.access.contains(AccessMask::DELETE) && !self.share.volume.is_unix();
        if !could_delete {
            self.present_inode(caller).await?.require_removable(caller).await?;
        }
        let (share, token, entry) = (Arc::clone(&self.share), Arc::clone(&caller.token), self.entry());
        let plan = move || {
            let link = if let Entry::File(handle) = &entry { handle.present_link()? } else { entry.named().link() };
            Ok((share.plan_special(&token, &link.path, file)?.1, link))
        };
        let (new, link) = caller.run(&self.share, Cost::Long, plan).await?;
        let mut by = self.by(caller).await?;
        if let By::Open(id) = by {
            // Another open would go on writing to a file that has no name any more.
            self.record(caller).await?;
            self.ask(caller, &Operation::SetSecurity).await?;
            by = By::OnlyOpen(id);
        }
        self.share.replace_entry(caller, by, self.entry(), link.clone(), new).await?;
        let made = self.special_at(caller, link.path).await?;
        Ok(self.share.grant_special(caller, &self.wanted_again(CreateOptions::empty()), made, self.access).await?.open)
    }

    /// Replaces the open special file by an empty file, or by a folder if clients see it as one.
    /// The front end goes on with the returned open.
    #[boxed]
    pub async fn turn_into_plain(&self, caller: &mut Caller<'_>) -> Result<Arc<Open>> {
        caller.audit_open(self, "delete", None);
        self.check_reparse_change(caller)?;
        self.refuse_if_found_by_name()?;
        let is_folder = self.stat(caller).await?.kind == Kind::Directory;
        self.remove_special(caller).await?;
        let wanted = self.wanted_again(if is_folder { CreateOptions::DIRECTORY_FILE } else { CreateOptions::empty() });
        Ok(self.share.open(caller, wanted).await?.open)
    }

    /// The request for a new entry under this open's name, with the same rights.
    fn wanted_again(&self, options: CreateOptions) -> Wanted {
        let wanted = Wanted { options, ..Wanted::new(self.path(), self.access, CreateDisposition::Create) };
        if self.has_posix_extensions() { wanted.with_posix_extensions(None) } else { wanted }
    }
}
