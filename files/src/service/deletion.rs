//! Deletes files that have lost their last open without a close, and reports deletions to the lease table.

use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{Command, FileKey};
use storage::Storage;
use tenure_sdk::Deletion;
use tokio::time::{sleep, timeout};

use super::Service;
use crate::error::{Error, Result};
use crate::recycle;
use crate::share::{Cost, Share};

/// How often the service looks again for a node that serves the share of a file that it has to delete.
const UNSERVED_RETRY: Duration = Duration::from_millis(500);
/// How long a client waits for such a deletion, and how often the service looks.
const DELETION_AWAITED: (Duration, Duration) = (Duration::from_secs(2), Duration::from_millis(2));
/// A brick of GlusterFS drops the locks of a silent machine within this time, with the default
/// `server.tcp-user-timeout` of 42 s.
const BRICK_UNLOCKS_WITHIN: Duration = Duration::from_secs(45);
/// A brick drops a machine's locks sooner if the machine is back and answers a keepalive probe with
/// a reset. These two times cover the brick's keepalive defaults of 20 s and 2 s.
const BRICK_PROBES_AFTER: Duration = Duration::from_secs(20);
const BRICK_PROBES_EVERY: Duration = Duration::from_secs(3);

impl Service {
    /// Waits until the file can be unlinked without the risk of a hang.
    ///
    /// A brick of GlusterFS parks an unlink behind the lock of another machine's rename. If that
    /// machine is lost, the brick drops the lock but never wakes the unlink. The unlink would then
    /// block its folder for good, and keep the process from ending.
    pub(crate) async fn await_brick_locks(&self, file: &FileKey) {
        let is_on_gluster =
            self.shares.of_volume(file.volume).is_some_and(|slot| matches!(slot.storage(), Some(Storage::Gluster(_))));
        if !is_on_gluster {
            return;
        }
        let file = file.clone();
        let Some((_, Some(since))) = self.near.read(move |state| state.since_interrupted_rename(&file)).await else { return };
        let all_machines_are_back = async {
            sleep(BRICK_PROBES_AFTER.saturating_sub(since)).await;
            while !self.shares.members().is_some_and(|members| members.iter().all(|member| member.status.is_some())) {
                sleep(UNSERVED_RETRY).await;
            }
            sleep(BRICK_PROBES_EVERY).await;
        };
        timeout(BRICK_UNLOCKS_WITHIN.saturating_sub(since), all_machines_are_back).await.ok();
    }

    /// Carries out the table's order. If only other nodes serve the file's share, the table is asked to pass it on.
    pub(super) async fn delete_for_table(self: Arc<Self>, deletion: Deletion) {
        let volume = deletion.file.volume;
        if self.shares.of_volume(volume).is_none() && !self.shares.has_removed(volume) {
            tracing::warn!(name = %deletion.name, "cannot delete a file for the cluster: no share of this node has its volume");
        }
        let decline = Command::DeclineDeletion { file: deletion.file.clone() };
        while self.allows() {
            // The removal of a share touches none of its files.
            if self.shares.has_removed(volume) && self.table.report_deleted(deletion.file.clone()).await.is_ok() {
                return;
            }
            if let Some(share) = self.shares.of_volume(volume).and_then(|slot| slot.served_now()) {
                // No client waits for the result, and the log has a failure.
                let delete = self.delete(&share, deletion.file.clone(), &deletion.name);
                if share.registration.contain("a deletion", delete).await.is_none() {
                    // Report the deletion as done, although the file stays. Otherwise the table
                    // would pass the deletion to the next node, which would panic too.
                    self.report_deleted(deletion.file).await;
                }
                return;
            }
            sleep(UNSERVED_RETRY).await;
            if self.shares.is_served_elsewhere(volume) && self.table.call(&decline).await.is_ok() {
                return;
            }
        }
    }

    /// Deletes a file that has lost its last open, unless it has no name any more that the table knows.
    pub(crate) async fn delete(self: &Arc<Self>, share: &Share, file: FileKey, name: &str) -> Result<()> {
        let deleted = loop {
            match self.unlink_known(share, &file, name).await {
                Ok(()) | Err(storage::Error::NotFound | storage::Error::PathNotFound) => break Ok(()),
                // The table tells another node to delete it.
                Err(storage::Error::Unavailable) if !self.allows() => return Err(Error::Unavailable),
                Err(storage::Error::Unavailable) => sleep(UNSERVED_RETRY).await,
                Err(error) => {
                    tracing::warn!(%file, name, %error, "cannot delete a file that has lost its last open; the file remains");
                    break Err(error.into());
                }
            }
        };
        self.report_deleted(file).await;
        deleted
    }

    async fn unlink_known(self: &Arc<Self>, share: &Share, file: &FileKey, name: &str) -> storage::Result<()> {
        if share.is_read_only() {
            // The open that asked for the deletion is older than this setting.
            return Err(storage::Error::WriteProtected);
        }
        self.await_brick_locks(file).await;
        // Another file that has the name now is not meant.
        let handle = self.open_known(share, file, vec![name.into()]).await?;
        let (service, changes, syncs) = (Arc::clone(self), Arc::clone(&share.changes), share.config().continuously_available);
        let unlink = move || {
            let _call = service.shares.fencing.calls.begin_name_change(handle.volume(), || handle.table_path());
            if handle.has_other_names()? {
                // The table does not know which of its names was meant.
                return Err(storage::Error::NotFound);
            }
            let folders = recycle::delete(&changes, &handle, service.shares.recycles(handle.volume().id()), &|| service.allows())?;
            if syncs { folders.sync() } else { Ok(()) }
        };
        share.run(Cost::Long, unlink).await
    }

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
            service.report_deleted_later(file.clone()).await;
            service.unconfirmed_deletions.lock().remove(&file);
            drop(room);
        });
    }

    pub(super) async fn report_deleted(&self, file: FileKey) {
        if let Err(error) = self.table.report_deleted(file).await {
            tracing::debug!(%error, "cannot report a deletion to the cluster; another server may be asked to repeat it");
        }
    }
}
