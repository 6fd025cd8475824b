//! The promises under which the service caches, and the requests that it answers before the table has them (docs/caching.md).

use std::sync::Arc;

use lease::{Command, FileKey, Outcome, PROMISES_SINCE, SessionId, Subject};
use smb_files::Term;

use super::Service;
use crate::open::Open;

impl Service {
    /// True once every node recalls promises, and locks through the table.
    pub(crate) fn has_promises(&self) -> bool {
        self.near.as_ref().is_some_and(|near| near.rule_level() >= PROMISES_SINCE)
    }

    pub(crate) fn promise(&self, subject: Subject) -> Option<Term> {
        self.table.promise(subject).map(|term| Term(self.incarnation(), term))
    }

    /// Asks for a promise in the background. A share with early answers takes none, because the table lends no folder beside them.
    pub(crate) fn want_promise(&self, subject: Subject) {
        let is_early = self.shares.of_volume(subject.volume()).is_none_or(|slot| slot.config().early_answers);
        if !is_early && self.has_promises() {
            self.table.want_promise(subject);
        }
    }

    /// Closes an open in the background. False unless the service has the file's promise, by which the table waits for this close before it matters.
    pub(crate) fn defer_close(self: &Arc<Self>, session: SessionId, open: &Open) -> bool {
        let close = Command::Close { session, open: open.id };
        let Some(closing) = self.table.defer(&close, &[Subject::file(&open.key)]) else { return false };
        let (service, share, file, name) = (Arc::clone(self), Arc::clone(&open.share), open.key.clone(), open.handle.table_path());
        tokio::spawn(async move {
            // Another client of this node may have marked the file for deletion at the same moment.
            if let Ok((_, Outcome::Closed { delete: true })) = closing.finish().await {
                service.delete(&share, file, &name).await;
            }
        });
        true
    }

    /// Reports a deletion together with the next request.
    pub(super) async fn report_deleted_later(&self, file: FileKey) {
        let reported = match self.table.defer(&Command::Deleted { file: file.clone() }, &[]) {
            Some(reporting) => reporting.finish().await.is_ok(),
            None => false,
        };
        if !reported {
            self.report_deleted(file).await;
        }
    }
}
