//! Searches a volume for a file that a program on the host has moved or deleted.

use std::sync::Arc;
use std::time::Duration;

use lease::{FileId, FileKey, Rejection};
use tokio::time::Instant;

use super::Inode;
use crate::base::{Error, FileError, Result};
use crate::operations::Caller;
use crate::share::Share;

/// The pause before a search for a file that the last search has not found. A client that keeps asking then leaves the storage to others.
const AGAIN_AFTER: Duration = Duration::from_millis(20);

impl Share {
    pub(super) async fn search_inode(self: &Arc<Self>, caller: &mut Caller<'_>, id: FileId) -> Result<Inode> {
        let search = move |share: &Share| share.volume.open_by_id(id);
        let Some(client) = caller.client().cloned() else { return self.find_inode(caller, search).await };
        let (asked, file, cancel) = (Instant::now(), (self.volume.id(), id), caller.request.cancellation.clone());
        let turn = cancel.run_until_cancelled(client.searches.turn.lock()).await;
        let _turn = turn.ok_or(Error::Rejected(Rejection::Cancelled))?;
        // The requests that have waited for a search of their own file share its result.
        let missed = client.searches.missed.lock().get(&file).copied();
        match missed {
            Some(ended) if ended > asked => return Err(FileError::NotFound.into()),
            Some(ended) => tokio::time::sleep_until(ended + AGAIN_AFTER).await,
            None => {}
        }
        // The record of an open file may have expired, or have been lost with a machine.
        let key = FileKey { volume: file.0, file: id, stream: None };
        let found = match caller.service.open_known(&self.volume, &key, Vec::new()).await {
            Ok(handle) => {
                let record = move |share: &Share| match share.volume.record_path(&handle.path()) {
                    // Another client has just renamed it.
                    Ok(()) | Err(FileError::NotFound | FileError::PathNotFound) => search(share),
                    Err(error) => Err(error),
                };
                self.find_inode(caller, record).await
            }
            Err(FileError::NotFound) => self.find_inode(caller, search).await,
            Err(error) => return Err(error.into()),
        };
        client.searches.note(file, matches!(found, Err(Error::File(FileError::NotFound))));
        found
    }
}
