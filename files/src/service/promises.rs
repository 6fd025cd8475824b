//! The promises under which the service caches, and the requests that it answers before the table has them (docs/caching.md).

use lease::{Command, FileKey, Folder, Subject};
use storage::Term;

use super::Service;
use crate::open::Open;

impl Service {
    pub(crate) fn promise(&self, subject: Subject) -> Option<Term> {
        self.table.promise(subject).or_else(|| self.private_term(subject)).map(|term| Term(self.incarnation(), term))
    }

    /// In a folder of which the server has custody, it needs no promise for a file that the table does not know.
    fn private_term(&self, subject: Subject) -> Option<u64> {
        if self.shares.have_early_answers() { self.table.private_term(subject) } else { None }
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

    /// True if a change through this open breaks no lease on its folder. Under the folder's promise, the node's copy of the table shows them all.
    pub(crate) async fn spares_folder(&self, open: &Open) -> bool {
        let (file, id) = (open.key.clone(), open.id);
        self.shows_of_folder(open, move |state, folder| state.spares_folder(&file, id, folder)).await
    }

    /// True if no client and no other node has to hear of a change of the file's attributes.
    /// This node can know that only while one of its clients writes the file under free use.
    pub(crate) async fn are_attributes_uncached(&self, open: &Open) -> bool {
        let file = open.key.clone();
        self.table.writes_file_freely(&file)
            && self.shows_of_folder(open, move |state, folder| state.are_attributes_uncached(&file, folder)).await
    }

    /// False unless this node's copy of the table has all leases on the open's folder, and passes the check.
    async fn shows_of_folder(&self, open: &Open, check: impl FnOnce(&lease::State, Folder) -> bool + Send + 'static) -> bool {
        let folder = Folder::beside(&open.key, open.handle.parent());
        if self.promise(Subject::leases(folder)).is_none() {
            return false;
        }
        // `deletes` has no answer if the server is attached to another node, whose table may be newer.
        self.deletes(&open.key).await == Some(false)
            && self.near.read(move |state| check(state, folder)).await.is_some_and(|(_, passes)| passes)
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
