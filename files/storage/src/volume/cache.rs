//! A node caches a file or folder while the cluster promises that no other node changes it (docs/caching.md).
//!
//! An item lasts for one term of its promise, and for a second at most, because programs on the host tell nobody of their changes.

pub(crate) mod budget;
pub(crate) mod cached_names;
pub(crate) mod item;
pub(crate) mod name_cache;
pub(crate) mod read_ahead;
mod settled_pages;

use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::Instant;

use lease::{FileId, FileKey, Folder, Subject};
use parking_lot::Mutex;

use self::budget::Reservation;
use self::item::{Facts, Item};
use super::Volume;
use crate::base::error::Result;
use crate::base::formats::record::Record;
use crate::base::identity;
use crate::base::mutation::Mutation;
use crate::base::stat::{Kind, Stat, kind_of};
use crate::base::sys::Statx;
use crate::mount::late_errors::LateErrors;
use crate::mount::{Cache, Caches};

/// An open file or folder, as far as the cache has to know it.
#[derive(Clone, Copy)]
pub(crate) struct OpenFile<'a> {
    pub(crate) fd: BorrowedFd<'a>,
    pub(crate) id: FileId,
    pub(crate) kind: Kind,
    /// A refresh may sync the descriptor, and keeps the error of that here.
    pub(crate) late_errors: &'a LateErrors,
}

impl Volume {
    /// The subject of the promise for this file or folder. None if the node does not cache on this mount.
    fn subject(&self, id: FileId, kind: Kind) -> Option<Subject> {
        let (mount, key) = (self.mount(), FileKey { volume: self.id(), file: id, stream: None });
        let subject = if kind == Kind::File { Subject::file(&key) } else { Subject::names(Folder::from(key)) };
        // The kernel's CephFS client is coherent, but without this cache each new name would read its whole folder.
        let gains = mount.caches() != Caches::default() || kind == Kind::Directory && mount.is_of_ceph();
        (gains && !mount.inodes_differ()).then_some(subject)
    }

    /// Has the node ask for a promise in the background, or renew it.
    pub(crate) fn want_cached(&self, id: FileId, kind: Kind) {
        match self.cluster().zip(self.subject(id, kind)) {
            Some((cluster, subject)) if kind == Kind::File => cluster.want_promise(subject),
            Some((cluster, _)) => cluster.want_names(Folder { volume: self.id(), id }),
            None => {}
        }
    }

    /// The item of a file or folder, if the node has the promise for it now. It makes no system call for a file.
    pub(crate) fn cached(&self, id: FileId, kind: Kind) -> Option<Arc<Item>> {
        let promised = self.cluster()?.promise(self.subject(id, kind)?);
        let mut items = self.items().by_id.lock();
        let known = items.get(&id).filter(|item| item.is_current());
        if let Some(item) = known.filter(|item| Some(item.term) == promised || Mutation::CachesAfterRecall.is_on()) {
            return Some(Arc::clone(item));
        }
        let (term, reserved) = (promised?, Reservation::for_bytes(size_of::<Item>())?);
        let pages = items.get(&id).filter(|last| last.term == term).map(|last| Arc::clone(&last.pages)).unwrap_or_default();
        let item = Arc::new(Item { term, begun: Instant::now(), facts: Mutex::default(), pages, _reserved: reserved });
        let _closed_outside_the_lock = items.insert(id, Arc::clone(&item));
        drop(items);
        Some(item)
    }

    /// Notes a change that this node has made or tried. The result of `update` is dropped outside the locks, since it may close folders.
    pub(crate) fn note_change<T>(&self, id: FileId, update: impl FnOnce(&mut Facts) -> T) {
        let item = self.items().by_id.lock().get(&id).cloned();
        let _removed = item.as_ref().map(|item| {
            let mut facts = item.facts();
            facts.changes += 1;
            update(&mut facts)
        });
    }

    /// Notes that this node has changed the record or the access list of a file, or has deleted it.
    pub(crate) fn forget_attributes(&self, id: FileId) {
        self.note_change(id, |facts| (facts.record, facts.descriptor, facts.inode) = (None, None, None));
    }

    /// Notes that a write has failed. The kernel's pages and attributes may show it all the same.
    pub(crate) fn forget_data(&self, id: FileId) {
        self.items().by_id.lock().get(&id).inspect(|item| item.note_pages(None));
        self.items().settled.forget(id);
        self.note_change(id, |facts| {
            (facts.refreshed, facts.has_new_pages) = (Cache::Coherent, false);
            std::mem::take(&mut facts.windows)
        });
    }

    /// Notes the attributes after a refresh or a write, for the time when the file's promise has ended.
    pub(crate) fn note_fresh_pages(&self, id: FileId, facts: &Statx) {
        if self.mount().is_only_ceph() {
            self.items().settled.note(id, facts);
        }
    }

    /// False if [`cached_inode`](Volume::cached_inode) cannot find a file with this inode number.
    pub(crate) fn has_cached_inode(&self, inode: u64) -> bool {
        self.items().ids.lock().contains_key(&inode)
    }

    /// The id and the item of a file that has not changed since the node last saw its attributes.
    pub(crate) fn cached_inode(&self, facts: &Statx) -> Option<(FileId, Arc<Item>)> {
        let id = self.items().ids.lock().get(&facts.stx_ino).copied().filter(|_| self.is_on_top_device(facts))?;
        let item = self.cached(id, kind_of(facts).ok()?)?;
        let is_same = item.facts().inode == Some((facts.stx_ino, identity::nanoseconds(facts.stx_ctime)));
        is_same.then_some((id, item))
    }

    /// Notes the attributes that an open file has now.
    pub(crate) fn note_inode(&self, id: FileId, item: Option<&Item>, facts: &Statx) {
        if let Some(item) = item.filter(|_| self.is_on_top_device(facts)) {
            item.facts().inode = Some((facts.stx_ino, identity::nanoseconds(facts.stx_ctime)));
            self.items().ids.lock().insert(facts.stx_ino, id);
        }
    }

    /// The attributes of an open file past the mount's caches, down to this one. One refresh is enough for an item.
    pub(crate) fn refresh(&self, file: impl AsFd, item: Option<&Item>, cache: Cache, late_errors: &LateErrors) -> Result<Statx> {
        let is_refreshed = item.is_some_and(|item| item.facts().refreshed >= cache);
        let mark = late_errors.mark();
        let facts = self.mount().refresh_recording(if is_refreshed { Cache::Coherent } else { cache }, file, late_errors);
        if let (Err(_), Err(error)) = (&facts, late_errors.none_since(mark)) {
            self.count_failed_write_back(error);
        }
        let facts = facts?;
        if let Some(mut known) = item.map(Item::facts) {
            known.refreshed = known.refreshed.max(cache);
        }
        Ok(facts)
    }

    /// The sizes, times and attributes of an open file or folder, and the host's `statx` that they come from.
    pub(crate) fn stat_and_facts(&self, open: OpenFile<'_>, cache: Cache) -> Result<(Stat, Statx)> {
        let OpenFile { fd: file, id, kind, late_errors } = open;
        let item = self.cached(id, kind);
        let facts = self.refresh(file, item.as_deref(), cache, late_errors)?;
        self.note_inode(id, item.as_deref(), &facts);
        let record = self.record(file, id, item.as_deref())?.unwrap_or_else(|| self.default_record(kind, &facts));
        Ok((self.mount().stat(file, kind, &facts, Some(&record)), facts))
    }

    /// The record of an open file.
    pub(crate) fn record(&self, file: impl AsFd, id: FileId, item: Option<&Item>) -> Result<Option<Record>> {
        let read = || self.read_record(&file, id);
        let Some(item) = item else { return read() };
        if let Some(known) = item.facts().record {
            return Ok(known);
        }
        item.fill(|| self.sync_once(&file, item).and_then(|()| read()), |facts, record| facts.record = Some(*record))
    }

    /// The security descriptor that is kept with an open file or folder, or its encoded
    /// [`UnixRights`](crate::UnixRights). A caller that has just read `facts` saves a call.
    pub(crate) fn descriptor(&self, open: OpenFile<'_>, facts: Option<&Statx>) -> Result<Vec<u8>> {
        let OpenFile { fd: file, id, kind, late_errors } = open;
        let item = self.cached(id, kind);
        let read = || {
            if let Some(item) = &item {
                self.sync_once(file, item)?;
            }
            if !self.is_unix() {
                // The caller's facts can be older than the promise that keeps a cached item valid.
                // So the node reads them again for the cache.
                return self.windows_descriptor(file, id, facts.filter(|_| item.is_none()));
            }
            self.refresh_rights(file, kind, item.as_deref(), late_errors)?;
            Ok(self.unix_rights(file, id, item.is_some())?.encode())
        };
        let Some(item) = &item else { return read() };
        if let Some((descriptor, _)) = &item.facts().descriptor {
            return Ok(descriptor.clone());
        }
        item.fill(read, |facts, bytes| facts.note_descriptor(bytes))
    }

    /// NFS drops the extended attributes that it has cached when it sees that the file has changed.
    fn sync_once(&self, file: impl AsFd, item: &Item) -> Result<()> {
        let is_synced = item.facts().refreshed >= Cache::Kernel;
        // CephFS shows each change of an extended attribute at once. A forced refresh would make the
        // kernel's client ask the metadata server.
        if is_synced || self.mount().coherent {
            return Ok(());
        }
        self.refresh(file, Some(item), Cache::Kernel, &LateErrors::default()).map(drop)
    }
}
