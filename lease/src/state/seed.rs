//! The number that tells this table from those of other clusters.

use std::num::NonZeroU64;

use crate::id::RequestId;
use crate::levels::SEED_SINCE;
use crate::state::State;

impl State {
    /// A number that differs between clusters. SMB servers derive the ServerGuid from it.
    ///
    /// The table gets it when its first server starts, and only if it follows rule level 7 by then. So a table that has known a server under older
    /// rules never gets one, and the answer never changes once [`has_known_a_server`](State::has_known_a_server) is true.
    pub fn seed(&self) -> Option<NonZeroU64> {
        self.meta.seed
    }

    /// True from the start of the first server on. The table forgets a server only to make room for another.
    pub fn has_known_a_server(&self) -> bool {
        !self.servers.is_empty()
    }

    /// Chooses the seed if this request starts the first server. The table has no randomness, but the SDK takes incarnations from the wall clock.
    pub(crate) fn choose_seed(&mut self, start: RequestId) {
        if self.rule_level() >= SEED_SINCE && !self.has_known_a_server() {
            let facts = [start.server.get(), start.incarnation.get(), self.now().as_millis()].map(u64::to_be_bytes);
            let hash = xxhash_rust::xxh3::xxh3_64(facts.as_flattened());
            self.meta_mut().seed = Some(NonZeroU64::new(hash).unwrap_or(NonZeroU64::MIN));
        }
    }
}
