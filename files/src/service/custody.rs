//! Early answers on shares that allow them: the server borrows the folder of a file, and decides from its node's copy of the table.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{
    Borrower, CUSTODY_SINCE, Command, CustodyCommand, FIRM_CUSTODY_SINCE, FileKey, Folder, FolderStatus, ForeignAccess, Intent,
    NewName, OpenId, Outcome, Seal, SessionId, StandingChange, State, VolumeId,
};
use storage::Kind;
use tenure_sdk::{CallError, Opened};

use super::Service;
use crate::open::Open;
use crate::rules::ShareSpec;

/// How long the server leaves a folder alone that other servers keep asking for.
pub const CONTENDED_PAUSE: Duration = Duration::from_secs(60);
/// How long the server may act on an early answer below rule level 22. The custody lasts at least a
/// tenth longer.
const EARLY_ANSWER_HOLDS: Duration = Duration::from_secs(1);

/// An open that the server has granted without the log.
#[derive(Debug)]
pub(crate) struct OpenedEarly {
    pub(crate) opened: Opened,
    /// Present if the open is durable, and its client can reclaim it.
    pub(crate) seal: Option<Seal>,
}

impl Service {
    pub(crate) fn has_firm_custody(&self) -> bool {
        self.near.as_ref().is_some_and(|near| near.rule_level() >= FIRM_CUSTODY_SINCE)
    }

    /// True if the service gives early answers on a share. The default needs firm custody, because
    /// expiring custody can lose a handle.
    pub(crate) fn answers_early(&self, share: &ShareSpec) -> bool {
        share.early_answers || share.early_by_default && self.has_firm_custody()
    }

    /// True if a folder of the share may be in custody. From rule level 22 on that holds for every
    /// share: it may lie inside a share with early answers, or may have had them a moment ago.
    pub(crate) fn may_have_lent_folders(&self, share: &ShareSpec) -> bool {
        share.early_answers || self.has_firm_custody()
    }

    /// True if a share has early answers below rule level 22. The share then goes without leases on
    /// folders, delegations and other features that need firm custody.
    #[doc(hidden)]
    pub fn has_expiring_custody(&self, share: &ShareSpec) -> bool {
        share.early_answers && self.near.is_some() && !self.has_firm_custody()
    }

    /// The time until which the server may act on an early answer that it gives now through this
    /// open. None under firm custody, which lasts as long as the incarnation.
    pub(crate) fn early_answer_limit(&self, open: OpenId) -> Option<Instant> {
        let is_firm = self.table.with_custodian(|custodian, _| custodian.is_firm(open)) == Some(true);
        (!is_firm).then(|| Instant::now() + EARLY_ANSWER_HOLDS)
    }

    /// Answers an open without the log. None if the log has to decide.
    pub(crate) async fn open_early(&self, open: lease::Open) -> Option<OpenedEarly> {
        self.near.as_ref().filter(|near| near.rule_level() >= CUSTODY_SINCE)?;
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
        if self.has_firm_custody() {
            let request = self.read_as_borrower(move |state, borrower| state.borrow_request_for(&asked, borrower)).await??;
            self.borrow(folder, self.table.call_early(request)).await;
        } else {
            self.borrow_by_old_rules(folder, move |state| state.early_grant(&asked).is_some()).await?;
        }
        self.grant_early(open).await
    }

    async fn grant_early(&self, open: Arc<lease::Open>) -> Option<OpenedEarly> {
        let (index, grant) = self.near.as_ref()?.read(move |state| state.early_grant(&open)).await?;
        let sealer = grant.as_ref()?.sealer();
        let opened = self.table.open_early(grant?, index)?;
        Some(OpenedEarly { seal: sealer.map(|seal| seal(opened.open)), opened })
    }

    /// Records an early open now, and waits for that. It is for state that a reconnect cannot
    /// restore, such as a mark for deletion.
    pub(crate) async fn record(&self, session: SessionId, open: OpenId) -> crate::Result<()> {
        if !self.has_firm_custody() || self.table.record_now(open).await? { Ok(()) } else { self.confirm(session, open).await }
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
        self.near.as_ref()?.read(read).await.map(|(_, found)| found)
    }

    /// Sends the `request` for a folder.
    async fn borrow<T>(&self, folder: Folder, request: impl Future<Output = T>) {
        if let Some(share) = self.shares.of_volume(folder.volume).and_then(|slot| slot.served_now()) {
            let is_remote = share.volume.mount().is_remote_for_any();
            self.table.with_custodian(|custodian, _| custodian.set_cached(folder.volume, is_remote));
            // After a refusal the server may have the folder all the same, for another of its
            // clients.
            request.await;
        }
    }

    /// Asks for a folder, unless the node's copy of the table shows that this would be in vain. None if it has not asked.
    async fn borrow_by_old_rules(&self, folder: Folder, is_useful: impl FnOnce(&State) -> bool + Send + 'static) -> Option<()> {
        let server = self.table.id();
        let is_useful = move |state: &State| state.would_lend(folder, server) && is_useful(state);
        self.near.as_ref()?.read(is_useful).await.filter(|(_, is_useful)| *is_useful)?;
        self.borrow(folder, self.table.call(&Command::Custody(CustodyCommand::Borrow(folder)))).await;
        Some(())
    }

    /// Borrows the folder that contains the path `entry`, for a change that would break any lease
    /// on that folder. None if the log has to decide the change.
    async fn borrow_for_change(&self, folder: Folder, entry: Arc<str>) -> Option<()> {
        self.folder_status(folder).filter(|status| *status != FolderStatus::Unavailable)?;
        if self.table.with_custodian(|custodian, _| custodian.allows_any_change(folder))? {
            return Some(());
        }
        if !self.has_firm_custody() {
            return self.borrow_by_old_rules(folder, |_| true).await;
        }
        let near = self.near.as_ref()?;
        let request = self.read_as_borrower(move |state, borrower| {
            state.is_unleased(folder).then(|| state.borrow_request(folder, &entry, true, borrower))
        });
        if let Some(request) = request.await?? {
            self.borrow(folder, self.table.call_early(request)).await;
        }
        let (index, allows) =
            near.read(move |state| state.is_unleased(folder) && state.may_have_unreported_changes_in(folder)).await?;
        self.table.with_custodian(|custodian, _| allows.then(|| custodian.allow_any_change(folder, index)))?
    }

    /// Borrows the target folder and checks that the replaced file is unused, so that the server can answer a rename early.
    pub(crate) async fn prepare_rename(&self, open: OpenId, folder: Folder, name: &NewName) {
        if self.table.with_custodian(|custodian, _| custodian.is_unsent(open)) != Some(true) {
            return;
        }
        self.borrow_for_change(folder, Arc::clone(&name.path)).await;
        if let Some(file) = name.replaces
            && let Some(index) = self.seen_free(FileKey { file, ..folder.key() }).await
        {
            self.table.with_custodian(|custodian, _| custodian.allow_replacing(open, (folder, file), index));
        }
    }

    /// Borrows what the server needs to answer a change of attributes early. On a cluster file system, no other server may cache them.
    pub(crate) async fn prepare_attributes(&self, open: &Open) {
        let (file, folder) = (open.key.file, Folder::beside(&open.key, open.handle.parent()));
        if self.borrow_for_change(folder, open.handle.table_path()).await.is_none()
            || !open.share.volume.mount().is_remote_for_any()
        {
            return;
        }
        if open.handle.file_kind() == Kind::Directory {
            self.borrow_for_change(Folder::beside(&open.key, file), format!("{}\\", open.handle.table_path()).into()).await;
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
    ///
    /// `removal` has the key under which a repeat has to find that deletion.
    pub(crate) async fn close(
        &self,
        session: SessionId,
        open: OpenId,
        mut removal: Option<Intent>,
    ) -> Result<(bool, Option<Instant>), CallError> {
        let until = self.early_answer_limit(open);
        // The folder must not be returned between the answer and the note.
        let answer = self.table.with_custodian(|custodian, now| {
            let answer = custodian.answer(&Command::Close { session, open }, now)?;
            if let Some(removal) = removal.take_if(|_| answer == Outcome::Closed { delete: true }) {
                custodian.note_unconfirmed(removal);
            }
            Some(answer)
        });
        if let Some(Outcome::Closed { delete }) = answer.flatten() {
            return Ok((delete, until));
        }
        if let Some(removal) = removal {
            self.note_deletion(removal)?;
        }
        Ok((self.table.close(session, open).await?, None))
    }

    /// Waits until all early answers on a volume are in the log, or their clients are dropped.
    pub(crate) async fn recall_folders(&self, volume: VolumeId) -> Result<(), CallError> {
        self.table.foreign_access(&ForeignAccess::recalling_folders(volume)).await
    }
}
