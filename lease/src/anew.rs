//! A saved table that goes on in another cluster.

use std::time::Duration;

use crate::action::ActionEntry;
use crate::command::Command;
use crate::id::FileKey;
use crate::state::{Deleting, Keyed, State};

/// Ids of each kind that may have been given out after the table was saved.
const IDS_SKIPPED: u64 = 1 << 32;

impl State {
    /// Makes a saved table the beginning of another cluster's. What was entered after it was saved is not known. So ids that may have been given
    /// out since are not given out again, a file that was to go with its last open stays, since its client may have changed its mind, and the
    /// life of every SMB server is over: what outlives that waits for its client.
    ///
    /// Returns for how long the last of those servers may have gone on after the table was saved. Nobody may be granted anything before.
    pub fn begin_anew(&mut self) -> Duration {
        let meta = self.meta_mut();
        for ids in [&mut meta.sessions, &mut meta.opens, &mut meta.tickets, &mut meta.breaks] {
            *ids += IDS_SKIPPED;
        }
        let pending = |file: &&crate::state::File| matches!(file.deleting(), Some(Deleting::Pending { .. }));
        let pending: Vec<FileKey> = self.files().iter().filter(pending).map(|file| file.key().clone()).collect();
        for file in &pending {
            self.settle_deletion(file);
        }
        // The new cluster must not fence machines for what happened in the old one.
        for key in self.fence_records().keys().copied().collect::<Vec<_>>() {
            self.set_fence_record(key, None);
        }
        let Some(over) = self.servers().filter_map(|server| server.until).max() else { return Duration::ZERO };
        let left = over.since(self.now());
        // Nobody is attached who could be told.
        drop(self.apply_action(&ActionEntry::new(over, None, Command::Tick.into())));
        left
    }
}
