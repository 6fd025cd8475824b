//! Makes the snapshots of a share with `mirrored` restorable at a second site
//! (docs/second-site.md).
//!
//! `cephfs-mirror` copies no extended attributes, so the node lists them in a file of the share.
//! The mirror copies only snapshots, so the node then takes one more, which carries that list.

use std::sync::Arc;

use files::Snapshotting;

use super::retention::own_names;
use super::{CARRIER, new_name};
use crate::catalog::CatalogNode;

/// A snapshot whose attributes are to be listed.
pub(super) struct Listing {
    pub(super) served: Snapshotting,
    /// The id of the share.
    pub(super) share: u64,
    pub(super) snapshot: String,
}

impl Listing {
    /// The error is a warning for operators.
    async fn run(&self) -> Result<(), String> {
        let listed = self.served.list_attributes(self.snapshot.clone()).await;
        let unreadable = listed.map_err(|why| format!("a mirror cannot be restored, because its ACLs are not listed: {why}"))?;
        self.replace_carrier().await.map_err(|why| format!("a mirror gets the list of ACLs only with the next snapshot: {why}"))?;
        if unreadable > 0 {
            return Err(format!(
                "the node's user may not read {unreadable} files or folders, so a restored mirror has them only for administrators"
            ));
        }
        Ok(())
    }

    async fn replace_carrier(&self) -> Result<(), String> {
        let carrier = new_name(CARRIER, self.share);
        // The old carriers go even if the storage refuses the new one, which may be for lack of
        // room.
        let taken = self.served.take_of_ceph(carrier.clone()).await;
        let entries = self.served.names_of_ceph().await?;
        for old in own_names(&entries, CARRIER, self.share).into_iter().filter(|name| *name < carrier.as_str()) {
            self.served.remove_of_ceph(old.to_owned()).await?;
        }
        taken
    }
}

impl CatalogNode {
    fn listing_lock(&self, share: u64) -> Arc<tokio::sync::Mutex<()>> {
        Arc::clone(self.listing_attributes.lock().entry(share).or_default())
    }

    /// Lists the attributes of an operator's snapshot. The error is a warning for that operator.
    pub(super) async fn list_for_mirror(&self, listing: Listing) -> Result<(), String> {
        let _alone = self.listing_lock(listing.share).lock_owned().await;
        listing.run().await
    }

    /// Lists the attributes of a scheduled snapshot, and lets the schedule go on meanwhile. A large
    /// share can take longer than the interval, so the snapshots during a listing get no list.
    pub(super) fn list_for_mirror_aside(&self, listing: Listing) {
        let Some(node) = self.itself.upgrade() else { return };
        let Ok(alone) = self.listing_lock(listing.share).try_lock_owned() else {
            // The listing of an earlier snapshot still runs, and may hang. The second site can
            // restore nothing newer until it ends, so the operator gets a warning.
            let problem = "the node still lists the ACLs of an earlier snapshot, so a mirror cannot restore the newest one";
            tokio::spawn(async move { node.note_problem(listing.share, "mirror_problem", Some(problem)).await });
            return;
        };
        tokio::spawn(async move {
            let problem = listing.run().await.err();
            if let Some(problem) = &problem {
                tracing::warn!(name = listing.snapshot, "{problem}");
            }
            node.note_problem(listing.share, "mirror_problem", problem.as_deref()).await;
            drop(alone);
        });
    }
}
