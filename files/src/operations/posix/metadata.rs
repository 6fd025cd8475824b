//! The ACL and the extended attributes of a file, which NFS clients share with SMB clients.

use std::sync::Arc;

use policy::Descriptor;
use storage::Handle;
use tenure_boxed::boxed;

use super::{FileType, Inode};
use crate::base::{AccessMask, CompletionFilter, Cost, Error, FileError, FullEa, Result, SecurityInformation};
use crate::operations::Caller;
use crate::share::extended;
use crate::share::security::{Ace, PosixAcls, nfs_acl, with_nfs_acl};

impl Inode {
    /// The entries of its ACL. None for a special file, which has no ACL.
    #[boxed]
    pub async fn acl(&self, caller: &mut Caller<'_>) -> Result<Option<Vec<Ace>>> {
        let (Ok(handle), Some(ids)) = (self.handle(), &self.share.view.ids) else { return Ok(None) };
        // The host shows its permissions to each user who can reach the file.
        let needed = if self.share.volume.is_unix() { AccessMask::READ_ATTRIBUTES } else { AccessMask::READ_CONTROL };
        let descriptor = self.without_open(caller, needed).await?.descriptor(caller, false).await?;
        Ok(Some(nfs_acl(&descriptor, ids, handle.kind())))
    }

    /// Replaces its ACL. Fails with [`Error::InvalidOwner`] if an entry names no account.
    #[boxed]
    pub async fn set_acl(&self, caller: &mut Caller<'_>, acl: &[Ace]) -> Result<()> {
        caller.audit(&self.share, "permissions", || self.path_in_share(), None);
        self.check_writable(&caller.token)?;
        let (Ok(handle), Some(ids)) = (self.handle(), &self.share.view.ids) else { return Err(FileError::Unsupported.into()) };
        let open = self.without_open(caller, AccessMask::WRITE_DAC).await?;
        let before = open.descriptor(caller, false).await?;
        // `cp -p` sets the ACL that the mode has just given. A stored ACL would then bind the file for no reason.
        if nfs_acl(&before, ids, handle.kind()) == acl {
            return Ok(());
        }
        let after = caller.wait_for_storage(with_nfs_acl(&before, acl, ids)).await?;
        Box::pin(open.set_descriptor(caller, SecurityInformation::DACL, after)).await
    }

    /// Fails if an ACL names an unknown account, or is too long for any file.
    #[boxed]
    pub async fn check_acl(&self, caller: &mut Caller<'_>, acl: &[Ace]) -> Result<()> {
        let ids = self.share.view.ids.as_ref().ok_or(FileError::Unsupported)?;
        caller.wait_for_storage(with_nfs_acl(&Descriptor::default(), acl, ids)).await.map(drop)
    }

    /// Its POSIX ACLs. They take no more rights than its mode does.
    #[boxed]
    pub async fn posix_acls(&self, caller: &mut Caller<'_>) -> Result<PosixAcls> {
        if self.version.is_some() {
            return Ok(PosixAcls::default());
        }
        if let super::Entry::Special(special) = &self.entry {
            return Ok(PosixAcls { access: special.acl.clone(), ..PosixAcls::default() });
        }
        let (share, handle) = (Arc::clone(&self.share), Arc::clone(self.handle()?));
        Ok(caller.run(&self.share, Cost::Short, move || share.posix_acls(&handle)).await?)
    }

    /// Replaces them. Only a file or folder with Unix permissions has any to replace.
    #[boxed]
    pub async fn set_posix_acls(&self, caller: &mut Caller<'_>, new: PosixAcls) -> Result<()> {
        self.check_writable(&caller.token)?;
        self.handle().map_err(|_| FileError::Unsupported)?;
        self.require(caller, AccessMask::READ_ATTRIBUTES).await?;
        let asked = new.clone();
        if !self.run(caller, Cost::Short, move |inode, token| inode.share.check_posix_acls(token, inode.handle()?, &asked)).await? {
            return Ok(());
        }
        caller.audit(&self.share, "permissions", || self.path_in_share(), None);
        let (share, token) = (Arc::clone(&self.share), Arc::clone(&caller.token));
        let open = self.foreign(caller, AccessMask::WRITE_ATTRIBUTES)?;
        open.change_permissions(caller, move |handle| share.set_posix_acls(&token, handle, new)).await
    }

    /// Its extended attributes. Their names lack the prefix `user.`, as under Samba.
    #[boxed]
    pub async fn xattrs(&self, caller: &mut Caller<'_>) -> Result<Vec<FullEa>> {
        if matches!(self.file_type(), FileType::Special(_)) {
            return Ok(Vec::new());
        }
        self.require(caller, AccessMask::READ_EA).await?;
        self.run(caller, Cost::Short, |inode, _| Ok(extended::with_empty(inode.handle()?)?)).await
    }

    /// Sets the extended attribute with exactly this name, or removes it if there is no value.
    ///
    /// With `must_exist` it fails unless the attribute's presence is that: with [`FileError::Exists`], or with [`FileError::NotFound`].
    #[boxed]
    pub async fn set_xattr(
        &self,
        caller: &mut Caller<'_>,
        (name, value): (Vec<u8>, Option<Vec<u8>>),
        must_exist: Option<bool>,
    ) -> Result<()> {
        self.check_writable(&caller.token)?;
        self.handle().map_err(|_| Error::NotPrivileged)?;
        let open = self.without_open(caller, AccessMask::WRITE_EA).await?;
        let set = move |handle: &Handle| extended::set_exactly(handle, name, value, must_exist).and_then(|()| handle.set_archive());
        open.modify(caller, CompletionFilter::EA, set).await
    }
}
