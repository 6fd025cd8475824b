//! Deletes the files that have lost their last open without a close, when the table orders it.

use std::sync::Arc;
use std::time::Duration;

use lease::Command;
use tenure_sdk::Deletion;
use tokio::time::sleep;

use super::Shares;
use crate::table::Service;

/// How often the service looks again for a node that serves the share of a file that it has to delete.
const UNSERVED_RETRY: Duration = Duration::from_millis(500);

impl Shares {
    /// Carries out the table's order. If only other nodes serve the file's share, the table is asked to pass it on.
    pub(super) async fn delete_for_table(self: Arc<Self>, service: Arc<Service>, deletion: Deletion) {
        let volume = deletion.file.volume;
        if self.of_volume(volume).is_none() && !self.has_removed(volume) {
            tracing::warn!(name = %deletion.name, "cannot delete a file for the cluster: no share of this node has its volume");
        }
        let decline = Command::DeclineDeletion { file: deletion.file.clone() };
        while service.allows() {
            // The removal of a share touches none of its files.
            if self.has_removed(volume) && service.table.report_deleted(deletion.file.clone()).await.is_ok() {
                return;
            }
            if let Some(share) = self.of_volume(volume).and_then(|slot| slot.served_now()) {
                // No client waits for the result, and the log has a failure.
                let delete = service.delete(&share, deletion.file.clone(), &deletion.name);
                if share.registration.contain("a deletion", delete).await.is_none() {
                    // Report the deletion as done, although the file stays. Otherwise the table
                    // would pass the deletion to the next node, which would panic too.
                    service.report_deleted(deletion.file).await;
                }
                return;
            }
            sleep(UNSERVED_RETRY).await;
            if self.is_served_elsewhere(volume) && service.table.call(&decline).await.is_ok() {
                return;
            }
        }
    }
}
