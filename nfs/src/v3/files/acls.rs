//! GETACL and SETACL of the program NFSACL.

use files::posix::PosixAcls;

use super::Reply;
use crate::entries::stale;
use crate::handle::FileHandle;
use crate::status::{Result, Status};
use crate::v3::acl;

impl Reply<'_, '_, '_> {
    pub(super) async fn get_acls(&mut self, file: FileHandle, wanted: u32) -> Result<()> {
        Status::INVAL.when(wanted & !acl::ALL_WANTED != 0)?;
        let inode = self.attempt.inode(self.caller, file).await?;
        let file = self.attributes(&inode).await?;
        let acls = inode.posix_acls(self.caller).await.map_err(stale)?;
        // No attributes go along, because they may lack the writes that another client caches.
        self.append_attributes(None);
        acl::encode(&mut self.out, acls, &file, wanted);
        Ok(())
    }

    pub(super) async fn set_acls(&mut self, file: FileHandle, acls: &PosixAcls) -> Result<()> {
        Status::INVAL.when(!acl::is_valid(&acls.access) || !acl::is_valid(&acls.default))?;
        let inode = self.attempt.inode(self.caller, file).await?;
        inode.set_posix_acls(self.caller, acls.clone()).await.map_err(stale)?;
        self.append_fresh_attributes(&inode).await;
        Ok(())
    }
}
