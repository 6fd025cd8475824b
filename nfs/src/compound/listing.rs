//! READDIR (RFC 8881, 18.23).

use files::posix::{Inode, InodeAttributes};
use files::{AccessMask, Caller, Name, ShareSpec};

use super::Compound;
use super::places::of_pseudo_folder;
use crate::attributes::{FILE_HANDLE, INODES, READ_ERROR, SPACE, Source, WRITE_ONLY};
use crate::entries::stale;
use crate::handle::FileHandle;
use crate::listed_names::{Names, Page};
use crate::listing::{BATCH, Listed, TAIL_BYTES, entry_behind, look_at};
use crate::namespace::Target;
use crate::status::{Result, Status};
use crate::xdr::Writer;

impl Compound {
    pub(super) async fn read_dir(&mut self, caller: &mut Caller<'_>, cookie: u64, bytes_max: usize, wanted: u128) -> Result<()> {
        let handle = self.current()?.handle;
        Status::BAD_COOKIE.when(cookie == 1 || cookie == 2)?;
        Status::INVAL.when(wanted & WRITE_ONLY != 0)?;
        let folder = if handle.is_above_shares() { None } else { Some(self.folder(caller).await.map_err(not_folder)?) };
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
                for ((cookie, name), source) in
                    batch.iter().zip(self.sources(caller, (handle, folder.as_ref()), batch, wanted).await?)
                {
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

    /// The next names of a share's folder, or else of a folder above the shares.
    async fn names_of(&self, caller: &mut Caller<'_>, folder: Option<&Inode>, page: Page) -> Result<Names> {
        if let Some(folder) = folder {
            return self.life.names_in(caller, folder, page, self.client()?.since).await;
        }
        let view = self.life.view_of(self.peer.client);
        let names = view.names_in(&view.path_of(page.folder).ok_or(Status::STALE)?);
        let mut entries: Vec<_> = names.iter().filter_map(|name| entry_behind(page.after, &Name::exact(name).ok()?)).collect();
        entries.sort_unstable();
        Ok(Names { entries, is_last: true })
    }

    /// The attributes of some entries of a folder. Each is none if it has gone or is hidden.
    async fn sources(
        &self,
        caller: &mut Caller<'_>,
        (handle, folder): (FileHandle, Option<&Inode>),
        names: &[(u64, Name)],
        wanted: u128,
    ) -> Result<Vec<Option<Source>>> {
        let Some(folder) = folder else {
            let mut sources = Vec::new();
            for (_, name) in names {
                sources.push(match self.target_in(handle, name.host_bytes()) {
                    Ok(Target::Share(share)) => self.source_of_top(caller, &share).await?,
                    Ok(Target::Folder(handle)) => Some(Source::new(handle, of_pseudo_folder(handle), self.life.announced_lease())),
                    Err(_) => None,
                });
            }
            return Ok(sources);
        };
        let space = if wanted & SPACE == 0 { None } else { Some(folder.space(caller).await?) };
        let inodes = if wanted & INODES == 0 { [0; 3] } else { folder.inode_counts(caller).await? };
        let with_handles = wanted & FILE_HANDLE != 0;
        let mut entries = look_at(caller, folder, names, with_handles).await?;
        let files: Vec<_> = entries.iter().map(|entry| entry.map(|entry| entry.file)).collect();
        if self.recall_writers(&files, wanted).await? {
            entries = look_at(caller, folder, names, with_handles).await?;
        }
        let source = |Listed { handle, file }| Source { space, inodes, ..Source::new(handle, file, self.life.announced_lease()) };
        let mut sources = Vec::new();
        for ((_, name), entry) in names.iter().zip(entries) {
            // A client would unmount the other share if a listing and a lookup differed.
            let over = self.life.view_of(self.peer.client).share_over(folder, name.host_bytes());
            sources.push(match over {
                Some(share) => self.source_of_top(caller, &share).await?,
                None => entry.map(source),
            });
        }
        Ok(sources)
    }

    /// The attributes of a share's top folder. None if the share refuses the client's port.
    async fn source_of_top(&self, caller: &mut Caller<'_>, share: &ShareSpec) -> Result<Option<Source>> {
        if !self.life.admits(share, self.peer.client) {
            return Ok(None);
        }
        let top = self.exported(share.share.get(), &self.credential)?.top_inode(caller).await?;
        let mut file = top.attributes(caller).await?;
        if !self.meets_level(share.nfs_security) {
            file = InodeAttributes { id: file.id, ..of_pseudo_folder(FileHandle::Root) };
        }
        Ok(Some(Source::new(FileHandle::of(&top), file, self.life.announced_lease())))
    }
}

/// Only LOOKUP and OPEN may return SYMLINK.
pub(super) fn not_folder(status: Status) -> Status {
    if status == Status::SYMLINK { Status::NOTDIR } else { status }
}
