//! Lists and deletes a share's snapshots for an administrator.

use std::sync::Arc;

use files::Snapshotting;
use rpc::proto::v1 as pb;
use tenure_catalog::{Record, quoted};
use tonic::Status;

use super::{CARRIER, MANUAL, Maker, SCHEDULED, given_name, names_of, outermost_id};
use crate::catalog::CatalogNode;

/// Why a snapshot stays.
#[derive(Debug, thiserror::Error)]
enum NotDeleted {
    #[error("the share has no snapshot of that name; tenure share snapshots lists them")]
    Missing,
    #[error("a snapshot of another time has that name now")]
    Replaced,
    #[error("it covers the whole of share {0}, so delete it there")]
    OfOuterShare(String),
    #[error("it belongs to share {0}, so delete it there")]
    OfOtherShare(String),
    #[error("it belongs to a folder above the share and may cover other data, so delete it with Ceph's tools")]
    OfFolderAbove,
    #[error("outside CephFS that needs the command snapshots.remove in the node's configuration")]
    NoCommand,
    #[error("a command could misread that name, so delete it with the storage's tools")]
    OddName,
    #[error("the command snapshots.remove has succeeded, but the snapshot is still there")]
    NoEffect,
    #[error("{0}")]
    Storage(String),
}

/// The name that a node has given the snapshot in this entry, if a node has taken it for this
/// share.
fn own_name(entry: &str, share: u64) -> Option<&str> {
    [SCHEDULED, MANUAL, CARRIER].iter().find_map(|start| given_name(entry, start, share))
}

/// True if no command takes the name for an option, a pattern or a range.
fn is_plain(name: &str) -> bool {
    !name.starts_with(['-', '.']) && name.chars().all(|c| c.is_alphanumeric() || "-_.:@+".contains(c))
}

impl CatalogNode {
    fn snapshots_of(&self, share: &Record) -> Option<Snapshotting> {
        self.front()?.shares.snapshotting(outermost_id(share))
    }

    /// None if this node does not serve the share.
    pub(crate) async fn list_own_snapshots(&self, share: &str) -> Result<Option<pb::ListShareSnapshotsResponse>, Status> {
        let share = self.share_named(share).await?;
        let Some(served) = self.snapshots_of(&share) else { return Ok(None) };
        let all = served
            .list()
            .await
            .map_err(|why| Status::failed_precondition(format!("cannot list the snapshots of {share}: {why}")))?;
        let snapshots =
            all.iter().zip(names_of(&all)).rev().map(|(one, name)| pb::ShareSnapshot { name, unix_seconds: one.seconds });
        Ok(Some(pb::ListShareSnapshotsResponse { snapshots: snapshots.collect() }))
    }

    /// None if this node does not serve the share.
    pub(crate) async fn delete_own_snapshot(
        &self,
        request: &pb::DeleteShareSnapshotRequest,
    ) -> Result<Option<pb::DeleteShareSnapshotResponse>, Status> {
        let (share, name) = (self.share_named(&request.share).await?, &request.name);
        let Some(served) = self.snapshots_of(&share) else { return Ok(None) };
        let lock = Arc::clone(self.snapshotting.lock().entry(outermost_id(&share)).or_default());
        let _alone = lock.lock().await;
        match self.delete(&served, &share, &self.all_shares().await?, request).await {
            Ok(()) => Ok(Some(pb::DeleteShareSnapshotResponse {})),
            Err(why) => Err(Status::failed_precondition(format!("cannot delete the snapshot {} of {share}: {why}", quoted(name)))),
        }
    }

    async fn delete(
        &self,
        served: &Snapshotting,
        share: &Record,
        all_shares: &[Record],
        request: &pb::DeleteShareSnapshotRequest,
    ) -> Result<(), NotDeleted> {
        let all = served.list().await.map_err(NotDeleted::Storage)?;
        let (id, entries, name) = (outermost_id(share), names_of(&all), request.name.as_str());
        // `tenure share snapshot` prints the given name, which may be only a part of the entry's
        // name.
        let by_given_name = || entries.iter().find(|entry| own_name(entry, id) == Some(name));
        let entry = entries.iter().find(|entry| *entry == name).or_else(by_given_name).ok_or(NotDeleted::Missing)?;
        if request.unix_seconds.is_some_and(|time| !all.iter().any(|one| one.seconds == time && *one.name == **entry)) {
            return Err(NotDeleted::Replaced);
        } else if share.text("inside").is_some() {
            let outer = self.front().and_then(|front| front.shares.with_id(id));
            return Err(NotDeleted::OfOuterShare(outer.map_or_else(|| id.to_string(), |outer| quoted(&outer.config().name))));
        }
        // Several shares can have one folder of snapshots.
        let mut others = all_shares.iter().filter(|other| other.text("inside").is_none() && outermost_id(other) != id);
        if let Some(owner) = others.find(|other| own_name(entry, outermost_id(other)).is_some()) {
            return Err(NotDeleted::OfOtherShare(quoted(&owner.name)));
        }
        // A copy such as `manual-…-7.keep` has the given name of another snapshot in its own name.
        let given =
            own_name(entry, id).filter(|given| entries.iter().filter(|other| own_name(other, id) == Some(given)).count() == 1);
        if served.is_of_ceph().await.map_err(NotDeleted::Storage)? {
            // CephFS shows a snapshot of a folder above as `_NAME_INODE`.
            let is_above = entry.starts_with('_');
            let name = if is_above { given.ok_or(NotDeleted::OfFolderAbove)? } else { entry };
            return served.remove_nearest_of_ceph(name.to_owned(), is_above).await.map_err(NotDeleted::Storage);
        }
        let commands =
            self.config.snapshots.as_ref().filter(|commands| !commands.remove.is_empty()).ok_or(NotDeleted::NoCommand)?;
        let maker = Maker { served, commands: Some(commands), share, id };
        let name = Some(given.unwrap_or(entry)).filter(|name| is_plain(name)).ok_or(NotDeleted::OddName)?;
        maker.remove(name).await.map_err(NotDeleted::Storage)?;
        if maker.names().await.map_err(NotDeleted::Storage)?.contains(entry) { Err(NotDeleted::NoEffect) } else { Ok(()) }
    }
}
