//! Looks up the attributes of the entries that a listing has.

use std::thread;

use lease::FileId;

use super::special::Special;
use crate::base::attributes::Attributes;
use crate::base::error::{Error, Result};
use crate::base::formats::record::Record;
use crate::base::identity;
use crate::base::name::Name;
use crate::base::stat::{Kind, Stat, kind_of};
use crate::base::sys::{FileType, Statx};
use crate::base::threads::generation::Generation;
use crate::base::threads::{CommonThread, Threads};
use crate::handle::Handle;
use crate::mount::Cache;
use crate::mount::folder::path_of;
use crate::volume::Volume;
use crate::volume::cluster::Term;

/// Threads that look up the entries of one listing, and the entries that are worth a thread.
const THREADS: usize = 4;
const ENTRIES_PER_THREAD_MIN: usize = 8;

/// One entry of a directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Its name; `.` and `..` come first.
    pub name: String,
    /// Which file it is.
    pub id: FileId,
    /// What is known of it.
    pub stat: Stat,
}

/// A name that a listing has found.
#[derive(Debug)]
pub(crate) struct Listed {
    pub(crate) name: Name,
    /// None if the node has looked the name up, and not read the folder.
    pub(crate) inode: Option<u64>,
}

impl Volume {
    /// Looks up the entries of a listing. On a remote mount several threads do, since each entry takes round trips to the storage.
    pub fn side_by_side<E: Sync, T: Send>(&self, entries: &[E], look_at: impl Fn(&E) -> T + Sync) -> Vec<T> {
        let look_at = |part: &[E]| part.iter().map(&look_at).collect::<Vec<_>>();
        let threads = if self.mount().is_remote() { THREADS } else { 1 };
        let helpers: Vec<_> = (1..threads).map_while(|_| CommonThread::take()).collect();
        let mut parts = entries.chunks(entries.len().div_ceil(1 + helpers.len()).max(ENTRIES_PER_THREAD_MIN));
        let first = parts.next().unwrap_or_default();
        // The helpers join this job's generation, because the job waits for them.
        let generation = Generation::current();
        let help = |part| generation.run(|| look_at(part));
        thread::scope(|scope| {
            let others: Vec<_> =
                parts.map(|part| thread::Builder::new().spawn_scoped(scope, move || help(part)).map_err(|_| part)).collect();
            let mut found = look_at(first);
            for other in others {
                found.extend(
                    other.map_or_else(look_at, |thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))),
                );
            }
            found
        })
    }
}

impl Listed {
    /// The entry, if it is still there and clients may see it. `term` is that of the folder's promise when the name was found.
    pub(crate) fn look_at(&self, folder: &Handle, term: Option<Term>, shows_specials: bool) -> Result<Option<Entry>> {
        Threads::refuse_superseded_job()?;
        let (volume, name) = (&folder.volume, &self.name);
        let caches = volume.mount().caches();
        // Reading the folder has refreshed what a daemon caches of its entries.
        let cache = if self.inode.is_some() { caches.data.min(Cache::Kernel) } else { caches.data };
        let is_unchanged = term.is_some() && volume.cached(folder.id, Kind::Directory).map(|item| item.term) == term;
        if is_unchanged && let Some(entry) = self.look_at_by_name(folder, cache) {
            return Ok(Some(entry));
        }
        volume.mount().refresh_name(&folder.file, name);
        let found = identity::facts_at(&folder.file, name).and_then(|facts| {
            if shows_specials && kind_of(&facts).is_err() {
                let special = Special::of_entry(&folder.as_directory()?, &[], name, &facts)?;
                return Ok(special.map(|special| (special.id, Stat { attributes: Attributes::REPARSE_POINT, ..special.stat })));
            }
            let found = volume.look_past(cache, &folder.file, folder.id, name, &facts);
            if found == Err(Error::AccessDenied) {
                folder.log_left_out(name, &facts);
            }
            Ok(found?.map(|found| (found.id, found.stat)))
        });
        match found {
            Ok(found) => Ok(found.map(|(id, stat)| Entry { name: name.as_str().to_owned(), id, stat })),
            // Gone meanwhile, or neither file nor directory.
            Err(Error::NotFound | Error::AccessDenied) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Looks at a plain file without opening it. None in any other case, and after an error: the caller then takes the long way, which reports it.
    fn look_at_by_name(&self, folder: &Handle, cache: Cache) -> Option<Entry> {
        let (volume, name) = (&folder.volume, &self.name);
        let is_it = |facts: &Statx| {
            identity::file_type(facts) == FileType::RegularFile && self.inode.is_none_or(|inode| inode == facts.stx_ino)
        };
        let cached = self.inode.is_none_or(|inode| volume.has_cached_inode(inode)).then(|| {
            let facts = identity::facts_at(&folder.file, name).ok().filter(is_it)?;
            let (id, item) = volume.cached_inode(&facts)?;
            let record = item.facts().current_record(cache)?;
            Some(UnopenedFile::new(volume, name, id, &facts, record))
        });
        let read = || {
            let listed_inode = self.inode?;
            folder.read_unopened(name).filter(|file| file.inode() == listed_inode)
        };
        let file = cached.flatten().or_else(read)?;
        Some(Entry { name: name.as_str().to_owned(), id: file.id, stat: file.stat })
    }
}

/// The metadata of a regular file that the node has not opened.
///
/// The node reads it by the file's name. That saves a listing one open and one close for each
/// entry.
#[derive(Debug)]
pub struct UnopenedFile {
    /// Its id.
    pub id: FileId,
    /// Its security descriptor, if that is stored together with the id.
    pub descriptor: Option<Vec<u8>>,
    pub(super) stat: Stat,
    facts: Statx,
}

impl UnopenedFile {
    pub(super) fn new(volume: &Volume, name: &Name, id: FileId, facts: &Statx, record: Option<Record>) -> UnopenedFile {
        let record = record.unwrap_or_else(|| volume.default_record(Kind::File, facts));
        let stat = Stat::new(Kind::File, &volume.mount().for_clients(*facts), Some(&record));
        UnopenedFile { id, descriptor: None, stat: volume.stat_by_name(stat, Some(name)), facts: *facts }
    }

    pub(crate) fn inode(&self) -> u64 {
        self.facts.stx_ino
    }

    /// See [`Handle::stat_as_on_host`].
    pub fn stat_as_on_host(&self) -> (Stat, (u32, u32, u32)) {
        (self.stat.as_on_host(&self.facts), identity::owners_and_mode(&self.facts))
    }
}

impl Handle {
    /// The regular file with exactly this name in this folder, on a mount that caches no names.
    ///
    /// None in any other case, and after an error. The caller then opens the entry, which reports
    /// the error.
    pub fn unopened_file(&self, name: &Name) -> Option<UnopenedFile> {
        let mount = self.volume.mount();
        if mount.is_remote() && !mount.is_only_ceph() || self.as_directory().ok()?.hides(name) {
            return None;
        }
        self.read_unopened(name)
    }

    /// Like [`unopened_file`](Handle::unopened_file). The caller must know that the mount has no
    /// stale entry for this name.
    pub(super) fn read_unopened(&self, name: &Name) -> Option<UnopenedFile> {
        let volume = &self.volume;
        let facts = volume.mount().refreshed_entry(&self.file, name).ok()?;
        if identity::file_type(&facts) != FileType::RegularFile {
            return None;
        }
        let path = path_of(&self.file).join(name.on_host());
        let (id, bundle) = volume.current_id_at(&path, &facts).ok()??;
        let record = if let Some(bundle) = &bundle { Some(bundle.record) } else { volume.records().read_at(&path)? };
        let descriptor = volume.bundled_descriptor_if_final(bundle.and_then(|bundle| bundle.descriptor), &facts);
        Some(UnopenedFile { descriptor, ..UnopenedFile::new(volume, name, id, &facts, record) })
    }
}
