//! Reports deletions to the lease table, and waits for those that it has ordered.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{Command, FileKey, IntentCommand, OpenId, SessionId};
use tokio::time::sleep;

use super::Service;
use crate::base::error::Result;

/// How long a client waits for a deletion that the table has ordered, and how often the service
/// looks.
const DELETION_AWAITED: (Duration, Duration) = (Duration::from_secs(2), Duration::from_millis(2));

impl Service {
    /// Waits a moment for the deletion of a file that the close of its last stream has ordered, so that the client finds the file gone.
    pub(crate) async fn await_deletion(&self, file: &FileKey) {
        let ((patience, pause), begun) = (DELETION_AWAITED, Instant::now());
        while begun.elapsed() < patience && self.deletes(file).await == Some(true) {
            let file = file.clone();
            if self.near.read(move |state| state.owes_deletion(&file)).await.is_none_or(|(_, is_owed)| !is_owed) {
                return;
            }
            sleep(pause).await;
        }
    }

    /// Tells the table in the background that a file was deleted. Nobody finds it any more, so no client has to wait for that.
    pub(crate) async fn report_gone(self: &Arc<Self>, file: FileKey) {
        if self.table.answer_early(|| Command::Deleted { file: file.clone() }).is_some() {
            return;
        }
        let Ok(room) = Arc::clone(&self.reports).acquire_owned().await else { return };
        self.unconfirmed_deletions.lock().insert(file.clone());
        let service = Arc::clone(self);
        tokio::spawn(async move {
            // The report shares a log entry with the next request, if it can.
            let is_reported = match service.table.defer(&Command::Deleted { file: file.clone() }, &[]) {
                Some(reporting) => reporting.finish().await.is_ok(),
                None => false,
            };
            if !is_reported {
                service.report_deleted(file.clone()).await;
            }
            service.unconfirmed_deletions.lock().remove(&file);
            drop(room);
        });
    }

    pub(crate) async fn report_deleted(&self, file: FileKey) {
        if let Err(error) = self.table.report_deleted(file).await {
            tracing::debug!(%error, "cannot report a deletion to the cluster; another server may be asked to repeat it");
        }
    }

    /// Whether a file is being deleted, as the node says that this server is attached to and runs on; none if it is attached elsewhere.
    pub(crate) async fn deletes(&self, file: &FileKey) -> Option<bool> {
        if self.table.with_custodian(|custodian, _| custodian.deletes(file)) == Some(true) {
            return Some(true);
        }
        let node = self.attachment.borrow().as_ref()?.node;
        self.near.deletes(node, file).await
    }

    /// Clears FILE_DELETE_ON_CLOSE on an open that the client will not get, so the file stays.
    pub(crate) async fn keep_at_close(&self, session: SessionId, open: OpenId) -> Result<()> {
        self.table.begin_intent_command(&IntentCommand::KeepAtClose { session, open })?.finish().await?;
        Ok(())
    }
}
