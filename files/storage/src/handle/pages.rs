//! Gets a handle past the attributes and pages that this node's mount has cached, if another node
//! may have changed the file.

use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Handle;
use super::host_file::HostFile;
use crate::base::error::Result;
use crate::base::mutation::Mutation;
use crate::base::stat::Kind;
use crate::base::sys::Statx;
use crate::base::threads::in_process_lock::InProcessGuard;
use crate::mount::{self, Cache};
use crate::volume::cache::item::Item;
use crate::volume::locks::REMOTE_WAIT_MAX;

/// The node asks for a file's promise from this read or write of a handle on. A small file is closed before, and would not repay the request.
const PROMISE_FROM_USE: u64 = 3;

impl Handle {
    /// The item under which the data is cached. A named stream has none.
    pub(crate) fn cached_data(&self) -> Option<Arc<Item>> {
        if self.stream.is_some() || self.kind != Kind::File {
            return None;
        }
        if self.uses.fetch_add(1, Ordering::Relaxed) >= PROMISE_FROM_USE {
            self.volume.want_cached(self.id, self.kind);
        }
        self.volume.cached(self.id, self.kind)
    }

    /// The deepest cache that the mount has of the data.
    pub(crate) fn mount_cache(&self) -> Cache {
        if Mutation::TrustsDaemon.is_on() { Cache::Kernel } else { self.volume.mount().caches().data }
    }

    /// The attributes of one of this handle's descriptors, with all changes that other nodes have published.
    pub(crate) fn refresh(&self, file: &File) -> Result<Statx> {
        let item = std::ptr::eq(file, &raw const **self.file).then(|| self.volume.cached(self.id, self.kind)).flatten();
        self.volume.refresh(file, item.as_deref(), self.mount_cache(), &self.late_errors)
    }

    /// Makes sure that the mount has no old data. Under a promise that takes one refresh, and reads then run side by side.
    pub(crate) fn refreshed(&self, item: Option<&Item>) -> Result<Option<InProcessGuard>> {
        if item.is_some_and(|item| item.facts().has_new_pages) {
            return Ok(Some(self.volume.memory().in_process_locks.share(self.id, REMOTE_WAIT_MAX)));
        }
        let turn = self.without_old_pages(item)?;
        if turn.is_some() && item.is_none() {
            let facts = self.volume.refresh(self.data()?, None, self.mount_cache(), &self.late_errors)?;
            self.note_fresh_pages(&facts);
        }
        Ok(turn)
    }

    pub(crate) fn note_fresh_pages(&self, facts: &Statx) {
        if self.stream.is_none() {
            self.volume.note_fresh_pages(self.id, facts);
        }
    }

    /// Drops the kernel's pages of the data if they can be old. No other thread of this node reads new ones in until the result is dropped.
    pub(crate) fn without_old_pages(&self, item: Option<&Item>) -> Result<Option<InProcessGuard>> {
        if self.volume.mount().caches().data == Cache::Coherent {
            return Ok(None);
        }
        let (file, turn) = (self.data()?, self.volume.memory().in_process_locks.wait(self.id, REMOTE_WAIT_MAX));
        let Some(item) = item else {
            let present = || self.volume.refresh(file, None, self.mount_cache(), &self.late_errors).ok();
            if self.stream.is_some() || !self.volume.items().settled.has(self.id, present) {
                self.drop_pages()?;
            }
            return Ok(Some(turn));
        };
        if !item.facts().has_new_pages {
            self.renew_pages(item)?;
        }
        Ok(Some(turn))
    }

    /// Like [`renew_pages`](Handle::renew_pages), and waits for the file's other reads and writes first.
    pub(crate) fn wait_and_renew_pages(&self, item: &Item) -> Result<Statx> {
        let _turn = self.volume.memory().in_process_locks.wait(self.id, REMOTE_WAIT_MAX);
        self.renew_pages(item)
    }

    /// Refreshes a cached file, and drops the kernel's pages unless they are of its present version.
    fn renew_pages(&self, item: &Item) -> Result<Statx> {
        let facts = self.volume.refresh(&self.file, Some(item), self.mount_cache(), &self.late_errors)?;
        if !item.has_pages_of(&facts) && !self.volume.items().settled.has(self.id, || Some(facts)) {
            self.drop_pages()?;
        }
        self.note_fresh_pages(&facts);
        item.note_pages(Some(&facts));
        item.facts().has_new_pages = true;
        Ok(facts)
    }

    fn drop_pages(&self) -> Result<()> {
        let file = self.stream_or_file();
        file.stop_read_ahead()?;
        if Mutation::KeepsCachedPages.is_on() { Ok(()) } else { mount::drop_pages_without_read_ahead(file) }
    }

    /// The named stream if this handle has one, and otherwise the file or folder.
    pub(crate) fn stream_or_file(&self) -> &HostFile {
        self.stream.as_ref().map_or(&self.file, |stream| &stream.file)
    }
}
