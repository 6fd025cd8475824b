//! Deletes files that have lost their last open without a close, and reports deletions to the lease table.

use std::sync::Arc;
use std::time::Duration;

use lease::{Command, FileKey};
use smb_files::{self as files, SmbPath};
use tenure_sdk::Deletion;

use super::Service;
use crate::notify::Event;
use crate::share::{Cost, Share};

/// How often the service looks again for a node that serves the share of a file that it has to delete.
const UNSERVED_RETRY: Duration = Duration::from_millis(500);

impl Service {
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
                return self.delete(&share, deletion.file, &deletion.name).await;
            }
            tokio::time::sleep(UNSERVED_RETRY).await;
            // Below rule level 5 the cluster refuses it.
            if self.shares.is_served_elsewhere(volume) && self.table.call(&decline).await.is_ok() {
                return;
            }
        }
    }

    /// Deletes a file that has lost its last open, unless its name means another file by now.
    pub(crate) async fn delete(self: &Arc<Self>, share: &Share, file: FileKey, name: &str) {
        let (service, volume, path, wanted) = (Arc::clone(self), share.volume.clone(), name.to_owned(), file.clone());
        let read_only = share.is_read_only();
        let deleted = share.run(Cost::Long, move || {
            // Checked on the thread, since the work may have waited in the share's queue.
            if !service.allows() {
                return Ok(None);
            }
            if read_only {
                // The open that asked for the deletion is older than this setting.
                return Err(files::Error::WriteProtected);
            }
            // Whoever has the name now is not meant.
            let handle = volume.open_known(&SmbPath::parse(&path)?, &wanted)?;
            if handle.has_other_names()? {
                // Nor can it be known which of its names was.
                return Err(files::Error::NotFound);
            }
            handle.unlink()?;
            Ok(Some(Event::removed(&handle)))
        });
        match deleted.await {
            Ok(Some(event)) => share.changes.tell(&[event]),
            // The table tells another node to delete it.
            Ok(None) => return,
            Err(files::Error::NotFound | files::Error::PathNotFound) => {}
            Err(error) => tracing::warn!(%file, name, %error, "cannot delete a file that has lost its last open; the file remains"),
        }
        self.report_deleted(file).await;
    }

    /// Tells the table in the background that a file was deleted. Nobody finds it any more, so no client has to wait for that.
    pub(crate) async fn report_gone(self: &Arc<Self>, file: FileKey) {
        if self.table.answer_early(|| Command::Deleted { file: file.clone() }).is_some() {
            return;
        }
        let Ok(room) = Arc::clone(&self.reports).acquire_owned().await else { return };
        let service = Arc::clone(self);
        tokio::spawn(async move {
            service.report_deleted_later(file).await;
            drop(room);
        });
    }

    pub(super) async fn report_deleted(&self, file: FileKey) {
        if let Err(error) = self.table.report_deleted(file).await {
            tracing::debug!(%error, "cannot report a deletion to the cluster; another server may be asked to repeat it");
        }
    }
}
