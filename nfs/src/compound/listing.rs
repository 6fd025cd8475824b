//! READDIR (RFC 8881, 18.23). A cookie is the hash of a name, and entries come in the order of their cookies. So any node can continue a listing.

use std::time::Instant;

use files::posix::Inode;
use files::{AccessMask, Caller, Name};
use xxhash_rust::xxh3::xxh3_64;

use super::Compound;
use super::listed_names::{Names, Page};
use super::places::{of_root, stale};
use crate::attributes::{FILE_HANDLE, INODES, READ_ERROR, SPACE, Source, WRITE_ONLY};
use crate::handle::FileHandle;
use crate::status::{Result, Status};
use crate::xdr::Writer;

/// The entries that the server looks at in one step.
const BATCH: usize = 64;
/// The end of the list, and the flag that says whether the folder has ended.
const TAIL_BYTES: usize = 8;

/// A name with its cookie, if that lies behind `after`. Cookies are positive as offsets of Linux,
/// and 0, 1 and 2 are reserved.
fn entry_behind(after: u64, name: &Name) -> Option<(u64, Name)> {
    let cookie = (xxh3_64(name.host_bytes()) >> 1).max(3);
    (cookie > after).then(|| (cookie, name.clone()))
}

impl Compound {
    pub(super) async fn read_dir(&mut self, caller: &mut Caller<'_>, cookie: u64, bytes_max: usize, wanted: u128) -> Result<()> {
        let handle = self.current()?.handle;
        Status::BAD_COOKIE.when(cookie == 1 || cookie == 2)?;
        Status::INVAL.when(wanted & WRITE_ONLY != 0)?;
        let folder = if handle == FileHandle::Root { None } else { Some(self.folder(caller).await.map_err(not_folder)?) };
        let mut page = Page { folder: handle, after: cookie, bytes_max: bytes_max.min(self.room()) };
        let mut names = self.names_of(caller, folder.as_ref(), page).await?;
        // A handle or an attribute would give a user more than the names of a folder that this user may not traverse.
        let only_names = match &folder {
            Some(folder) => !folder.rights(caller).await.map_err(stale)?.contains(AccessMask::EXECUTE),
            None => false,
        };
        Status::ACCESS.when(only_names && wanted != 0 && wanted & READ_ERROR == 0)?;
        let wanted = if only_names { wanted & READ_ERROR } else { wanted };
        let end = (self.out.len() + page.bytes_max).saturating_sub(TAIL_BYTES);
        let first = self.out.u64(0).len();
        Status::TOOSMALL.when(first > end)?;
        loop {
            for batch in names.entries.chunks(BATCH) {
                for ((cookie, name), source) in batch.iter().zip(self.sources(caller, folder.as_ref(), batch, wanted).await?) {
                    let (Some(source), before) = (source, self.out.len()) else { continue };
                    self.out.flag(true).u64(*cookie).bytes(name.host_bytes());
                    if only_names && wanted != 0 {
                        self.out.bitmap(READ_ERROR).bytes(&Status::ACCESS.0.to_be_bytes());
                    } else {
                        source.encode(wanted, &mut self.out);
                    }
                    if self.out.len() > end {
                        Status::TOOSMALL.when(before == first)?;
                        self.out.truncate(before);
                        self.out.flag(false).flag(false);
                        return Ok(());
                    }
                }
            }
            let Some((last, _)) = names.entries.last().filter(|_| !names.is_last) else { break };
            page.after = *last;
            names = self.names_of(caller, folder.as_ref(), page).await?;
        }
        self.out.flag(false).flag(true);
        Ok(())
    }

    /// The next names of a folder, or else of the shares.
    async fn names_of(&self, caller: &mut Caller<'_>, folder: Option<&Inode>, page: Page) -> Result<Names> {
        let Some(folder) = folder else {
            let shares = self.life.service.shares.iter().filter(|slot| slot.is_working()).map(|slot| slot.config());
            let shown = shares.filter(|share| share.browseable && share.exports_to(self.peer.client.ip()));
            let mut entries: Vec<_> =
                shown.filter_map(|share| entry_behind(page.after, &Name::exact(share.name.as_bytes()).ok()?)).collect();
            entries.sort_unstable();
            return Ok(Names { entries, is_last: true });
        };
        if page.after != 0
            && let Some(names) = self.life.listings.get(page, self.client()?.since)
        {
            return Ok(names);
        }
        let read_at = Instant::now();
        let window = folder.window(caller, move |name| entry_behind(page.after, name)).await.map_err(stale)?;
        Ok(self.life.listings.put(page, window, read_at))
    }

    /// The attributes of some entries of a folder, or else of shares. Each is none if it has gone or is hidden.
    async fn sources(
        &self,
        caller: &mut Caller<'_>,
        folder: Option<&Inode>,
        names: &[(u64, Name)],
        wanted: u128,
    ) -> Result<Vec<Option<Source>>> {
        let source = |share: &files::Share, file: files::posix::InodeAttributes, (space, inodes)| {
            let handle = FileHandle::File { share: share.config().share.get(), id: file.id };
            Source { space, inodes, ..Source::new(handle, file, self.life.announced_lease()) }
        };
        let Some(folder) = folder else {
            let mut sources = Vec::new();
            for (_, name) in names {
                let slot = self.life.service.shares.named(&name.host_text()).ok_or(Status::DELAY)?;
                let share = self.exported(slot.config().share.get(), &self.credential)?;
                let mut top = share.top_inode(caller).await?.attributes(caller).await?;
                if !self.meets_level(share.config().nfs_security) {
                    top = files::posix::InodeAttributes { id: top.id, ..of_root() };
                }
                sources.push(Some(source(&share, top, (None, [0; 3]))));
            }
            return Ok(sources);
        };
        let space = if wanted & SPACE == 0 { None } else { Some(folder.space(caller).await?) };
        let inodes = if wanted & INODES == 0 { [0; 3] } else { folder.inode_counts(caller).await? };
        let (listed, with_handles) = (|| names.iter().map(|(_, name)| name.clone()).collect(), wanted & FILE_HANDLE != 0);
        if self.is_at_version() {
            let (share, lease_time) = (folder.share.config().share.get(), self.life.announced_lease());
            let source = |(id, file)| Source { space, inodes, ..Source::new(FileHandle::Version { share, id }, file, lease_time) };
            let versions = folder.list_versions(caller, listed()).await.map_err(stale)?;
            return Ok(versions.into_iter().map(|version| version.map(source)).collect());
        }
        let mut files = folder.list(caller, listed(), with_handles).await?;
        if self.recall_writers(&files, wanted).await? {
            files = folder.list(caller, listed(), with_handles).await?;
        }
        Ok(files.into_iter().map(|file| Some(source(&folder.share, file?, (space, inodes)))).collect())
    }
}

/// Only LOOKUP and OPEN may return SYMLINK.
pub(super) fn not_folder(status: Status) -> Status {
    if status == Status::SYMLINK { Status::NOTDIR } else { status }
}
