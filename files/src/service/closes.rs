//! The closes that the service answers before the table has them (docs/caching.md).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use lease::{Command, FileKey, Folder, OpenId, Outcome, SessionId, Subject};
use parking_lot::Mutex;
use tenure_sdk::{CallError, PendingCall};

use super::Service;
use crate::open::Open;
use crate::share::Share;

/// One task follows the closes of this time. A task for each would wake a second thread twice.
const FOLLOWED_AFTER: Duration = Duration::from_millis(10);

/// The deferred closes of one incarnation.
#[derive(Debug, Default)]
pub(super) struct Closes(Mutex<Pending>);

#[derive(Debug, Default)]
struct Pending {
    /// The opens that the table may still have.
    opens: BTreeSet<OpenId>,
    unfollowed: Vec<(OpenId, Deferred)>,
}

#[derive(Debug)]
struct Deferred {
    closing: PendingCall,
    share: Arc<Share>,
    file: FileKey,
    name: Arc<str>,
}

impl Service {
    /// Closes an open in the background. False unless the service has the file's promise, by which the table waits for this close before it matters.
    pub(crate) async fn defer_close(self: &Arc<Self>, session: SessionId, open: &Open) -> bool {
        let Some(under) = self.promises_for_close(open).await else { return false };
        let Some(closing) = self.table.defer(&Command::Close { session, open: open.id }, &under) else { return false };
        let deferred = Deferred { closing, share: Arc::clone(&open.share), file: open.key.clone(), name: open.handle.table_path() };
        let mut closes = self.closes.0.lock();
        closes.opens.insert(open.id);
        closes.unfollowed.push((open.id, deferred));
        if closes.unfollowed.len() == 1 {
            tokio::spawn(Arc::clone(self).follow_closes());
        }
        true
    }

    /// Closes an open together with the node's next request. True if its file is to be deleted.
    pub(crate) async fn close_with_next_request(&self, session: SessionId, open: OpenId) -> Result<bool, CallError> {
        let is_in_table = self.table.with_custodian(|custodian, _| custodian.has_open(open)) == Some(false);
        match is_in_table.then(|| self.table.defer(&Command::Close { session, open }, &[])).flatten() {
            Some(closing) => Ok(matches!(closing.finish().await?, (_, Outcome::Closed { delete: true }))),
            None => self.table.close(session, open).await,
        }
    }

    /// Takes up the table's answers to the closes of the last moment.
    async fn follow_closes(self: Arc<Self>) {
        tokio::time::sleep(FOLLOWED_AFTER).await;
        let (service, unfollowed) = (&self, std::mem::take(&mut self.closes.0.lock().unfollowed));
        let follow = |(open, Deferred { closing, share, file, name })| async move {
            let closed = closing.finish().await;
            service.closes.0.lock().opens.remove(&open);
            // Another client of this node may have marked the file for deletion at the same moment.
            if let Ok((_, Outcome::Closed { delete: true })) = closed {
                // The client has its answer, and the log has a failure.
                Box::pin(service.delete(&share, file, &name)).await.unwrap_or_default();
            }
        };
        futures::future::join_all(unfollowed.into_iter().map(follow)).await;
    }

    /// The promises under which no client can tell a deferred close from one that the table has. None if there are no such promises.
    async fn promises_for_close(&self, open: &Open) -> Option<Vec<Subject>> {
        let (file, id, written) = (open.key.clone(), open.id, open.handle.has_written());
        let mut under = vec![Subject::file(&file)];
        // The custodian answers the close of an early open, mostly without any entry.
        let is_early = self.table.with_custodian(|custodian, _| custodian.has_open(id))?;
        if is_early || self.promise(under[0]).is_none() || self.deletes(&file).await != Some(false) {
            return None;
        }
        if !written && !open.is_kept() {
            return Some(under);
        }
        // The close of a written file breaks the leases on its folder. Under this promise, the node's copy of the table shows them all.
        let folder = written.then(|| Folder::beside(&file, open.handle.parent()));
        if let Some(leases) = folder.map(Subject::leases) {
            self.promise(leases)?;
            under.push(leases);
        }
        let (_, is_quiet) = self.near.read(move |state| state.closes_quietly(&file, id, written, folder)).await?;
        is_quiet.then_some(under)
    }

    /// True if this node's copy of the table shows no use of these files, apart from opens whose closes are on their way.
    pub(crate) async fn seem_closed(self: &Arc<Self>, files: Vec<FileKey>) -> bool {
        let service = Arc::clone(self);
        let read = move |state: &lease::State| {
            let closes = service.closes.0.lock();
            files.iter().all(|file| state.is_closed(file, |open| closes.opens.contains(&open)))
        };
        self.near.read(read).await.is_some_and(|(_, closed)| closed)
    }
}
