//! Syncs a new entry for NFS clients, for write-through opens and on continuously available shares.
//! Those clients expect the entry to survive a power cut (docs/outages.md).

use std::sync::Arc;

use storage::Handle;

use super::resolve::Target;
use super::{Created, Wanted};
use crate::base::{Cost, CreateAction, CreateOptions, Error, Result};
use crate::operations::Caller;
use crate::share::Share;

impl Share {
    fn syncs_new_entries(&self, wanted: &Wanted) -> bool {
        wanted.is_of_nfs() || wanted.options.contains(CreateOptions::WRITE_THROUGH) || self.config().continuously_available
    }

    /// Syncs a new file before the table hears of it, if the mount caches the file's permissions.
    /// True if it has synced the file.
    ///
    /// Other nodes remove an [unfinished](crate::operations::unfinished) file only if the table has
    /// not heard of it. So the sync comes first. Otherwise a power cut could leave a file that no
    /// node removes.
    pub(super) async fn sync_before_grant(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        wanted: &Wanted,
        target: &Target,
    ) -> Result<bool> {
        let may_lose_permissions = target.made && self.volume.mount().caches_permissions_of(target.handle.kind());
        if !may_lose_permissions || !self.syncs_new_entries(wanted) {
            return Ok(false);
        }
        let handle = Arc::clone(&target.handle);
        if let Err(error) = caller.run(self, Cost::Long, move || handle.flush_new()).await {
            let error = Error::from(error);
            Box::pin(target.clone().give_up(caller, self, wanted, error)).await;
            return Err(error);
        }
        Ok(true)
    }

    /// Syncs the entry that a granted open has made. It closes the open if that fails.
    /// `is_synced` is the result of [`sync_before_grant`](Share::sync_before_grant).
    pub(super) async fn sync_before_answer(
        &self,
        caller: &mut Caller<'_>,
        wanted: &Wanted,
        created: Created,
        is_synced: bool,
    ) -> Result<Created> {
        // A change after the grant needs a second sync. A persistent open also clears its file's
        // mark then. That needs none: the table answers the open's replays, and the first write
        // syncs the attributes.
        let has_changed_since = wanted.asks_for_space_or_attributes() || wanted.path.stream_name().is_some();
        if created.action == CreateAction::Created
            && (!is_synced || has_changed_since)
            && self.syncs_new_entries(wanted)
            && let Err(error) = created.open.run(caller, Cost::Long, Handle::flush_new).await
        {
            return created.open.release(caller).await.and(Err(error.into()));
        }
        Ok(created)
    }
}
