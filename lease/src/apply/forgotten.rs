//! Shortens the time that a client waits for its own forgotten opens (rule level 27,
//! docs/stranded.md).
//!
//! Linux sends no CLOSE for the files that its programs close around a failover. Each of those
//! opens would delay a later request by [`RECONNECT_AWAITED`]. So the table probes them together.

use super::Step;
use crate::id::{ClientGuid, FileKey, OpenId};
use crate::limits::RECONNECT_AWAITED;
use crate::state::{File, HoldId, Keyed, LeaseId, OpenRecord, StrandedStage};
use crate::time::LogTime;

/// The most opens that the table probes at a time. The number is small, because Linux has to
/// answer for all of them within [`RECONNECT_AWAITED`].
const PROBED_TOGETHER_MAX: usize = 32;
/// The table looks for them among so many of the client's newest opens without a session.
const SEARCHED_MAX: usize = 1024;

impl File {
    /// The lease to probe for a stranded open of Linux. None if Linux has been probed or has
    /// answered since its return, or if a running break asks it already.
    fn lease_to_probe(&self, open: &OpenRecord) -> Option<LeaseId> {
        let Some(HoldId::Lease(lease)) = open.hold() else { return None };
        let stranded = self.stranded(open.id).filter(|stranded| stranded.stage == StrandedStage::Protected)?;
        let is_unknown = stranded.probed_at.is_none() && stranded.answered_up_to == 0;
        let is_breaking = self.hold(HoldId::Lease(lease))?.breaking().is_some();
        let can_ask = self.handle(open.id)?.is_of_linux() && self.can_ask_about(open.id);
        (is_unknown && can_ask && !is_breaking).then_some(lease)
    }
}

impl Step<'_> {
    /// Keeps a client from waiting for its own forgotten opens of a file. The client's request
    /// proves that it has not stalled, so its earlier silence counts. That does not hold for the
    /// request of another client.
    pub(super) fn hurry_own_opens(&mut self, file: &FileKey, client: ClientGuid) {
        let Some(record) = self.state.file(file).filter(|record| record.has_asked_opens()) else { return };
        let is_own_and_asked = |open: &OpenId| {
            record.stranded(*open).is_some_and(|stranded| stranded.stage == StrandedStage::Asked)
                && record.open(*open).is_some_and(|known| known.client == client)
        };
        let own: Vec<OpenId> = record.stranded_opens().filter(is_own_and_asked).collect();
        for open in &own {
            if let Some(since) = self.silent_since(file, *open, client) {
                self.bring_deadline_forward(file, *open, since.after(RECONNECT_AWAITED));
            }
        }
        if !own.is_empty() {
            self.probe_newest_opens(client);
        }
    }

    /// The time since which a client could have shown that it knows a stranded open.
    fn silent_since(&self, file: &FileKey, open: OpenId, client: ClientGuid) -> Option<LogTime> {
        let record = self.state.file(file)?;
        if record.handle(open)?.is_of_linux() {
            record.stranded(open)?.probed_at.filter(|_| !record.has_locks_of(open))
        } else {
            // Other clients reconnect all their opens right after their return.
            Some(self.state.reconnected_at(client))
        }
    }

    /// Probes the newest stranded opens of Linux. They keep all their rights if it stays silent.
    pub(super) fn probe_newest_opens(&mut self, client: ClientGuid) {
        let newest = self.state.adrift_of(client).rev().take(SEARCHED_MAX);
        let unknown = newest.filter_map(|(file, open)| file.lease_to_probe(open).map(|lease| (file.key().clone(), open.id, lease)));
        let now = self.state.now();
        for (file, open, lease) in unknown.take(PROBED_TOGETHER_MAX).collect::<Vec<_>>() {
            self.edit_stranded(&file, open, |stranded| stranded.probed_at = Some(now));
            self.probe(&file, lease);
        }
    }
}
