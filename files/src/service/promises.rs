//! The promises under which the service caches, and the requests that it answers before the table has them (docs/caching.md).

use lease::{Command, FileKey, PROMISES_SINCE, Subject};
use smb_files::Term;

use super::Service;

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
