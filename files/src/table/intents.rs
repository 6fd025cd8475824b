//! Follows the table's intents: whether names have changed, and where a renamed file is now. It
//! opens such a file by the paths that the table has.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use lease::{FileKey, IntentCounts, RequestId};
use storage::Error::{AccessDenied, InvalidName, NotDirectory, NotFound, PathNotFound};
use storage::{Handle, SmbPath, Volume};
use tokio::sync::watch;

use super::Service;
use crate::base::{Cost, work};

/// How often it looks for a file that other clients keep renaming.
const SEARCHES_MAX: usize = 8;

/// The number of changes of names that this node knew of at some moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NamesMark(u64);

impl Service {
    /// The changes of names that this node's copy of the table has seen.
    pub(crate) fn name_changes(&self) -> u64 {
        self.intent_counts.borrow().name_changes
    }

    /// True if the table has granted the intent of this request, and no client has its files open.
    pub(crate) async fn holds_unopened(&self, request: RequestId) -> bool {
        self.near.read(move |state| state.holds_unopened(request)).await.is_some_and(|(_, holds)| holds)
    }

    /// Taken before the service looks a name up.
    pub(crate) fn names_mark(&self) -> NamesMark {
        NamesMark(self.name_changes() + self.early_name_changes.load(Ordering::SeqCst))
    }

    /// False if no client has changed any name between the mark and the last answer of the table.
    pub(crate) fn may_have_changed_names(&self, NamesMark(before): NamesMark) -> bool {
        // Another node's table may be ahead of this node's.
        let attached = self.attachment.borrow().as_ref().map(|attached| attached.node);
        attached != Some(self.near.node()) || self.names_mark().0 != before
    }

    /// The paths at which the storage may have an open file, after every rename that any node has begun. None without a quorum.
    pub(crate) async fn paths_of(&self, file: &FileKey) -> Option<Vec<Arc<str>>> {
        let file = file.clone();
        self.near.read_newest(move |state| state.paths_of(&file)).await
    }

    /// Opens a file that the table knows: at one of these paths, or else at one that the table has for it now.
    pub(crate) async fn open_known(&self, volume: &Volume, file: &FileKey, mut paths: Vec<Arc<str>>) -> storage::Result<Handle> {
        for _ in 0..SEARCHES_MAX {
            let (of_work, wanted, tried) = (volume.clone(), file.clone(), paths.clone());
            let open = move || tried.iter().find_map(|path| open_at(&of_work, path, &wanted).transpose()).transpose();
            if let Some(handle) = work::run(volume, Cost::Long, open).await? {
                return Ok(handle);
            }
            let newer = self.paths_of(file).await.ok_or(storage::Error::Unavailable)?;
            if newer.iter().all(|path| paths.contains(path)) {
                return Err(NotFound);
            }
            paths = newer;
        }
        Err(storage::Error::Unavailable)
    }

    /// Hurries the server's deferred requests while any request waits for an intent.
    pub(super) async fn hurry_when_awaited(service: Weak<Service>, mut counts: watch::Receiver<IntentCounts>) {
        let mut is_awaited = false;
        while counts.wait_for(|now| now.is_awaited != is_awaited).await.is_ok() {
            let Some(alive) = service.upgrade() else { return };
            is_awaited = !is_awaited;
            alive.table.set_awaited(is_awaited).await;
        }
    }
}

/// None if the path does not lead to this file.
pub(crate) fn open_at(volume: &Volume, path: &str, file: &FileKey) -> storage::Result<Option<Handle>> {
    match SmbPath::parse(path).and_then(|path| volume.open_known(&path, file)) {
        Err(NotFound | PathNotFound | NotDirectory | InvalidName | AccessDenied) => Ok(None),
        opened => opened?.with_write_access().map(Some),
    }
}
