//! Stops serving a share over which somebody unpacks a copy without extended attributes.

use std::time::{Duration, Instant};

use storage::History;

use super::{Supervisor, unusable};
use crate::serving::permissions;
use crate::share::Share;

/// How often the node looks for a copy without attributes. That takes six calls to the storage,
/// which is too much for each check of a busy share.
const LOOK_EVERY: Duration = Duration::from_secs(10);
/// The nodes notice only a copy from before the last renewal of the share's proof.
const RENEW_EVERY: Duration = Duration::from_secs(3600);

pub(super) struct CopyWatch {
    looked: Instant,
    renewed: Instant,
}

impl CopyWatch {
    pub(super) fn new() -> CopyWatch {
        CopyWatch { looked: Instant::now(), renewed: Instant::now() }
    }
}

impl Supervisor<'_> {
    /// The error says why the share must not be served any longer.
    pub(super) async fn watch_for_copies(&mut self, share: &Share) -> Result<(), Vec<String>> {
        if self.copy_watch.looked.elapsed() < LOOK_EVERY {
            return Ok(());
        }
        self.copy_watch.looked = Instant::now();
        let config = share.config();
        if self.on_path(History::has_lost_attributes).await.map_err(|error| unusable(share, error))? {
            return Err(vec![permissions::lost_attributes(&config.path)]);
        }
        if self.copy_watch.renewed.elapsed() >= RENEW_EVERY && self.shares.is_first_to_serve(config.share) {
            self.copy_watch.renewed = Instant::now();
            let volume = share.volume.clone();
            if let Err(error) = self.on_file_system(move || volume.renew_proof()).await {
                tracing::warn!(share = config.name, %error, "the nodes may not notice a restore of a recent copy without its ACLs");
            }
        }
        Ok(())
    }
}
