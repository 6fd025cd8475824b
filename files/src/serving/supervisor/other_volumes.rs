//! Guards the locks of a folder's files, which stop only clients of the same volume.
//!
//! A node serves no two volumes that overlap. It also keeps clients from going on under their locks
//! after another volume has had the folder, as when root has pointed a share's path elsewhere and
//! back.

use std::sync::Arc;

use storage::{Claims, Reach};

use super::Supervisor;
use crate::base::settings::{ShareSource, Unanswered};
use crate::serving::{Slot, overlaps};

pub(super) const BYPASSED: &str = "another share has served its folder meanwhile, and has not seen the locks of its clients";

impl Supervisor<'_> {
    /// Returns a refusal if an older share has files of this one. `reach` has all folders that this
    /// share's clients can get to.
    pub(super) async fn overlap(&self, reach: &Arc<Reach>) -> storage::Result<Option<String>> {
        *self.slot.reach.lock() = Some(Arc::clone(reach));
        let (id, reach, others) = (self.slot.config().share, Arc::clone(reach), self.shares.reaches());
        self.on_file_system(move || overlaps::refusal(id, &reach, &others)).await
    }

    /// Has the cluster compare this share's folders with those of removed shares, whose locks its
    /// clients would bypass. Call it before clients can use those folders.
    pub(super) async fn announce(&self, reach: Arc<Reach>) -> Result<(), Unanswered> {
        let Some(source) = self.shares.settings.source.get() else { return Ok(()) };
        source.announce(self.slot.config().volume, reach).await
    }

    /// True if another volume has served the folder since this one began to.
    pub(super) async fn was_displaced(&self) -> storage::Result<bool> {
        Ok(self.claims().await?.is_some_and(|claims| claims.was_displaced(self.slot.config().volume)))
    }

    /// None if the disk has no room for the folder of claims. The node serves such a share, so that
    /// clients can delete files.
    async fn claims(&self) -> storage::Result<Option<Claims>> {
        match self.on_path(Claims::of).await {
            Err(storage::Error::DiskFull) => Ok(None),
            claims => claims.map(Some),
        }
    }

    /// Notes in the folder that this volume serves it. Returns why the volume must not do so yet.
    pub(super) async fn note_volume_in_folder(&self, reach: &Arc<Reach>) -> storage::Result<Option<String>> {
        let Some(source) = self.shares.settings.source.get() else { return Ok(None) };
        let Some(mut claims) = self.claims().await? else { return Ok(None) };
        let volume = self.slot.config().volume;
        for other in claims.other_volumes(volume) {
            if let Some(why) = self.reason_not_to_displace(other, reach, source.as_ref()).await? {
                return Ok(Some(why));
            }
        }
        if claims.was_displaced(volume) {
            let is_busy = match source.busy_volumes().await {
                Ok(busy) => busy.contains(&volume.get()),
                Err(unanswered) => return Ok(Some(unanswered.to_string())),
            };
            // The node reads the mark again, because another node may have cleared it and begun to
            // serve. The opens are then new ones.
            if is_busy && self.was_displaced().await? {
                return Ok(Some(self.end_bypassed_locks(source.as_ref()).await));
            }
        }
        self.on_file_system(move || claims.note_volume(volume)).await.map(|()| None)
    }

    /// Returns a refusal if the `other` volume, which has last served the folder, may still use it.
    async fn reason_not_to_displace(
        &self,
        other: u64,
        reach: &Arc<Reach>,
        source: &dyn ShareSource,
    ) -> storage::Result<Option<String>> {
        // This share may have been removed or renumbered, and the other be its successor.
        if let Err(unanswered) = source.follow_newest().await {
            return Ok(Some(unanswered.to_string()));
        }
        if self.slot.registration.removed.is_cancelled() {
            return Err(storage::Error::NotFound);
        }
        // After its start the node may look at this share before the other.
        let is_unseen = |slot: &Arc<Slot>| slot.reach.lock().is_none() && slot.state.borrow().undecided;
        if let Some(slot) = self.shares.with_id(other).filter(is_unseen) {
            return Ok(Some(format!(
                "the node has yet to look at share '{}', which has last served this folder",
                slot.config().name
            )));
        }
        self.overlap(reach).await
    }

    /// Asks for a new id, because only a stale handle tells an NFS 3 client that its lock is gone.
    /// Returns why the node does not serve the share under its present id.
    async fn end_bypassed_locks(&self, source: &dyn ShareSource) -> String {
        let config = self.slot.config();
        if !config.of_catalog {
            return format!("{BYPASSED}: give it another id in the files of all nodes");
        }
        tracing::warn!(share = config.name, "the share gets a new id, and its NFS clients have to mount again: {BYPASSED}");
        match source.renumber(config.volume).await {
            Ok(()) => format!("it gets a new id, because {BYPASSED}"),
            Err(unanswered) => unanswered.to_string(),
        }
    }
}
