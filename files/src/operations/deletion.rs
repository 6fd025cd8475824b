//! Deletes a file that has lost its last open, by the path that the table has for it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use lease::FileKey;
use storage::Storage;
use tokio::time::{sleep, timeout};

use super::recycle;
use crate::base::{Cost, Error, Result};
use crate::share::Share;
use crate::table::Service;

/// How often the service checks again whether it can delete a file.
const LOOK_EVERY: Duration = Duration::from_millis(500);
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
    pub(crate) async fn await_brick_locks(&self, share: &Share, file: &FileKey) {
        if !matches!(share.storage(), Some(Storage::Gluster(_))) {
            return;
        }
        let file = file.clone();
        let Some((_, Some(since))) = self.near.read(move |state| state.since_interrupted_rename(&file)).await else { return };
        let all_machines_are_back = async {
            sleep(BRICK_PROBES_AFTER.saturating_sub(since)).await;
            while !self.fencing.do_all_members_answer.load(Ordering::Relaxed) {
                sleep(LOOK_EVERY).await;
            }
            sleep(BRICK_PROBES_EVERY).await;
        };
        timeout(BRICK_UNLOCKS_WITHIN.saturating_sub(since), all_machines_are_back).await.ok();
    }

    /// Deletes a file that has lost its last open, unless it has no name any more that the table knows.
    pub(crate) async fn delete(self: &Arc<Self>, share: &Share, file: FileKey, name: &str) -> Result<()> {
        let deleted = loop {
            match self.unlink_known(share, &file, name).await {
                Ok(()) | Err(storage::Error::NotFound | storage::Error::PathNotFound) => break Ok(()),
                // The table tells another node to delete it.
                Err(storage::Error::Unavailable) if !self.allows() => return Err(Error::Unavailable),
                Err(storage::Error::Unavailable) => sleep(LOOK_EVERY).await,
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
        self.await_brick_locks(share, file).await;
        // Another file that has the name now is not meant.
        let handle = self.open_known(&share.volume, file, vec![name.into()]).await?;
        let (service, changes, syncs) = (Arc::clone(self), Arc::clone(&share.changes), share.config().continuously_available);
        let unlink = move || {
            let _call = service.fencing.calls.begin_name_change(handle.volume(), || handle.table_path());
            if handle.has_other_names()? {
                // The table does not know which of its names was meant.
                return Err(storage::Error::NotFound);
            }
            let folders =
                recycle::delete(&changes, &handle, service.settings.recycles(handle.volume().id()), &|| service.allows())?;
            if syncs { folders.sync() } else { Ok(()) }
        };
        share.run(Cost::Long, unlink).await
    }
}
