//! The promises under which the service caches, and the closes that it answers before the table has
//! them (docs/caching.md).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use lease::{Command, FileKey, Folder, OpenId, Outcome, SessionId, Subject};
use parking_lot::Mutex;
use storage::Term;
use tenure_sdk::CallError;

use super::Service;

/// One task follows the closes of this time. A task for each would wake a second thread twice.
const FOLLOWED_AFTER: Duration = Duration::from_millis(10);

impl Service {
    pub(crate) fn promise(&self, subject: Subject) -> Option<Term> {
        self.table.promise(subject).or_else(|| self.private_term(subject)).map(|term| Term(self.incarnation(), term))
    }

    /// In a folder of which the server has custody, it needs no promise for a file that the table does not know.
    fn private_term(&self, subject: Subject) -> Option<u64> {
        if self.settings.have_early_answers() { self.table.private_term(subject) } else { None }
    }

    /// Asks in the background for the promise of a file.
    pub(crate) fn want_promise(&self, subject: Subject) {
        if self.private_term(subject).is_none() {
            self.table.want_promise(subject);
        }
    }

    /// Asks in the background for the promise of a folder's names or leases.
    pub(crate) fn want_promise_of(&self, subject: fn(Folder) -> Subject, folder: Folder) {
        self.table.want_promise_of(subject(folder), folder);
    }

    /// Closes an open in the background, `under` promises by which the table waits for this close
    /// before it matters. Runs `delete` if the table then orders the file's deletion. False if the
    /// close cannot be deferred.
    pub(crate) fn defer_close(
        self: &Arc<Self>,
        session: SessionId,
        open: OpenId,
        under: &[Subject],
        delete: impl Future<Output = ()> + Send + 'static,
    ) -> bool {
        let Some(closing) = self.table.defer(&Command::Close { session, open }, under) else { return false };
        let service = Arc::clone(self);
        let follow = async move {
            let closed = closing.finish().await;
            service.closes.0.lock().opens.remove(&open);
            if let Ok((_, Outcome::Closed { delete: true })) = closed {
                delete.await;
            }
        };
        let mut closes = self.closes.0.lock();
        closes.opens.insert(open);
        closes.unfollowed.push(Box::pin(follow));
        if closes.unfollowed.len() == 1 {
            tokio::spawn(Arc::clone(self).follow_closes());
        }
        true
    }

    /// Takes up the table's answers to the closes of the last moment.
    async fn follow_closes(self: Arc<Self>) {
        tokio::time::sleep(FOLLOWED_AFTER).await;
        let unfollowed = std::mem::take(&mut self.closes.0.lock().unfollowed);
        futures::future::join_all(unfollowed).await;
    }

    /// Closes an open together with the node's next request. True if its file is to be deleted.
    pub(crate) async fn close_with_next_request(&self, session: SessionId, open: OpenId) -> Result<bool, CallError> {
        let is_in_table = self.table.with_custodian(|custodian, _| custodian.has_open(open)) == Some(false);
        match is_in_table.then(|| self.table.defer(&Command::Close { session, open }, &[])).flatten() {
            Some(closing) => Ok(matches!(closing.finish().await?, (_, Outcome::Closed { delete: true }))),
            None => self.table.close(session, open).await,
        }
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

/// The deferred closes of one incarnation.
#[derive(Default)]
pub(super) struct Closes(Mutex<Pending>);

impl std::fmt::Debug for Closes {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Closes").finish_non_exhaustive()
    }
}

#[derive(Default)]
struct Pending {
    /// The opens that the table may still have.
    opens: BTreeSet<OpenId>,
    /// Each of these waits for the answer to one close.
    unfollowed: Vec<BoxFuture<'static, ()>>,
}
