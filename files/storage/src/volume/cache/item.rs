//! The cache's contents for one file or folder, and for one volume.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use lease::FileId;
use lease::limits::PROMISE;
use parking_lot::{Mutex, MutexGuard};

use super::budget::Reservation;
use super::cached_names::CachedNames;
use super::read_ahead::Windows;
use super::settled_pages::SettledPages;
use crate::base::error::Result;
use crate::base::formats::bundle::Bundle;
use crate::base::formats::record::Record;
use crate::base::identity::{self, index_number};
use crate::base::sys::Statx;
use crate::mount::Cache;
use crate::volume::cluster::Term;

/// How long a change by a program on the host can stay unseen.
const ITEM_LASTS: Duration = Duration::from_secs(1);

/// The items of one volume.
#[derive(Debug, Default)]
pub(crate) struct Items {
    pub(super) by_id: Mutex<HashMap<FileId, Arc<Item>>>,
    /// The id that each inode had last. The item of that id tells whether it still has.
    pub(super) ids: Mutex<HashMap<u64, FileId>>,
    pub(crate) settled: SettledPages,
    pub(crate) layouts: KnownLayouts,
}

/// The cache of one file or folder.
#[derive(Debug)]
pub(crate) struct Item {
    pub(crate) term: Term,
    pub(super) begun: Instant,
    pub(super) facts: Mutex<Facts>,
    /// The version of the file that the kernel's pages belong to. The items of one term share it, so that pages last as long as no host changes the file.
    pub(super) pages: Arc<Mutex<Option<Version>>>,
    pub(super) _reserved: Reservation,
}

/// The size, and the times of the last write and the last change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Version {
    size: u64,
    written: i64,
    changed: i64,
}

impl Version {
    pub(super) fn of(facts: &Statx) -> Version {
        let written = identity::nanoseconds(facts.stx_mtime);
        Version { size: facts.stx_size, written, changed: identity::nanoseconds(facts.stx_ctime) }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Facts {
    /// Counts this node's own changes, so that a fact which was read before one is not stored after it.
    pub(super) changes: u64,
    /// The deepest cache of the mount that the node has refreshed since the item began.
    pub(crate) refreshed: Cache,
    /// The kernel has no page that differs from the file as it was at that refresh, or from this node's later writes.
    pub(crate) has_new_pages: bool,
    /// The inode number and the change time, which together tell the file from any other.
    pub(super) inode: Option<(u64, i64)>,
    #[expect(clippy::option_option, reason = "the node may know that the file has no record")]
    pub(super) record: Option<Option<Record>>,
    pub(super) descriptor: Option<(Vec<u8>, Reservation)>,
    pub(crate) names: CachedNames,
    pub(crate) windows: Windows,
}

impl Items {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_id.lock().is_empty()
    }

    /// Frees the items that have expired, and closes their folders.
    pub(crate) fn expire(&self) {
        let mut items = self.by_id.lock();
        let _closed_outside_the_lock: Vec<_> = items.extract_if(|_, item| !item.is_of_use()).collect();
        items.shrink_to_fit();
        let mut ids = self.ids.lock();
        ids.retain(|_, id| items.contains_key(id));
        ids.shrink_to_fit();
        drop((ids, items));
    }
}

impl Item {
    /// The lock must not be held across a system call.
    pub(crate) fn facts(&self) -> MutexGuard<'_, Facts> {
        self.facts.lock()
    }

    /// Reads something from the file system, and stores it unless this node has changed the file meanwhile.
    pub(crate) fn fill<T>(&self, read: impl FnOnce() -> Result<T>, store: impl FnOnce(&mut Facts, &T)) -> Result<T> {
        let changes = self.facts().changes;
        let value = read()?;
        let mut facts = self.facts();
        if facts.changes == changes {
            store(&mut facts, &value);
        }
        Ok(value)
    }

    /// True if the kernel's pages belong to the file with these attributes.
    pub(crate) fn has_pages_of(&self, facts: &Statx) -> bool {
        *self.pages.lock() == Some(Version::of(facts))
    }

    /// The size of the file that the kernel's pages belong to, if this item has checked them.
    pub(crate) fn size_of_pages(&self) -> Option<u64> {
        if !self.facts().has_new_pages {
            return None;
        }
        self.pages.lock().map(|version| version.size)
    }

    /// Notes the attributes after a refresh or a write. None if the pages may differ from the file.
    pub(crate) fn note_pages(&self, facts: Option<&Statx>) {
        *self.pages.lock() = facts.map(Version::of);
    }

    pub(super) fn is_current(&self) -> bool {
        self.begun.elapsed() < ITEM_LASTS
    }

    /// True if the next item of its term can still take something over.
    fn is_of_use(&self) -> bool {
        self.is_current() || self.begun.elapsed() < ITEM_LASTS + PROMISE && self.pages.lock().is_some()
    }
}

impl Facts {
    /// The record and the descriptor, if the item has both and the kernel has no older attributes.
    pub(crate) fn attributes(&self) -> Option<(Option<Record>, Vec<u8>)> {
        Some((self.current_record(Cache::Kernel)?, self.descriptor.as_ref()?.0.clone()))
    }

    /// Notes the record, and the descriptor if the caller knows it.
    pub(crate) fn note_attributes(&mut self, record: Option<Record>, descriptor: Option<&[u8]>) {
        self.record = Some(record);
        descriptor.inspect(|bytes| self.note_descriptor(bytes));
    }

    pub(super) fn note_descriptor(&mut self, bytes: &[u8]) {
        self.descriptor = Reservation::for_bytes(bytes.len()).map(|reserved| (bytes.to_vec(), reserved));
    }

    /// The record, if the item has it and the mount shows the file as it is.
    #[expect(clippy::option_option, reason = "the node may know that the file has no record")]
    pub(crate) fn current_record(&self, cache: Cache) -> Option<Option<Record>> {
        self.record.filter(|_| self.refreshed >= cache)
    }
}

/// How much of a file's metadata is in its bundle. Each variant includes those before it.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Bundled {
    Nothing,
    RecordAndMaker,
    Descriptor,
}

/// Remembers [`Bundled`] for some recently used files, so that the node does not look for a bundle
/// before each read of a separate attribute. No node ever moves anything into a bundle.
///
/// Each slot has a hash of the file's id in its upper bits, and the variant in its lower two.
#[derive(Debug)]
pub(crate) struct KnownLayouts([AtomicU64; 256]);

impl Default for KnownLayouts {
    fn default() -> KnownLayouts {
        KnownLayouts([const { AtomicU64::new(Bundled::Descriptor as u64) }; 256])
    }
}

impl KnownLayouts {
    fn slot(&self, id: FileId) -> (&AtomicU64, u64) {
        let hash = index_number(id);
        (&self.0[usize::from(hash.to_le_bytes()[0])], hash & !3)
    }

    pub(crate) fn note(&self, id: FileId, bundle: Option<&Bundle>) {
        let bundled = match bundle {
            None => Bundled::Nothing,
            Some(Bundle { descriptor: None, .. }) => Bundled::RecordAndMaker,
            Some(_) => Bundled::Descriptor,
        };
        let (slot, hash) = self.slot(id);
        slot.store(hash | bundled as u64, Ordering::Relaxed);
    }

    pub(crate) fn lacks(&self, id: FileId, part: Bundled) -> bool {
        let (slot, hash) = self.slot(id);
        let known = slot.load(Ordering::Relaxed);
        known & !3 == hash && known & 3 < part as u64
    }
}
