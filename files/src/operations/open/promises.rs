//! Spares an open's requests the log while its node has promises (docs/caching.md).

use std::sync::Arc;

use lease::{Folder, Subject};

use super::Open;
use crate::operations::Caller;
use crate::table::Service;

impl Open {
    /// Closes the open in the background. False unless the service has the promises for that.
    pub(super) async fn defer_close(&self, caller: &Caller<'_>) -> bool {
        let Some(under) = self.promises_for_close(&caller.service).await else { return false };
        let service = Arc::clone(&caller.service);
        let share = Arc::clone(&self.share);
        let file = self.key.clone();
        let name = self.handle.table_path();
        // Another client of this node may have marked the file for deletion at the same moment. The
        // client has its answer by then, so a failure is only a warning.
        let delete = async move { Box::pin(service.delete(&share, file, &name)).await.unwrap_or_default() };
        caller.service.defer_close(caller.session, self.id, &under, delete)
    }

    /// The promises under which no client can tell a deferred close from one that the table has. None if there are no such promises.
    async fn promises_for_close(&self, service: &Service) -> Option<Vec<Subject>> {
        let (file, id, written) = (self.key.clone(), self.id, self.handle.has_written());
        let mut under = vec![Subject::file(&file)];
        // The custodian answers the close of an early open, mostly without any entry.
        let is_early = service.table.with_custodian(|custodian, _| custodian.has_open(id))?;
        if is_early || service.promise(under[0]).is_none() || service.deletes(&file).await != Some(false) {
            return None;
        }
        if !written && !self.is_kept() {
            return Some(under);
        }
        // The close of a written file breaks the leases on its folder. Under this promise, the node's copy of the table shows them all.
        let folder = written.then(|| Folder::beside(&file, self.handle.parent()));
        if let Some(leases) = folder.map(Subject::leases) {
            service.promise(leases)?;
            under.push(leases);
        }
        let (_, is_quiet) = service.near.read(move |state| state.closes_quietly(&file, id, written, folder)).await?;
        is_quiet.then_some(under)
    }

    /// True if a change through this open breaks no lease on its folder. Under the folder's promise, the node's copy of the table shows them all.
    pub(super) async fn spares_folder(&self, service: &Service) -> bool {
        let (file, id) = (self.key.clone(), self.id);
        self.shows_of_folder(service, move |state, folder| state.spares_folder(&file, id, folder)).await
    }

    /// True if no client and no other node has to hear of a change of the file's attributes.
    /// This node can know that only while one of its clients writes the file under free use.
    pub(super) async fn are_attributes_uncached(&self, service: &Service) -> bool {
        let file = self.key.clone();
        service.table.writes_file_freely(&file)
            && self.shows_of_folder(service, move |state, folder| state.are_attributes_uncached(&file, folder)).await
    }

    /// False unless this node's copy of the table has all leases on the open's folder, and passes the check.
    async fn shows_of_folder(&self, service: &Service, check: impl FnOnce(&lease::State, Folder) -> bool + Send + 'static) -> bool {
        let folder = Folder::beside(&self.key, self.handle.parent());
        if service.promise(Subject::leases(folder)).is_none() {
            return false;
        }
        // `deletes` has no answer if the server is attached to another node, whose table may be newer.
        service.deletes(&self.key).await == Some(false)
            && service.near.read(move |state| check(state, folder)).await.is_some_and(|(_, passes)| passes)
    }
}
