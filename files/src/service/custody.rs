//! Early answers on shares that allow them: the server borrows the folder of a file, and decides from its node's copy of the table.

use std::time::{Duration, Instant};

use lease::{
    CUSTODY_SINCE, Command, CustodyCommand, FileId, FileKey, Folder, FolderStatus, ForeignAccess, OpenId, Outcome, SessionId,
    VolumeId,
};
use storage::Kind;
use tenure_sdk::{CallError, Opened};

use super::Service;
use crate::open::Open;

/// How long the server leaves a folder alone that other servers keep asking for.
pub const CONTENDED_PAUSE: Duration = Duration::from_secs(60);
/// How long the server may act on an early answer without asking again. The custody lasts at least a tenth longer.
pub(crate) const EARLY_ANSWER_HOLDS: Duration = Duration::from_secs(1);

impl Service {
    /// Answers an open without the log. None if the log has to decide.
    pub(crate) async fn open_early(&self, open: &lease::Open) -> Option<Opened> {
        let near = self.near.as_ref().filter(|near| near.rule_level() >= CUSTODY_SINCE)?;
        let folder = Folder::beside(&open.file, open.parent?);
        match self.folder_status(folder)? {
            FolderStatus::Held => {}
            // The open would wait for one entry anyway, and its close then needs none.
            FolderStatus::Borrowable => self.borrow(folder, Some(open.clone())).await?,
            FolderStatus::Unavailable => return None,
        }
        let open = open.clone();
        let (index, grant) = near.read(move |state| state.early_grant(&open)).await?;
        self.table.open_early(grant?, index)
    }

    fn folder_status(&self, folder: Folder) -> Option<FolderStatus> {
        self.table.with_custodian(|custodian, now| custodian.status(folder, now))
    }

    /// Asks for a folder, unless the node's copy of the table shows that this would be in vain. None if it has not asked.
    async fn borrow(&self, folder: Folder, open: Option<lease::Open>) -> Option<()> {
        let server = self.table.id();
        let useful = move |state: &lease::State| {
            open.is_none_or(|open| state.early_grant(&open).is_some()) && state.would_lend(folder, server)
        };
        self.near.as_ref()?.read(useful).await.filter(|(_, useful)| *useful)?;
        let is_remote = self.shares.of_volume(folder.volume)?.served_now()?.volume.mount().is_remote_for_any();
        self.table.with_custodian(|custodian, _| custodian.set_cached(folder.volume, is_remote));
        // After a refusal the server may have the folder all the same, for another of its clients.
        self.table.call(&Command::Custody(CustodyCommand::Borrow(folder))).await.ok();
        Some(())
    }

    /// Borrows a folder that the server is about to change, if it can.
    async fn borrow_folder(&self, folder: Folder) {
        if self.folder_status(folder) == Some(FolderStatus::Borrowable) {
            self.borrow(folder, None).await;
        }
    }

    /// Borrows the target folder and checks that the replaced file is unused, so that the server can answer a rename early.
    pub(crate) async fn prepare_rename(&self, open: OpenId, folder: Folder, replaces: Option<FileId>) {
        if self.table.with_custodian(|custodian, _| custodian.is_unsent(open)) != Some(true) {
            return;
        }
        self.borrow_folder(folder).await;
        if let Some(file) = replaces
            && let Some(index) = self.seen_free(FileKey { file, ..folder.key() }).await
        {
            self.table.with_custodian(|custodian, _| custodian.allow_replacing(open, (folder, file), index));
        }
    }

    /// Borrows what the server needs to answer a change of attributes early. On a cluster file system, no other server may cache them.
    pub(crate) async fn prepare_attributes(&self, open: &Open) {
        let (file, folder) = (open.key.file, Folder::beside(&open.key, open.handle.parent()));
        self.borrow_folder(folder).await;
        if !open.share.volume.mount().is_remote_for_any() || self.folder_status(folder) != Some(FolderStatus::Held) {
            return;
        }
        if open.handle.file_kind() == Kind::Directory {
            self.borrow_folder(Folder::beside(&open.key, file)).await;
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
        let (index, is_free) = self.near.as_ref()?.read(move |state| state.is_free_for(&file, server)).await?;
        is_free.then_some(index)
    }

    /// Closes an open. Returns whether the server has to delete the file, and for an early answer until when it may.
    pub(crate) async fn close(&self, session: SessionId, open: OpenId) -> Result<(bool, Option<Instant>), CallError> {
        let until = Instant::now() + EARLY_ANSWER_HOLDS;
        if let Some(Outcome::Closed { delete }) = self.table.answer_early(|| Command::Close { session, open }) {
            return Ok((delete, Some(until)));
        }
        Ok((self.table.close(session, open).await?, None))
    }

    /// Waits until all early answers on a volume are in the log, or their clients are dropped.
    pub(crate) async fn recall_folders(&self, volume: VolumeId) -> Result<(), CallError> {
        self.table.foreign_access(&ForeignAccess::recalling_folders(volume)).await
    }
}
