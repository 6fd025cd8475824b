//! Finds the intents of an NFS request, for the commands of logs up to rule level 27.

use super::{Granted, Role, State};
use crate::nfs::NfsRequest;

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
}
