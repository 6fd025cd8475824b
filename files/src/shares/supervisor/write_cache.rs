//! Notices that a local disk has lost its cache since a node last served it, as in a power cut (docs/outages.md).
//!
//! All nodes of such a share run on one machine, so no fence and no quarantine tells the table of that loss.

use lease::Writes;
use storage::WriteCache;

use super::{Folder, Supervisor};

impl Supervisor<'_> {
    /// Has the table mark the opens as damaged whose unstored writes were in another cache. The node serves the share only after that.
    pub(super) async fn check_write_cache(&self, folder: &Folder) -> storage::Result<()> {
        let device = folder.identity.0;
        let cache = self.on_file_system(move || Ok(WriteCache::of(device))).await?;
        *self.slot.write_cache.lock() = Some(cache);
        let unstored = &self.shares.fencing.unstored;
        if folder.abilities.remote || folder.abilities.read_only || unstored.orders.get().is_none() {
            return Ok(());
        }
        let last = match self.on_path(WriteCache::last_of).await {
            Err(storage::Error::DiskFull) => None,
            last => last?,
        };
        if last == Some(cache) {
            return Ok(());
        }
        if let Some(running) = self.shares.running.get().filter(|_| last.is_some()) {
            let volume = self.slot.config().volume;
            let opens =
                running.near.read_newest(move |state| state.unstored_opens(volume)).await.ok_or(storage::Error::Unavailable)?;
            // If another node has noted the new cache meanwhile, these opens may be of the clients that it serves now.
            if self.on_path(WriteCache::last_of).await? == last && !unstored.report(Writes::Lost, opens).await {
                return Err(storage::Error::Unavailable);
            }
        }
        match self.on_path(move |path| cache.note_in(path)).await {
            Err(storage::Error::DiskFull) => {
                let share = &self.slot.config().name;
                tracing::warn!(
                    share,
                    "the disk is too full for the node's note of its cache, so a power cut may lose writes in silence"
                );
                Ok(())
            }
            noted => noted,
        }
    }
}
