//! The operations that change a folder: CREATE, LINK, REMOVE and RENAME. READLINK is here too.

use files::Caller;
use files::posix::{FileType, Inode, NewAttributes, SpecialKind};

use super::Compound;
use super::data::{refused_acl, set_acl, to_set};
use super::listing::not_folder;
use crate::attributes::{Fattr, SIZE, fresh_change};
use crate::entries::{self, NewEntry, name_of};
use crate::status::{Result, Status};
use crate::xdr::Writer;

/// The mode with which a new entry is made. If an ACL follows, nobody but the owner may use the
/// entry before that. It fails for an ACL that the entry could not get.
pub(super) async fn initial_mode(
    caller: &mut Caller<'_>,
    folder: &Inode,
    new: FileType,
    mode: Option<u32>,
    attributes: &Fattr,
) -> Result<Option<u32>> {
    let mode = folder.mode_for_new(caller, new, mode, attributes.umask()).await?;
    let Some(acl) = attributes.acl()? else { return Ok(mode) };
    Status::ATTRNOTSUPP.when(matches!(new, FileType::Special(_)))?;
    folder.check_acl(caller, &acl).await.map_err(refused_acl)?;
    let usual = if new == FileType::Folder { 0o700 } else { 0o600 };
    Ok(Some(mode.unwrap_or(usual) & !0o077))
}

impl Compound {
    /// Appends a change_info4. It is not atomic, because other nodes may change the folder at any time.
    /// A client then has to drop its cache whatever the former value was, so the node does not read that.
    pub(super) fn tell_change(&mut self, has_changed: bool) {
        let before = fresh_change();
        self.out.flag(false).u64(before).u64(if has_changed { fresh_change() } else { before });
    }

    pub(super) async fn create(
        &mut self,
        caller: &mut Caller<'_>,
        (kind, target): (Option<SpecialKind>, &[u8]),
        name: &[u8],
        attributes: &Fattr,
    ) -> Result<()> {
        let (folder, name) = (self.folder(caller).await.map_err(not_folder)?, name_of(name)?);
        let (_, new) = to_set(&folder.share, attributes).await?;
        let entry = NewEntry { kind, target };
        entry.check()?;
        let initial_mode = initial_mode(caller, &folder, entry.file_type(), new.mode, attributes).await?;
        let made = entries::make(caller, &folder, name, entry, initial_mode).await?;
        made.set(caller, NewAttributes { mode: entry.later_mode(initial_mode), ..new }).await?;
        set_acl(caller, &made, attributes).await?;
        self.tell_change(true);
        self.out.bitmap(attributes.mask & !SIZE);
        self.enter(made).map(|()| self.note_changed())
    }

    pub(super) async fn read_link(&mut self, caller: &mut Caller<'_>) -> Result<()> {
        self.key().map_err(|status| if status == Status::ISDIR { Status::WRONG_TYPE } else { status })?;
        let inode = self.inode(caller).await?;
        let target = inode.target().ok_or(Status::WRONG_TYPE)?;
        inode.require(caller, files::AccessMask::READ_ATTRIBUTES).await?;
        self.out.bytes(target);
        Ok(())
    }

    pub(super) async fn remove(&mut self, caller: &mut Caller<'_>, name: &[u8]) -> Result<()> {
        let folder = self.folder(caller).await.map_err(not_folder)?;
        entries::remove(caller, &folder, &name_of(name)?, None).await?;
        self.tell_change(true);
        Ok(())
    }

    /// Fails unless the saved and the current file are in one share.
    pub(super) fn check_same_share(&self) -> Result<()> {
        let share = |of: &Option<super::Current>| {
            of.as_ref().ok_or(Status::NOFILEHANDLE).map(|of| of.export.as_ref().map(|export| export.share.config().share))
        };
        Status::XDEV.when(share(&self.saved)? != share(&self.current)?)
    }

    /// The saved file, and the current one as a folder of the same share.
    async fn saved_and_folder(&mut self, caller: &mut Caller<'_>) -> Result<(Inode, Inode)> {
        self.check_same_share()?;
        std::mem::swap(&mut self.current, &mut self.saved);
        let saved = self.inode(caller).await;
        std::mem::swap(&mut self.current, &mut self.saved);
        let (saved, folder) = (saved?, self.folder(caller).await.map_err(not_folder)?);
        Status::ACCESS.when(saved.share.is_above_homes() || folder.share.is_above_homes())?;
        Ok((saved, folder))
    }

    pub(super) async fn link(&mut self, caller: &mut Caller<'_>, name: &[u8]) -> Result<()> {
        let (file, folder) = self.saved_and_folder(caller).await?;
        entries::link(caller, &file, &folder, name_of(name)?).await?;
        self.note_changed();
        self.tell_change(true);
        Ok(())
    }

    pub(super) async fn rename(&mut self, caller: &mut Caller<'_>, old: &[u8], new: &[u8]) -> Result<()> {
        let (from, to) = self.saved_and_folder(caller).await?;
        Status::NOTDIR.when(from.file_type() != to.file_type())?;
        let old = name_of(old)?;
        let new = name_of(new)?;
        let has_changed = entries::rename(caller, &from, &old, &to, &new).await?;
        // One is for the source folder, and one for the target.
        self.tell_change(has_changed);
        self.tell_change(has_changed);
        Ok(())
    }
}
