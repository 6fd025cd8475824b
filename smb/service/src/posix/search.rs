//! Searches a volume for a file that a program on the host has moved or deleted. A search keeps a thread busy for seconds, so a client has one at a time.

use std::sync::Arc;

use lease::{FileId, Rejection, VolumeId};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::Inode;
use crate::caller::Caller;
use crate::error::{Error, Result};
use crate::share::Share;
use crate::terms::FileError;

/// The searches of one client. It has the file that the last one has not found, and when that ended.
#[derive(Debug, Default)]
pub(crate) struct Searches(Mutex<Option<((VolumeId, FileId), Instant)>>);

impl Share {
    pub(super) async fn search_inode(self: &Arc<Self>, caller: &mut Caller<'_>, id: FileId) -> Result<Inode> {
        let search = move |share: &Share| share.volume.open_by_id(id);
        let Some(client) = caller.client().cloned() else { return self.find_inode(caller, search).await };
        let (asked, file, cancel) = (Instant::now(), (self.volume.id(), id), caller.waiter.cancellation());
        let turn = cancel.run_until_cancelled(client.searches.0.lock()).await;
        let mut missed = turn.ok_or(Error::Rejected(Rejection::Cancelled))?;
        // The requests that have waited for a search of their own file share its result.
        if missed.is_some_and(|(missed, ended)| missed == file && ended > asked) {
            return Err(FileError::NotFound.into());
        }
        let found = self.find_inode(caller, search).await;
        *missed = matches!(found, Err(Error::File(FileError::NotFound))).then(|| (file, Instant::now()));
        found
    }
}
