//! Guards the locks of a folder's files, which stop only clients of the same volume.
//!
//! A node serves no two volumes that overlap. It also keeps clients from going on under their locks
//! after another volume has had the folder, as when root has pointed a share's path elsewhere and back.

use std::sync::Arc;

use storage::{Claims, Reach};

use super::Supervisor;
use crate::ShareSource;
use crate::serving::overlaps;

const BYPASSED: &str = "another share has served its folder meanwhile, and has not seen the locks that its clients still hold";

impl Supervisor<'_> {
    /// Says so if an older share has files of this one. `reach` has all folders that its clients can get to.
    pub(super) async fn overlap(&self, reach: &Arc<Reach>) -> storage::Result<Option<String>> {
        *self.slot.reach.lock() = Some(Arc::clone(reach));
        let (id, reach, others) = (self.slot.config().share, Arc::clone(reach), self.shares.reaches());
        self.on_file_system(move || overlaps::refusal(id, &reach, &others)).await
    }

    /// Has the cluster compare this share's folders with those of removed shares, whose locks its
    /// clients would bypass. Call it before clients can use those folders.
    pub(super) async fn announce(&self, reach: Arc<Reach>) -> Result<(), String> {
        let Some(source) = self.shares.settings.source.get() else { return Ok(()) };
        source.announce(self.slot.config().volume, reach).await.map_err(|unknown| unknown.to_string())
    }

    /// Notes in the folder that this volume serves it. The inner error says why the volume must not.
    pub(super) async fn take_over_folder(&self) -> storage::Result<Result<(), String>> {
        let Some(source) = self.shares.settings.source.get() else { return Ok(Ok(())) };
        let volume = self.slot.config().volume;
        let mut claims = match self.on_path(Claims::of).await {
            // No volume has been noted, and clients have to be able to make room.
            Err(storage::Error::DiskFull) => return Ok(Ok(())),
            claims => claims?,
        };
        if claims.other_volumes(volume).next().is_some() {
            // A node that lacks a change could displace the share that has replaced this one.
            source.catch_up().await;
            if self.slot.registration.removed.is_cancelled() {
                return Err(storage::Error::NotFound);
            }
        }
        if claims.has_displaced(volume) {
            let is_busy = match source.busy_volumes().await {
                Ok(busy) => busy.contains(&volume.get()),
                Err(unknown) => return Ok(Err(unknown.to_string())),
            };
            // Another node may have found the volume idle and begun to serve it, so that its opens are new.
            claims = self.on_path(Claims::of).await?;
            if is_busy && claims.has_displaced(volume) {
                return Ok(Err(self.end_bypassed_locks(source.as_ref()).await));
            }
        }
        self.on_file_system(move || claims.note_volume(volume)).await.map(Ok)
    }

    /// Has the share get a new id, which is the only way to tell NFS 3 clients. Returns why the node
    /// does not serve it under its present one.
    async fn end_bypassed_locks(&self, source: &dyn ShareSource) -> String {
        let config = self.slot.config();
        if !config.of_catalog {
            return format!("{BYPASSED}: give it another id in the files of all nodes");
        }
        tracing::warn!(share = config.name, "the share gets a new id, and its NFS clients have to mount again: {BYPASSED}");
        match source.renumber(config.volume).await {
            Ok(()) => format!("it gets a new id, because {BYPASSED}"),
            Err(unknown) => unknown.to_string(),
        }
    }
}
