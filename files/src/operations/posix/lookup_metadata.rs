//! Keeps what the lookup of a file has read, so that the rest of the request need not read it again.
//!
//! Only checks of rights, the answer with the file's attributes and an open for reading use it. Each
//! change goes through the inode's own handle, which asks the mount.

use std::sync::Arc;

use storage::{Handle, JustOpened, Named};

use super::Inode;
use crate::operations::Caller;
use crate::table::{EarlierLookup, NamesMark};

/// A file with the metadata that its lookup has read.
#[derive(Debug, Clone)]
pub(super) struct LookupMetadata {
    handle: Arc<JustOpened>,
    /// The count of the changes of names from before the lookup, if the caller has taken one.
    mark: Option<NamesMark>,
}

impl LookupMetadata {
    pub(super) fn new(handle: JustOpened) -> LookupMetadata {
        LookupMetadata { handle: Arc::new(handle), mark: None }
    }
}

impl Inode {
    /// Prepares a file for the caller that has looked it up. `mark` is from before that lookup.
    pub(super) fn keep_lookup_if_allowed(mut self, caller: &Caller<'_>, mark: NamesMark) -> Inode {
        if !caller.request.needs.reuses_lookups {
            self.forget_lookup();
        }
        if let Some(found) = &mut self.lookup_metadata {
            found.mark = Some(mark);
        }
        self
    }

    /// Makes later calls read the file's metadata again. See
    /// [`Needs::reuses_lookups`](crate::Needs::reuses_lookups).
    pub fn forget_lookup(&mut self) {
        self.lookup_metadata = None;
    }

    /// The handle from which to read attributes and permissions. The caller must not change
    /// the file through it, because its metadata would then be stale.
    pub(super) fn handle_for_checks(&self) -> storage::Result<&Handle> {
        match &self.lookup_metadata {
            Some(found) => Ok(&found.handle),
            None => Ok(self.handle()?),
        }
    }

    /// Like [`handle_for_checks`](Inode::handle_for_checks), for any kind of entry.
    pub(super) fn named_for_checks(&self) -> Named<'_> {
        self.handle_for_checks().map_or_else(|_| self.entry.named(), Named::File)
    }

    /// The result of the lookup, so that an open for reading need not repeat it.
    pub(super) fn earlier_lookup(&self) -> Option<EarlierLookup> {
        let found = self.lookup_metadata.as_ref()?;
        Some(EarlierLookup { mark: found.mark?, handle: found.handle.duplicate() })
    }
}
