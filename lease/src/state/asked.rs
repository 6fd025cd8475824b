//! The changes of names that NFS requests have made. A client repeats a request after a failover, and must not get an error for its own change.

use super::{Granted, Phase, Role, State};
use crate::id::FileId;
use crate::nfs::NfsRequest;

/// The table's record of an NFS request whose reply the client has not confirmed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum AskedChange {
    /// The server has made, linked, renamed or removed this entry.
    Done(FileId),
    /// The server was about to. No other client has changed that name since, as far as the table can tell.
    InDoubt,
}

impl NfsRequest {
    /// Its key in the index of intents.
    pub(super) fn key(self) -> u64 {
        xxhash_rust::xxh3::xxh3_64_with_seed(&self.client.to_bytes(), self.hash)
    }
}

impl State {
    pub(crate) fn intents_of_request(&self, request: NfsRequest) -> impl Iterator<Item = (u64, &Granted)> {
        self.intents_with(request.key(), Role::Asked).filter(move |(_, granted)| granted.intent.asked_by == Some(request))
    }

    /// The newest change for this request, until a server [forgets](crate::NfsCommand::Forget) it or [`CHANGE_KEPT`](crate::limits::CHANGE_KEPT) is over.
    pub fn change_for(&self, request: NfsRequest) -> Option<AskedChange> {
        let (_, granted) = self.intents_of_request(request).last()?;
        Some(match granted.phase {
            Phase::Done(_) => AskedChange::Done(granted.intent.file.file),
            Phase::Young(_) | Phase::Standing | Phase::InDoubt(_) | Phase::Deleting(_) => AskedChange::InDoubt,
        })
    }
}
