//! Notices that a local disk has lost its write cache since a node last served the share, as in a
//! power cut (docs/outages.md).
//!
//! All nodes of a share on a local disk run on one machine. So no fence and no quarantine tells the
//! table of the loss.

use lease::Writes;
use storage::WriteCache;

use super::Supervisor;
use crate::serving::folder::Folder;

impl Supervisor<'_> {
    /// Reports opens as damaged if their unstored writes were in an earlier write cache. The node
    /// serves the share only afterwards, so that no client goes on without an error.
    pub(super) async fn check_write_cache(&self, folder: &Folder) -> storage::Result<()> {
        let device = folder.identity.0;
        let cache = self.on_file_system(move || Ok(WriteCache::of(device))).await?;
        *self.slot.write_cache.lock() = Some(cache);
        let unstored = &self.shares.fencing.unstored;
        if folder.abilities.remote || folder.abilities.read_only || unstored.orders.get().is_none() {
            return Ok(());
        }
        let last = self.last_cache().await?;
        if last == Some(cache) {
            return Ok(());
        }
        // A disk that was too full for the note may have lost a cache too.
        if let Some(running) = self.shares.running.get() {
            let volume = self.slot.config().volume;
            let opens =
                running.near.read_newest(move |state| state.unstored_opens(volume)).await.ok_or(storage::Error::Unavailable)?;
            // Another node may have noted the new cache meanwhile, and serve clients already. Their
            // opens may be among `opens`, and must not be reported as damaged.
            if self.last_cache().await? == last && !unstored.report(Writes::Lost, opens).await {
                return Err(storage::Error::Unavailable);
            }
        }
        match self.on_path(move |path| cache.note_in(path)).await {
            // Clients have to be able to make room.
            Err(storage::Error::DiskFull) => Ok(()),
            noted => noted,
        }
    }

    async fn last_cache(&self) -> storage::Result<Option<WriteCache>> {
        match self.on_path(WriteCache::last_of).await {
            Err(storage::Error::DiskFull) => Ok(None),
            last => last,
        }
    }
}
