//! Early answers on shares that allow them: the server borrows the folder of a file, and decides from its node's copy of the table.

use std::sync::Arc;

use lease::{Borrower, FileKey, Folder, FolderStatus, ForeignAccess, NewName, OpenId, Seal, StandingChange, State, VolumeId};
use storage::Kind;
use tenure_sdk::{CallError, Opened};

use super::Open;
use crate::share::Share;
use crate::table::Service;

/// An open that the server has granted without the log.
#[derive(Debug)]
pub(crate) struct OpenedEarly {
    pub(crate) opened: Opened,
    /// Present if the open is durable, and its client can reclaim it.
    pub(crate) seal: Option<Seal>,
}

impl Service {
    /// Answers an open without the log. None if the log has to decide.
    pub(crate) async fn open_early(&self, share: &Share, open: lease::Open) -> Option<OpenedEarly> {
        let folder = Folder::beside(&open.file, open.parent?);
        let open = Arc::new(open);
        let status = self.folder_status(folder).filter(|status| *status != FolderStatus::Unavailable)?;
        if status == FolderStatus::Held
            && let Some(early) = self.grant_early(Arc::clone(&open)).await
        {
            return Some(early);
        }
        // The open would wait for one entry anyway, and its close then needs none.
        let asked = Arc::clone(&open);
        let request = self.read_as_borrower(move |state, borrower| state.borrow_request_for(&asked, borrower)).await??;
        self.borrow(share, self.table.call_early(request)).await;
        self.grant_early(open).await
    }

    async fn grant_early(&self, open: Arc<lease::Open>) -> Option<OpenedEarly> {
        let (index, grant) = self.near.read(move |state| state.early_grant(&open)).await?;
        let sealer = grant.as_ref()?.sealer();
        let opened = self.table.open_early(grant?, index)?;
        Some(OpenedEarly { seal: sealer.map(|seal| seal(opened.open)), opened })
    }

    fn folder_status(&self, folder: Folder) -> Option<FolderStatus> {
        self.table.with_custodian(|custodian, now| custodian.status(folder, now))
    }

    /// Reads the node's copy of the table, to find out whether a request for a folder would succeed.
    /// `read` gets a borrower that ignores the renames and deletions which this server has finished.
    async fn read_as_borrower<T: Send + 'static>(
        &self,
        read: impl FnOnce(&State, &Borrower<'_>) -> T + Send + 'static,
    ) -> Option<T> {
        let server = self.table.id();
        let table = self.table.clone();
        let deletions = Arc::clone(&self.unconfirmed_deletions);
        let has_ended = move |change: StandingChange<'_>| match change {
            StandingChange::Intent(request) => table.seems_settled(request),
            StandingChange::Deletion(file) => deletions.lock().contains(file),
        };
        let read = move |state: &State| read(state, &Borrower::with_ended_changes(server, &has_ended));
        self.near.read(read).await.map(|(_, found)| found)
    }

    /// Sends the `request` for a folder.
    async fn borrow<T>(&self, share: &Share, request: impl Future<Output = T>) {
        if !share.is_withdrawn() {
            let is_remote = share.volume.mount().is_remote_for_any();
            self.table.with_custodian(|custodian, _| custodian.set_cached(share.volume.id(), is_remote));
            // After a refusal the server may have the folder all the same, for another of its
            // clients.
            request.await;
        }
    }

    /// Borrows the folder that contains the path `entry`, for a change that would break any lease
    /// on that folder. None if the log has to decide the change.
    async fn borrow_for_change(&self, share: &Share, folder: Folder, entry: Arc<str>) -> Option<()> {
        self.folder_status(folder).filter(|status| *status != FolderStatus::Unavailable)?;
        if self.table.with_custodian(|custodian, _| custodian.allows_any_change(folder))? {
            return Some(());
        }
        let request = self.read_as_borrower(move |state, borrower| {
            state.is_unleased(folder).then(|| state.borrow_request(folder, &entry, true, borrower))
        });
        if let Some(request) = request.await?? {
            self.borrow(share, self.table.call_early(request)).await;
        }
        let (index, allows) =
            self.near.read(move |state| state.is_unleased(folder) && state.may_have_unreported_changes_in(folder)).await?;
        self.table.with_custodian(|custodian, _| allows.then(|| custodian.allow_any_change(folder, index)))?
    }

    /// Borrows the target folder and checks that the replaced file is unused, so that the server can answer a rename early.
    pub(crate) async fn prepare_rename(&self, share: &Share, open: OpenId, folder: Folder, name: &NewName) {
        if self.table.with_custodian(|custodian, _| custodian.is_unsent(open)) != Some(true) {
            return;
        }
        self.borrow_for_change(share, folder, Arc::clone(&name.path)).await;
        if let Some(file) = name.replaces
            && let Some(index) = self.seen_free(FileKey { file, ..folder.key() }).await
        {
            self.table.with_custodian(|custodian, _| custodian.allow_replacing(open, (folder, file), index));
        }
    }

    /// Borrows what the server needs to answer a change of attributes early. On a cluster file system, no other server may cache them.
    pub(crate) async fn prepare_attributes(&self, open: &Open) {
        let (file, folder) = (open.key.file, Folder::beside(&open.key, open.handle.parent()));
        if self.borrow_for_change(&open.share, folder, open.handle.table_path()).await.is_none()
            || !open.share.volume.mount().is_remote_for_any()
        {
            return;
        }
        if open.handle.file_kind() == Kind::Directory {
            self.borrow_for_change(&open.share, Folder::beside(&open.key, file), format!("{}\\", open.handle.table_path()).into())
                .await;
        } else if !open.linked
            && !open.is_stream()
            && let Some(index) = self.seen_free(open.key.clone()).await
        {
            self.table.with_custodian(|custodian, now| custodian.make_private((folder, file), index, now));
        }
    }

    /// The log index of the node's copy of the table, if that shows the file as unused and as cached by no other server.
    async fn seen_free(&self, file: FileKey) -> Option<u64> {
        let server = self.table.id();
        let (index, is_free) = self.near.read(move |state| state.is_free_for(&file, server)).await?;
        is_free.then_some(index)
    }

    /// Waits until all early answers on a volume are in the log, or their clients are dropped.
    pub(crate) async fn recall_folders(&self, volume: VolumeId) -> Result<(), CallError> {
        self.table.foreign_access(&ForeignAccess::recalling_folders(volume)).await
    }
}
