//! How long a client has to acknowledge a break (MS-SMB2 3.3.2.5).

use std::time::Duration;

use crate::state::{File, Handle, HoldId, OpenRecord, State};

impl State {
    /// How long the client of a hold has: as long as any open under it allows (LS-108 to LS-110).
    pub(super) fn break_timeout(&self, file: &File, hold: HoldId) -> Duration {
        let settings = self.settings();
        if let HoldId::Delegation(open) = hold {
            // The client may have cached locks, and those have to last through a silence as long as its lease.
            let lease_time = file.handle(open).filter(|_| file.is_lasting_delegation(hold)).map(|handle| handle.timeout);
            return settings.recall_timeout.max(lease_time.unwrap_or_default());
        }
        let timeouts = file.opens_under(hold).map(|open| self.timeout_of(file, open, hold));
        timeouts.max().unwrap_or(settings.break_timeout)
    }

    /// How long the client of an open has for a break, whether or not the open has a lease.
    pub(super) fn time_for_break(&self, file: &File, open: &OpenRecord) -> Duration {
        self.timeout_of(file, open, open.hold().unwrap_or(HoldId::Oplock(open.id)))
    }

    fn timeout_of(&self, file: &File, open: &OpenRecord, hold: HoldId) -> Duration {
        let (all, share) = (self.settings(), self.share(open.share_id));
        let persistent = file.handle(open.id).is_some_and(Handle::is_persistent);
        let (set, default) = match (persistent, hold.is_oplock()) {
            (false, _) => (share.and_then(|share| share.break_timeout), all.break_timeout),
            (true, false) => (share.and_then(|share| share.persistent_lease_break_timeout), all.persistent_lease_break_timeout),
            (true, true) => (share.and_then(|share| share.persistent_oplock_break_timeout), all.persistent_oplock_break_timeout),
        };
        set.unwrap_or(default)
    }
}
