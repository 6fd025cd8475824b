//! READDIR (RFC 8881, 18.23). A cookie is the hash of a name, and entries come in the order of their cookies. So any node can continue a listing.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use files::posix::Inode;
use files::{AccessMask, Caller, Name};
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use super::Compound;
use super::places::stale;
use crate::attributes::{FILE_HANDLE, INODES, READ_ERROR, SPACE, Source, WRITE_ONLY};
use crate::handle::FileHandle;
use crate::status::{Result, Status};
use crate::xdr::Writer;

/// How long the names of a folder serve for the further pages of a listing.
const KEPT_FOR: Duration = Duration::from_secs(60);
const FOLDERS_KEPT_MAX: usize = 256;
const NAMES_KEPT_MAX: usize = 2 << 20;
/// The memory of a name of usual length.
const NAME_BYTES: u64 = 128;
/// The entries that the server looks at in one step.
const BATCH: usize = 64;
/// The end of the list, and the flag that says whether the folder has ended.
const TAIL_BYTES: usize = 8;

type Names = Arc<[(u64, Name)]>;

/// The sorted names of the folders that clients are in the midst of listing. Without them, each page would read the whole folder.
#[derive(Debug, Default)]
pub(crate) struct Listings(Mutex<VecDeque<(FileHandle, Instant, Names)>>);

impl Listings {
    /// Names from before a client has come to this node may lack files that were there when it began its listing at another.
    fn get(&self, folder: FileHandle, after: Instant) -> Option<Names> {
        let kept = self.0.lock();
        kept.iter()
            .find(|(of, since, _)| *of == folder && *since > after && since.elapsed() < KEPT_FOR)
            .map(|(.., names)| Arc::clone(names))
    }

    fn put(&self, folder: FileHandle, names: &Names) {
        let most =
            usize::try_from(files::budget::cache_bytes() / NAME_BYTES).map_or(NAMES_KEPT_MAX, |names| names.min(NAMES_KEPT_MAX));
        let mut kept = self.0.lock();
        kept.retain(|(of, since, _)| *of != folder && since.elapsed() < KEPT_FOR);
        while !kept.is_empty()
            && (kept.len() >= FOLDERS_KEPT_MAX || kept.iter().map(|(.., names)| names.len()).sum::<usize>() > most)
        {
            kept.pop_front();
        }
        kept.push_back((folder, Instant::now(), Arc::clone(names)));
    }
}

/// Cookies are positive as offsets of Linux, and 0, 1 and 2 are reserved.
fn sorted(names: impl IntoIterator<Item = Name>) -> Names {
    let mut names: Vec<(u64, Name)> = names.into_iter().map(|name| ((xxh3_64(name.host_bytes()) >> 1).max(3), name)).collect();
    names.sort_unstable();
    names.into()
}

impl Compound {
    pub(super) async fn read_dir(&mut self, caller: &mut Caller<'_>, cookie: u64, bytes_max: usize, wanted: u128) -> Result<()> {
        let handle = self.current()?.handle;
        Status::BAD_COOKIE.when(cookie == 1 || cookie == 2)?;
        Status::INVAL.when(wanted & WRITE_ONLY != 0)?;
        let folder = if handle == FileHandle::Root { None } else { Some(self.folder(caller).await.map_err(not_folder)?) };
        let names = match (&folder, self.life.listings.get(handle, self.client()?.since).filter(|_| cookie != 0)) {
            (Some(_), Some(names)) => names,
            (Some(folder), None) => {
                let names = sorted(folder.names(caller).await.map_err(stale)?);
                self.life.listings.put(handle, &names);
                names
            }
            (None, _) => {
                let shares = self.life.service.shares.iter().filter(|slot| slot.is_working()).map(|slot| slot.config());
                let shown = shares.filter(|share| share.browseable && share.exports_to(self.peer.client.ip()));
                sorted(shown.filter_map(|share| Name::exact(share.name.as_bytes()).ok()))
            }
        };
        // A handle or an attribute would give a user more than the names of a folder that this user may not traverse.
        let only_names = match &folder {
            Some(folder) => !folder.rights(caller).await.map_err(stale)?.contains(AccessMask::EXECUTE),
            None => false,
        };
        Status::ACCESS.when(only_names && wanted != 0 && wanted & READ_ERROR == 0)?;
        let wanted = if only_names { wanted & READ_ERROR } else { wanted };
        let end = (self.out.len() + bytes_max.min(self.room())).saturating_sub(TAIL_BYTES);
        let first = self.out.u64(0).len();
        Status::TOOSMALL.when(first > end)?;
        for batch in names[names.partition_point(|(of, _)| *of <= cookie)..].chunks(BATCH) {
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
        self.out.flag(false).flag(true);
        Ok(())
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
            Source { space, inodes, ..Source::new(handle, file, self.life.config.lease_time) }
        };
        let Some(folder) = folder else {
            let mut sources = Vec::new();
            for (_, name) in names {
                let slot = self.life.service.shares.named(&name.host_text()).ok_or(Status::DELAY)?;
                let share = self.exported(slot.config().share.get())?;
                sources.push(Some(source(&share, share.top_inode(caller).await?.attributes(caller).await?, (None, [0; 3]))));
            }
            return Ok(sources);
        };
        let space = if wanted & SPACE == 0 { None } else { Some(folder.space(caller).await?) };
        let inodes = if wanted & INODES == 0 { [0; 3] } else { folder.inode_counts(caller).await? };
        let files = folder.list(caller, names.iter().map(|(_, name)| name.clone()).collect(), wanted & FILE_HANDLE != 0).await?;
        Ok(files.into_iter().map(|file| Some(source(&folder.share, file?, (space, inodes)))).collect())
    }
}

/// Only LOOKUP and OPEN may return SYMLINK.
pub(super) fn not_folder(status: Status) -> Status {
    if status == Status::SYMLINK { Status::NOTDIR } else { status }
}
