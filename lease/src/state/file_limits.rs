//! Tells a node who has the opens and locks of a file, so that it can give each machine a fair part.
//!
//! The table cannot do that itself: it knows a client only by an id, and a machine can make up many.

use std::collections::BTreeMap;

use super::{Locks, State};
use crate::id::{ClientGuid, FileKey, SessionId};
use crate::limits::{LockLimits, opens_per_file_max};
use crate::range::LockOwner;

/// A limit that all clients of one file share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileLimit {
    /// The file's opens.
    Opens,
    /// The file's byte-range locks.
    Locks,
}

impl FileLimit {
    /// The limit's value at the table's rule level.
    pub fn total(self, state: &State) -> u64 {
        match self {
            FileLimit::Opens => opens_per_file_max(state.rule_level()) as u64,
            FileLimit::Locks => LockLimits::at(state.rule_level()).of_file as u64,
        }
    }

    /// How much of the limit all clients use.
    pub fn used(self, state: &State, file: &FileKey) -> u64 {
        let Some(file) = state.file(file) else { return 0 };
        match self {
            FileLimit::Opens => file.opens().len() as u64,
            FileLimit::Locks => file.locks().map_or(0, Locks::len) as u64,
        }
    }

    /// How much of the limit each client uses. This reads every open or lock owner of the file.
    pub fn used_by_clients(self, state: &State, file: &FileKey) -> BTreeMap<ClientGuid, u64> {
        let mut used = BTreeMap::new();
        let Some(file) = state.file(file) else { return used };
        match self {
            FileLimit::Opens => {
                for run in file.opens().chunk_by(|one, next| one.client == next.client) {
                    *used.entry(run[0].client).or_default() += run.len() as u64;
                }
            }
            FileLimit::Locks => {
                for (owner, count) in file.locks().into_iter().flat_map(Locks::counts_by_owner) {
                    let client = match owner {
                        LockOwner::Open(_) => file.client_of(owner),
                        LockOwner::Nfs(owner) => Some(owner.client.guid()),
                    };
                    if let Some(client) = client {
                        *used.entry(client).or_default() += count as u64;
                    }
                }
            }
        }
        used
    }
}

impl State {
    /// The client that has started this session.
    #[doc(hidden)]
    pub fn client_of_session(&self, session: SessionId) -> Option<ClientGuid> {
        Some(self.session(session)?.client)
    }
}
