//! Serves a share until its folder is no longer the right one, or until the cluster fences this
//! node. Before that it checks for a lost write cache, and migrates the volume's formats.

use std::sync::Arc;

use lease::Writes;
use storage::{Reach, Storage, WriteCache};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::{CheckScope, LOOK_EVERY, Supervisor, claim, in_turn};
use crate::serving::folder::Folder;
use crate::serving::slot::State;
use crate::serving::verdict::Relation;
use crate::share::Share;

impl Supervisor<'_> {
    /// Waits while a fence keeps the node from the share's mount. Returns the number of suspensions so far.
    pub(super) async fn await_end_of_fence(&mut self) -> u64 {
        let mut suspension = self.shares.fencing.suspension.subscribe();
        let now = *suspension.borrow();
        if now.lasts() && self.slot.storage() != Some(Storage::Local) {
            self.report(State { problems: vec![now.cause()], ..State::default() });
            suspension.wait_for(|now| !now.lasts()).await.ok();
        }
        suspension.borrow().count
    }

    /// Opens a share whose folder has passed all checks, unless another cluster has it, or
    /// another volume has bypassed its locks.
    pub(super) async fn begin_serving(
        &mut self,
        folder: Folder,
        relations: &[(&str, Relation)],
        reach: Arc<Reach>,
    ) -> storage::Result<Option<(Folder, Arc<Share>)>> {
        if !self.claim(&folder).await? {
            return Ok(None);
        }
        if let Err(unanswered) = self.announce(Arc::clone(&reach)).await {
            self.report_waiting(unanswered.to_string());
            return Ok(None);
        }
        if let Some(why) = self.note_volume_in_folder(&reach).await? {
            self.report_waiting(why);
            return Ok(None);
        }
        let share = self.open(&folder).await?;
        tracing::info!(share = self.slot.config().name, file_system = folder.describe(), "the share is served");
        self.report(folder.state(&share, relations, self.space(&folder).await));
        Ok(Some((folder, share)))
    }

    /// The share is withdrawn when this returns.
    pub(super) async fn serve(&mut self, mut folder: Folder, share: &Arc<Share>, suspensions: u64, turns: &Semaphore) {
        let (is_remote, mut suspension) = (folder.abilities.remote, self.shares.fencing.suspension.subscribe());
        if is_remote {
            self.shares.fencing.calls.add_volume(share.volume.id(), share.volume.threads().clone());
        }
        let (shares, slot, own) = (self.shares, self.slot, self.claimant.clone().filter(|_| !folder.abilities.read_only));
        let has_claims = own.is_some();
        let taken = async { Some(claim::until_taken(shares, slot, &share.volume, own?, turns).await) };
        let check = async {
            let mut checked = Instant::now();
            let mut config = slot.config();
            loop {
                *slot.registration.storage.lock() = Some(folder.abilities.declared.storage.clone());
                let previous_config = std::mem::replace(&mut config, slot.config());
                if !Arc::ptr_eq(&previous_config, &config) && previous_config != config {
                    share.volume.note_use();
                }
                // Only a full check reports a hang. So the node runs one if the read of the
                // claims is late.
                let hangs = slot.supervisor_thread.oldest_job().is_some_and(|begun| begun.elapsed() >= LOOK_EVERY);
                // The read of the claims also checks the path. Without claims a full check has to.
                // A share that looks full must not keep the cluster degraded after it has got room.
                let needs_frequent_checks = !has_claims || slot.state.borrow().space.is_some_and(is_nearly_full);
                let is_due = shares.is_check_due(&share.volume, checked)
                    || share.volume.has_cache_to_expire()
                    || hangs
                    || needs_frequent_checks && checked.elapsed().as_secs() >= shares.idle_claims_seconds()
                    || shares.take_check_of_device(folder.identity.0);
                let scope = if is_due { CheckScope::Full } else { CheckScope::MembersOnly };
                if let Err(problems) = in_turn(turns, || self.check(&mut folder, share, scope)).await {
                    return problems;
                }
                if is_due {
                    checked = Instant::now();
                }
                tokio::time::sleep(LOOK_EVERY).await;
            }
        };
        let problems = tokio::select! {
            problems = check => problems,
            Some(rival) = taken => vec![self.rival.insert(rival).problem()],
            Ok(cause) = async { suspension.wait_for(|now| now.count != suspensions).await.map(|now| now.cause()) }, if is_remote => vec![cause],
        };
        self.report(State { problems, ..State::default() });
        self.migrated = false;
        share.withdraw();
        self.shares.withdrawals.send_replace(());
    }

    /// Reports opens as damaged if their unstored writes were in an earlier write cache. The node
    /// serves the share only afterwards, so that no client goes on without an error.
    ///
    /// A local disk loses its write cache in a power cut (docs/outages.md). All nodes of a share on
    /// such a disk run on one machine, so no fence and no quarantine tells the table of the loss.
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

/// True if under 4 % of the bytes or of the inodes are free. That includes each share that the
/// cluster's health reports as full, which it does below 3 %.
fn is_nearly_full(space: rpc::proto::v1::ShareSpace) -> bool {
    space.free_bytes < space.size_bytes / 25 || space.free_inodes < space.inodes / 25
}

pub(super) fn migrate(share: &Share) {
    if let Err(error) = share.volume.migrate() {
        tracing::warn!(share = share.config().name, %error, "not all files with named streams have their ids stored; the node tries again at its next start");
    }
}
