//! Kept opens that their client has given up after it has lost its connection (rule level 24).
//! `rivals` has the rules for the opens that a failover has stranded.
//!
//! Linux sends no CLOSE for a handle whose connection is lost, and ignores the breaks of its lease.
//! It also reconnects a durable handle only at its next use. So the table cannot tell an abandoned
//! open from an idle one until the client has had a chance to answer a break.

use super::Step;
use crate::caching::Caching;
use crate::command::Share;
use crate::id::{ClientGuid, FileKey, OpenId};
use crate::levels::{ABANDONED_OPENS_SINCE, STRANDED_OPENS_SINCE};
use crate::limits::RECONNECT_AWAITED;
use crate::range::LockOwner;
use crate::state::{File, Handle, HoldId, Keyed, OpenRecord, State, Survival};

impl State {
    /// True for a kept open whose client is connected again, and may never reconnect it.
    fn may_be_abandoned(&self, file: &File, open: &OpenRecord) -> bool {
        let can_be_dropped = |handle: &Handle| handle.survival == Some(Survival::Durable) || handle.features().may_be_abandoned;
        open.session.is_none()
            && self.rule_level() >= ABANDONED_OPENS_SINCE
            && self.route(open.client).is_some()
            && file.handle(open.id).is_some_and(can_be_dropped)
    }

    fn maybe_abandoned_under(&self, file: &FileKey, hold: HoldId) -> Vec<OpenId> {
        let Some(file) = self.file(file).filter(|_| !self.index().adrift.is_empty()) else { return Vec::new() };
        file.opens_under(hold)
            .filter(|open| self.may_be_abandoned(file, open) && file.stranded(open.id).is_none())
            .map(|open| open.id)
            .collect()
    }
}

impl Step<'_> {
    /// Shortens the timeout of the kept opens under a lease whose break awaits an acknowledgement.
    pub(super) fn expect_reconnects_under(&mut self, file: &FileKey, hold: HoldId) {
        let opens = self.state.maybe_abandoned_under(file, hold);
        self.shorten_timeouts(file, &opens);
    }

    /// Shortens the timeouts under the pending breaks of a client that has just begun a session.
    pub(super) fn expect_reconnects_of(&mut self, client: ClientGuid) {
        for hold in self.state.index().breaking_of(client).collect::<Vec<_>>() {
            if let Some(file) = self.state.file_of_hold(hold).map(|file| file.key().clone()) {
                self.expect_reconnects_under(&file, hold);
            }
        }
    }

    /// Shortens the timeout of the persistent opens for whose sake the table has refused a request.
    pub(super) fn expect_persistent_reconnects(&mut self, file: &FileKey) {
        let Some(record) = self.state.file(file) else { return };
        let opens = record.persistent_adrift().filter(|open| self.state.may_be_abandoned(record, open));
        let opens: Vec<OpenId> = opens.map(|open| open.id).collect();
        self.shorten_timeouts(file, &opens);
    }

    fn shorten_timeouts(&mut self, file: &FileKey, opens: &[OpenId]) {
        let soon = self.state.now().after(RECONNECT_AWAITED);
        let keeps_locks = self.state.rule_level() >= STRANDED_OPENS_SINCE;
        for open in opens {
            // A client reconnects its opens one after the other, which can take longer than a
            // moment.
            if keeps_locks
                && self
                    .state
                    .file(file)
                    .is_some_and(|record| record.has_locks_of(*open) && record.handle(*open).is_some_and(Handle::is_of_linux))
            {
                continue;
            }
            self.state.edit_file(file).edit_handle(*open, |handle| handle.until = handle.until.map(|until| until.min(soon)));
        }
    }

    /// Gives the kept opens under a lease their whole timeout back, because the client has
    /// acknowledged the break and so still knows the lease.
    pub(super) fn restore_timeouts_under(&mut self, file: &FileKey, hold: HoldId) {
        let now = self.state.now();
        for open in self.state.maybe_abandoned_under(file, hold) {
            self.state.edit_file(file).edit_handle(open, |handle| handle.until = Some(now.after(handle.timeout)));
        }
    }

    /// Closes the kept durable opens of a lease that has lost handle caching, because no reconnect
    /// can get them back.
    pub(super) fn close_unreconnectable(&mut self, file: &FileKey, hold: HoldId, left: Caching) {
        let mut opens = self.state.maybe_abandoned_under(file, hold);
        let is_durable = |open| self.state.file(file).and_then(|file| file.handle(open)?.survival) == Some(Survival::Durable);
        opens.retain(|open| !left.handles() && is_durable(*open));
        self.close_kept(file, opens);
    }

    /// Closes a client's own kept opens of a file that this client asks to delete or replace.
    pub(super) fn close_own_kept_opens(&mut self, file: &FileKey, client: Option<ClientGuid>) {
        let Some(record) = self.state.file(file).filter(|record| record.deleting().is_none()) else { return };
        let gives_way = |open: &&OpenRecord| {
            let allows_deletion = open.share.0 & Share::DELETE != 0 && !open.delete_on_close;
            // The request may yet be refused, and a program may rely on its locks.
            let has_locks = record.locks().is_some_and(|locks| locks.len_of(LockOwner::Open(open.id)) > 0);
            // The table asks about a stranded open instead, because a program may still use it.
            let is_stranded = record.stranded(open.id).is_some();
            Some(open.client) == client
                && !has_locks
                && !is_stranded
                && allows_deletion
                && self.state.may_be_abandoned(record, open)
        };
        let opens = record.opens().iter().filter(gives_way).map(|open| open.id).collect();
        self.close_kept(file, opens);
    }

    fn close_kept(&mut self, file: &FileKey, opens: Vec<OpenId>) {
        for open in opens {
            self.close_open(file, open, None);
            self.wake.insert(file.clone());
        }
    }
}
