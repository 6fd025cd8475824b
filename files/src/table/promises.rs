//! The promises under which the service caches, and the requests that it answers before the table has them (docs/caching.md).

use lease::{Folder, Subject};
use storage::Term;

use super::Service;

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
}
