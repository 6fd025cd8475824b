//! The promises under which the service caches, and the requests that it answers before the table has them (docs/caching.md).

use lease::{Command, FileKey, Folder, PROMISES_BESIDE_CUSTODY_SINCE, PROMISES_SINCE, Subject, VolumeId};
use storage::Term;

use super::Service;
use crate::open::Open;

impl Service {
    /// True once every node recalls promises, and locks through the table.
    pub(crate) fn has_promises(&self) -> bool {
        self.near.as_ref().is_some_and(|near| near.rule_level() >= PROMISES_SINCE)
    }

    pub(crate) fn promise(&self, subject: Subject) -> Option<Term> {
        self.table.promise(subject).or_else(|| self.private_term(subject)).map(|term| Term(self.incarnation(), term))
    }

    /// In a folder of which the server has custody, it needs no promise for a file that the table does not know.
    fn private_term(&self, subject: Subject) -> Option<u64> {
        let near = self.near.as_ref().filter(|_| self.shares.have_early_answers())?;
        self.table.private_term(subject).filter(|_| near.rule_level() >= PROMISES_BESIDE_CUSTODY_SINCE)
    }

    /// Asks in the background for the promise of a file.
    pub(crate) fn want_promise(&self, subject: Subject) {
        if self.takes_promises(subject.volume()) && self.private_term(subject).is_none() {
            self.table.want_promise(subject);
        }
    }

    /// Asks in the background for the promise of a folder's names or leases.
    pub(crate) fn want_promise_of(&self, subject: fn(Folder) -> Subject, folder: Folder) {
        if self.takes_promises(folder.volume) {
            self.table.want_promise_of(subject(folder), folder);
        }
    }

    /// Under older rules, one promise would stop all early answers of its share.
    fn takes_promises(&self, volume: VolumeId) -> bool {
        let Some((near, slot)) = self.near.as_ref().zip(self.shares.of_volume(volume)) else { return false };
        near.rule_level() >= if slot.config().early_answers { PROMISES_BESIDE_CUSTODY_SINCE } else { PROMISES_SINCE }
    }

    /// True if a change through this open breaks no lease on its folder. Under the folder's promise, the node's copy of the table shows them all.
    pub(crate) async fn spares_folder(&self, open: &Open) -> bool {
        let (file, id, folder) = (open.key.clone(), open.id, Folder::beside(&open.key, open.handle.parent()));
        let Some(near) = self.near.as_ref().filter(|_| self.promise(Subject::leases(folder)).is_some()) else { return false };
        // `deletes` has no answer if the server is attached to another node, whose table may be newer.
        self.deletes(&file).await == Some(false)
            && near.read(move |state| state.spares_folder(&file, id, folder)).await.is_some_and(|(_, spares)| spares)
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
