//! Recalls a delegation when the host has changed its file (docs/inside-delegations.md).
//!
//! No cluster file system reports a change that another machine has made. So the node keeps the
//! stamp on which the client's cache rests, and compares it with the storage.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use files::SmbPath;
use files::budget::Charged;
use files::posix::Stamp;
use parking_lot::Mutex;
use tokio::task::JoinHandle;

use crate::client::Client;
use crate::delegation::Stage;
use crate::life::Life;
use crate::state::Other;

const CHECK_EVERY: Duration = Duration::from_secs(2);
/// The time for the files of one share. The node recalls the delegations that it has not checked.
const CHECKED_WITHIN: Duration = Duration::from_secs(1);

/// The node's knowledge of one delegated file.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    /// None if the node does not know what the client caches, as after a failover.
    pub(crate) cached: Mutex<Option<Cached>>,
    /// Each running change of the holder has a clone of this `Arc`, so its count says how many run.
    /// The lock orders their starts and ends.
    pub(crate) own_changes: tokio::sync::Mutex<Arc<()>>,
}

/// The state of a file that a client caches.
#[derive(Debug)]
pub(crate) struct Cached {
    pub(crate) path: Arc<SmbPath>,
    pub(crate) stamp: Stamp,
    pub(crate) _charged: Charged,
}

impl Watch {
    pub(crate) fn stamp(&self) -> Option<Stamp> {
        self.cached.lock().as_ref().map(|cached| cached.stamp)
    }

    fn is_changed_by_holder(&self) -> bool {
        self.own_changes.try_lock().map_or(true, |running| Arc::strong_count(&running) > 1)
    }
}

/// One delegation in a round of checks.
struct Checked {
    client: Arc<Client>,
    other: Other,
    watch: Arc<Watch>,
    /// The stamp from before the round.
    stamp: Stamp,
    path: Arc<SmbPath>,
}

impl Life {
    /// Checks the files of all delegations again and again. It runs until it is dropped.
    pub(crate) async fn watch_delegated_files(self: &Arc<Self>) {
        let mut rounds = BTreeMap::<u64, JoinHandle<Option<()>>>::new();
        loop {
            tokio::time::sleep(CHECK_EVERY).await;
            // A share whose storage hangs stays in its round, and delays no other.
            rounds.retain(|_, round| !round.is_finished());
            for (share, files) in self.delegated_files() {
                let round = self.ended.clone().run_until_cancelled_owned(Arc::clone(self).check_files(share, files));
                rounds.entry(share).or_insert_with(|| tokio::spawn(round));
            }
        }
    }

    /// The delegations to check, by their share. It recalls those that it cannot check.
    fn delegated_files(self: &Arc<Self>) -> BTreeMap<u64, Vec<Checked>> {
        let mut by_share = BTreeMap::<u64, Vec<Checked>>::new();
        for client in self.all_clients() {
            let mut unknown = Vec::new();
            {
                let delegations = &client.states.lock().delegations;
                // The OPEN that has granted a delegation starts its watch.
                for held in
                    delegations.iter().filter(|held| held.stage == Stage::Held && !delegations.wanted.contains(&held.part.other))
                {
                    let other = held.part.other;
                    let Some(Cached { path, stamp, .. }) = &*held.watch.cached.lock() else {
                        unknown.push(other);
                        continue;
                    };
                    let checked = Checked {
                        client: Arc::clone(&client),
                        other,
                        watch: Arc::clone(&held.watch),
                        stamp: *stamp,
                        path: Arc::clone(path),
                    };
                    by_share.entry(held.part.share).or_default().push(checked);
                }
            }
            for other in unknown {
                self.recall(&client, other, true);
            }
        }
        by_share
    }

    async fn check_files(self: Arc<Self>, share: u64, files: Vec<Checked>) {
        // The clients of a share that is not served wait for it, and could return nothing.
        let Some(share) = self.shares.with_id(share).and_then(|slot| slot.served_now()) else { return };
        let paths = files.iter().map(|file| Arc::clone(&file.path)).collect();
        let found = share.stamps_at(paths, CHECKED_WITHIN).await.unwrap_or_else(|error| {
            tracing::warn!(share = share.config().name, %error, "cannot check the files that NFS clients cache; recalling them");
            Vec::new()
        });
        for (index, file) in files.iter().enumerate() {
            // The holder's own change has checked the file, and has brought a new stamp or will.
            let is_explained = file.watch.is_changed_by_holder() || file.watch.stamp().is_some_and(|now| now != file.stamp);
            if found.get(index) != Some(&Ok(file.stamp)) && !is_explained {
                self.recall(&file.client, file.other, true);
            }
        }
    }
}
