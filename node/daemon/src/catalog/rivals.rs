//! Keeps clients from going on under locks that another volume, which has served the same files,
//! has not seen (docs/nfs.md).

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft::Consistency;
use storage::{History, Reach};
use tenure_catalog::{Draft, key};
use tonic::Status;

use super::files::on_own_thread;
use super::{CatalogNode, aside};

impl CatalogNode {
    /// The volumes in which clients have files open or locked.
    pub(super) async fn busy_volumes(&self) -> Result<BTreeSet<u64>, Status> {
        // The read below is from this node's copy of the table, which this call brings up to date.
        self.newest().await?;
        let read =
            |state: &lease::State| (state.opens().map(|open| open.file.volume.get()).collect::<BTreeSet<u64>>(), state.view());
        let (mut volumes, table) =
            self.coordinator.read(Consistency::Stale, read).await.map_err(|why| rpc::status::unavailable(&why))?;
        // Locks of NFS 3 can exist without an open.
        volumes.extend(aside(move || table.nlm_locks()).await?.iter().map(|locks| locks.file.volume.get()));
        Ok(volumes)
    }

    /// Gives the shares of a volume new ids, unless another node has done so.
    pub(super) async fn renumber(&self, volume: u64) -> Result<(), Status> {
        let prepare = |mut draft: Draft| async move {
            draft.renumber(volume, self.file_shares().iter().filter_map(|share| share.parsed(key::ID)))?;
            draft.note_vacated_folders(identity::domain::now(), self.coordinator.progress().borrow().rule_level);
            Ok((draft, ()))
        };
        self.transact(rand::random(), prepare).await.map(drop)
    }

    /// Marks in the catalog each former share whose folder may overlap with `reach`, which is all
    /// folders that the volume's clients can get to.
    pub(super) async fn note_rivals(&self, volume: u64, reach: Arc<Reach>) -> Result<(), Status> {
        let applied = Draft::new(self.applied());
        let formers = aside(move || applied.at_risk_from(volume)).await?;
        let folders = possibly_overlapping(formers.into_iter().map(|former| former.folder).collect(), reach).await;
        if folders.is_empty() {
            return Ok(());
        }
        tracing::info!(volume, ?folders, "a share may reach the files of former shares");
        let prepare = |mut draft: Draft| {
            for former in draft.at_risk_from(volume).into_iter().filter(|former| folders.contains(&former.folder)) {
                draft.stop_vouching_for(former);
            }
            std::future::ready(Ok((draft, ())))
        };
        self.transact(rand::random(), prepare).await.map(drop)
    }
}

/// Those `folders` that this node cannot show to lie outside the `reach`.
async fn possibly_overlapping(folders: BTreeSet<PathBuf>, reach: Arc<Reach>) -> BTreeSet<PathBuf> {
    if folders.is_empty() {
        return folders;
    }
    let mut left = folders.clone();
    let compare = move || {
        left.retain(|folder| is_outside(folder, &reach) != Ok(true));
        Ok(left)
    };
    on_own_thread(compare).await.unwrap_or(folders)
}

fn is_outside(folder: &Path, reach: &Reach) -> storage::Result<bool> {
    // Without its `.tenure`, the folder has been moved or unmounted, and its files can be anywhere.
    let is_in_place = History::of(folder)?.is_established();
    Ok(is_in_place && !Reach::of(folder)?.overlaps(reach)?)
}
