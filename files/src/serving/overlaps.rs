//! Keeps a file from being in two volumes, each of which would have its own locks and leases.

use std::sync::Arc;

use lease::ShareId;
use storage::Reach;

use super::{Shares, Slot};

impl Shares {
    /// The shares with their own volume, and their folders as this node has last seen them.
    pub fn reaches(&self) -> Vec<(Arc<Slot>, Arc<Reach>)> {
        self.iter().filter_map(|slot| Some((Arc::clone(&slot), slot.reach.lock().clone()?))).collect()
    }
}

/// Says why the node must not serve a share beside the `others`. All nodes have to refuse
/// the same one of two shares, so that is the one with the higher id. The call blocks.
pub(super) fn refusal(id: ShareId, reach: &Reach, others: &[(Arc<Slot>, Arc<Reach>)]) -> storage::Result<Option<String>> {
    for (other, theirs) in others {
        if other.config().share == id || !reach.overlaps(theirs)? {
            continue;
        }
        if other.config().share < id {
            let name = &other.config().name;
            return Ok(Some(format!("it reaches files of share '{name}' by another path, and would not share their locks")));
        }
        // Without its reach, the other share's supervisor compares again, and refuses that share.
        *other.reach.lock() = None;
    }
    Ok(None)
}
