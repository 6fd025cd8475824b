//! READDIR and READDIRPLUS.

use files::posix::Inode;
use files::{AccessMask, index_number};
use lease::FileId;

use super::Reply;
use crate::entries::stale;
use crate::handle::FileHandle;
use crate::listed_names::Page;
use crate::listing::{BATCH, Listed, TAIL_BYTES, look_at};
use crate::session::DATA_BYTES_MAX;
use crate::status::{Result, Status};
use crate::v3::attributes::encoded_handle;
use crate::xdr::Writer;

/// NFS 3 clients expect `.` and `..` in a listing. These are their cookies.
const DOT: u64 = 1;
const DOT_DOT: u64 = 2;

/// The page of a listing that the node fills.
#[derive(Debug, Clone, Copy)]
struct Room {
    /// The length of the reply before the first entry.
    first: usize,
    /// The length that the reply may have after the last entry.
    end: usize,
    is_plus: bool,
}

impl Reply<'_, '_, '_> {
    pub(super) async fn list(&mut self, handle: FileHandle, cookie: u64, bytes_max: u32, is_plus: bool) -> Result<()> {
        let folder = self.attempt.folder(self.caller, handle).await?;
        let rights = folder.rights(self.caller).await.map_err(stale)?;
        Status::ACCESS.when(!rights.contains(AccessMask::READ_DATA))?;
        // A handle or an attribute would give more than the names of a folder that the user may not traverse.
        let may_traverse = rights.contains(AccessMask::EXECUTE);
        let bytes_max = bytes_max.min(DATA_BYTES_MAX) as usize;
        let end = (self.out.len() + bytes_max).saturating_sub(TAIL_BYTES);
        let of_folder = self.attributes(&folder).await?;
        self.append_attributes(Some(&of_folder));
        let room = Room { first: self.out.u64(0).len(), end, is_plus };
        Status::TOOSMALL.when(room.first > end)?;
        let is_complete = self.add_dots(&folder, cookie, room, may_traverse).await? && {
            let after = if cookie <= DOT_DOT { 0 } else { cookie };
            self.add_names(&folder, Page { folder: handle, after, bytes_max }, room, is_plus && may_traverse).await?
        };
        self.out.flag(false).flag(is_complete);
        Ok(())
    }

    /// False if the page is full.
    async fn add_dots(&mut self, folder: &Inode, cookie: u64, room: Room, may_traverse: bool) -> Result<bool> {
        if cookie < DOT && !self.add_entry(room, DOT, b".", folder.id(), None)? {
            return Ok(false);
        }
        if cookie >= DOT_DOT {
            return Ok(true);
        }
        let parent = if may_traverse { self.parent_of(folder).await?.id() } else { folder.id() };
        self.add_entry(room, DOT_DOT, b"..", parent, None)
    }

    /// False if the page is full.
    async fn add_names(&mut self, folder: &Inode, mut page: Page, room: Room, with_details: bool) -> Result<bool> {
        let life = &self.attempt.call.life;
        loop {
            let names = life.names_in(self.caller, folder, page, self.attempt.machine.since).await?;
            for batch in names.entries.chunks(BATCH) {
                let mut entries = look_at(self.caller, folder, batch, with_details).await?;
                if with_details && life.recall_listed(self.attempt.machine.id, folder, &entries).await? {
                    entries = look_at(self.caller, folder, batch, with_details).await?;
                }
                for ((cookie, name), entry) in batch.iter().zip(entries) {
                    let Some(entry) = entry else { continue };
                    if !self.add_entry(room, *cookie, name.host_bytes(), entry.file.id, with_details.then_some(entry))? {
                        return Ok(false);
                    }
                }
            }
            match names.entries.last() {
                Some((last, _)) if !names.is_last => page.after = *last,
                _ => return Ok(true),
            }
        }
    }

    /// False if the entry does not fit.
    fn add_entry(&mut self, room: Room, cookie: u64, name: &[u8], id: FileId, details: Option<Listed>) -> Result<bool> {
        let before = self.out.len();
        self.out.flag(true).u64(index_number(id)).bytes(name).u64(cookie);
        if room.is_plus {
            self.append_attributes(details.as_ref().map(|entry| &entry.file));
            match details.and_then(|entry| encoded_handle(entry.handle).ok()) {
                Some(handle) => self.out.flag(true).bytes(&handle),
                None => self.out.flag(false),
            };
        }
        if self.out.len() <= room.end {
            return Ok(true);
        }
        Status::TOOSMALL.when(before == room.first)?;
        self.out.truncate(before);
        Ok(false)
    }
}
