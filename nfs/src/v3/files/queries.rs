//! The procedures that only look: GETATTR, LOOKUP, ACCESS, READLINK, FSSTAT, FSINFO and PATHCONF.

use files::posix::{FileType, Inode};
use files::{AccessMask, FILE_BYTES_MAX};

use super::Reply;
use crate::access;
use crate::attributes::{LINKS_MAX, NAME_BYTES_MAX};
use crate::entries::{self, name_of, stale};
use crate::handle::FileHandle;
use crate::session::DATA_BYTES_MAX;
use crate::status::{Result, Status};
use crate::v3::attributes::{self, encoded_handle};
use crate::xdr::Writer;

const BLOCK_BYTES: u32 = 4096;
/// Hard links, symbolic links, the same limits for all files, and settable times.
const PROPERTIES: u32 = 0x1b;

impl Reply<'_, '_, '_> {
    pub(super) async fn get_attributes(&mut self, file: FileHandle) -> Result<()> {
        let mut inode = self.attempt.inode(self.caller, file).await?;
        let file = self.newest_attributes(&mut inode).await?;
        let share = self.share();
        attributes::encode(&mut self.out, share, &file);
        Ok(())
    }

    /// The folder above one. The top of a share is its own parent, so no client leaves the share.
    pub(super) async fn parent_of(&mut self, folder: &Inode) -> Result<Inode> {
        match folder.parent_in(self.caller, &self.attempt.share).await? {
            Some(parent) => Ok(parent.record(self.caller).await?),
            None => Ok(folder.clone()),
        }
    }

    pub(super) async fn look_up(&mut self, folder: FileHandle, name: &[u8]) -> Result<()> {
        let folder = self.attempt.folder(self.caller, folder).await?;
        let mut found = match name {
            b"." => folder.require(self.caller, AccessMask::EXECUTE).await.map(|()| folder.clone())?,
            b".." => self.parent_of(&folder).await?,
            _ => entries::look_up(self.caller, &folder, &name_of(name)?).await?,
        };
        self.out.bytes(&encoded_handle(FileHandle::of(&found))?);
        // STALE would tell the client that the folder is gone. The name may have another file by now.
        let file = self
            .newest_attributes(&mut found)
            .await
            .map_err(|status| if status == Status::STALE { Status::DELAY } else { status })?;
        self.append_attributes(Some(&file));
        let of_folder = self.attributes(&folder).await?;
        self.append_attributes(Some(&of_folder));
        Ok(())
    }

    pub(super) async fn access(&mut self, file: FileHandle, asked: u32) -> Result<()> {
        let mut inode = self.attempt.inode(self.caller, file).await?;
        let file = self.newest_attributes(&mut inode).await?;
        let rights = inode.rights(self.caller).await.map_err(stale)?;
        self.append_attributes(Some(&file));
        self.out.u32(asked & access::meaningful(file.file_type == FileType::Folder) & access::allowed_by(rights));
        Ok(())
    }

    pub(super) async fn read_link(&mut self, link: FileHandle) -> Result<()> {
        let link = self.attempt.inode(self.caller, link).await?;
        let target = link.target().ok_or(Status::INVAL)?;
        link.require(self.caller, AccessMask::READ_ATTRIBUTES).await?;
        let file = self.attributes(&link).await?;
        self.append_attributes(Some(&file));
        self.out.bytes(target);
        Ok(())
    }

    /// Appends the attributes with which the replies about a file system begin.
    async fn append_attributes_of(&mut self, file: FileHandle) -> Result<Inode> {
        let inode = self.attempt.inode(self.caller, file).await?;
        let file = self.attributes(&inode).await?;
        self.append_attributes(Some(&file));
        Ok(inode)
    }

    pub(super) async fn space(&mut self, file: FileHandle) -> Result<()> {
        let inode = self.append_attributes_of(file).await?;
        let space = inode.space(self.caller).await?;
        let [available, free, all] = inode.inode_counts(self.caller).await?;
        for units in [space.total_units, space.free_units, space.available_units] {
            self.out.u64(units.saturating_mul(space.unit_bytes));
        }
        // The last word is the time for which these numbers stay.
        self.out.u64(all).u64(free).u64(available).u32(0);
        Ok(())
    }

    pub(super) async fn limits(&mut self, file: FileHandle) -> Result<()> {
        self.append_attributes_of(file).await?;
        // The largest size, the preferred size and its unit, first of READ and then of WRITE.
        for _ in 0..2 {
            self.out.u32(DATA_BYTES_MAX).u32(DATA_BYTES_MAX).u32(BLOCK_BYTES);
        }
        // The preferred size of READDIR, the largest file, and times to the nanosecond.
        self.out.u32(DATA_BYTES_MAX).u64(FILE_BYTES_MAX).u32(0).u32(1).u32(PROPERTIES);
        Ok(())
    }

    pub(super) async fn path_limits(&mut self, file: FileHandle) -> Result<()> {
        self.append_attributes_of(file).await?;
        // Long names are refused, chown is restricted, and names are exact.
        self.out.u32(LINKS_MAX).u32(NAME_BYTES_MAX).flag(true).flag(true).flag(false).flag(true);
        Ok(())
    }
}
