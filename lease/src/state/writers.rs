//! The clients that may have written data which is still in their caches.

use std::sync::Arc;
use std::time::Duration;

use super::{File, Keyed, State};
use crate::id::{ClientGuid, FileKey, ShareId, VolumeId};

/// A file on which a client caches writes, under a lease or an oplock.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CachedWrites {
    /// The file.
    pub file: FileKey,
    /// Its path.
    pub path: Arc<str>,
    /// The client.
    pub client: ClientGuid,
    /// The user of one of its opens.
    pub user: Option<Arc<str>>,
    /// False while all of those opens wait for the client to reconnect.
    pub is_connected: bool,
}

impl State {
    /// The shortest time after which a break on this share can time out.
    pub fn break_timeout_of(&self, share: ShareId) -> Duration {
        let (all, own) = (self.settings(), self.share(share).cloned().unwrap_or_default());
        let of_leases = own.persistent_lease_break_timeout.unwrap_or(all.persistent_lease_break_timeout);
        let of_oplocks = own.persistent_oplock_break_timeout.unwrap_or(all.persistent_oplock_break_timeout);
        own.break_timeout.unwrap_or(all.break_timeout).min(of_leases).min(of_oplocks)
    }

    /// All such files of a volume, in no order. It looks at every file of the table.
    pub fn cached_writes(&self, volume: VolumeId) -> Vec<CachedWrites> {
        let describe = |file: &File| {
            let hold = file.holds().iter().find(|hold| hold.current().writes())?;
            let opens = file.opens().iter().filter(|open| open.hold() == Some(hold.id));
            let open = opens.max_by_key(|open| open.session.is_some())?;
            let user = open.session.and_then(|id| self.session(id)?.user.clone()).or_else(|| file.handle(open.id)?.owner.clone());
            let (path, is_connected) = (Arc::clone(file.name()), open.session.is_some());
            Some(CachedWrites { file: file.key().clone(), path, client: open.client, user, is_connected })
        };
        self.files.iter().filter(|file| file.key().volume == volume).filter_map(describe).collect()
    }
}
