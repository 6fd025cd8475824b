//! Notes in the catalog that this node is about to serve the files of a former share. That share
//! must then not come back with its locks (docs/nfs.md).

use std::path::Path;
use std::sync::Arc;

use storage::{History, Reach};
use tenure_catalog::{Draft, Unrivalled};
use tonic::Status;

use super::files::on_own_thread;
use super::{CatalogNode, aside};

impl CatalogNode {
    /// Returns once each former share that may have files in the volume's `reach` is noted.
    pub(super) async fn note_rivals(&self, volume: u64, reach: Arc<Reach>) -> Result<(), Status> {
        let applied = Draft::new(self.applied());
        if aside(move || applied.at_risk_from(volume)).await?.is_empty() {
            return Ok(());
        }
        let prepare = |mut draft: Draft| {
            let reach = Arc::clone(&reach);
            async move {
                for former in reached(draft.at_risk_from(volume), reach).await {
                    tracing::info!(volume, folder = ?former.folder, "a share may reach the files of a former one");
                    draft.note_rival(former);
                }
                Ok((draft, ()))
            }
        };
        self.transact(rand::random(), prepare).await.map(drop)
    }
}

/// Those `formers` that this node cannot show to lie outside the `reach`.
async fn reached(formers: Vec<Unrivalled>, reach: Arc<Reach>) -> Vec<Unrivalled> {
    let mut left = formers.clone();
    let compare = move || {
        left.retain(|former| is_outside(&former.folder, &reach) != Ok(true));
        Ok(left)
    };
    on_own_thread(compare).await.unwrap_or(formers)
}

fn is_outside(folder: &Path, reach: &Reach) -> storage::Result<bool> {
    // Without its `.tenure`, the folder has been moved or unmounted, and its files can be anywhere.
    let is_in_place = History::of(folder)?.is_established();
    Ok(is_in_place && !Reach::of(folder)?.overlaps(reach)?)
}
