//! Shortens the time that a client waits for its own forgotten opens (rule level 27,
//! docs/stranded.md).
//!
//! Linux sends no CLOSE for the files that its programs close around a failover. Each of those
//! opens would delay a later request by [`RECONNECT_AWAITED`]. So the table probes them together.

use std::time::Duration;

use super::Step;
use crate::id::{ClientGuid, FileKey, OpenId};
use crate::limits::RECONNECT_AWAITED;
use crate::state::{File, HoldId, Keyed, LeaseId, OpenRecord, StrandedStage};
use crate::time::LogTime;

/// The most opens that the table probes for one request. The number is small, because Linux has to
/// answer for all of them within [`RECONNECT_AWAITED`].
const PROBED_TOGETHER_MAX: usize = 32;
/// The table looks for opens to probe among this many of a client's newest disconnected opens.
const SEARCHED_MAX: usize = 1024;
/// Linux may have stalled during a probe. So it still gets this time to answer the break of a
/// request that needs the open.
const LAST_ANSWER_AWAITED: Duration = Duration::from_millis(250);

impl File {
    /// The lease to probe for a stranded open of Linux. None if the open has locks, or a running
    /// break, or if Linux is away, or has been probed or has answered since its return.
    fn lease_to_probe(&self, open: &OpenRecord) -> Option<LeaseId> {
        let Some(HoldId::Lease(lease)) = open.hold() else { return None };
        let stranded = self.stranded(open.id)?;
        if stranded.stage != StrandedStage::Protected {
            return None;
        }
        let is_unknown = stranded.probed_at.is_none() && stranded.answered_up_to == 0;
        let is_breaking = self.hold(HoldId::Lease(lease))?.breaking().is_some();
        let can_ask = self.handle(open.id)?.is_of_linux() && self.can_ask_about(open.id);
        (is_unknown && can_ask && !is_breaking).then_some(lease)
    }
}

impl Step<'_> {
    /// Shortens a client's wait for its own asked opens of a file, and probes its newest ones. The
    /// client's request shows that it runs now. The request of another client shows no such thing.
    pub(super) fn hurry_own_opens(&mut self, file: &FileKey, client: ClientGuid) {
        let Some(record) = self.state.file(file) else { return };
        if !record.has_asked_opens() {
            return;
        }
        let is_own_and_asked = |open: &OpenId| {
            record.stranded(*open).is_some_and(|stranded| stranded.stage == StrandedStage::Asked)
                && record.open(*open).is_some_and(|known| known.client == client)
        };
        let own: Vec<OpenId> = record.stranded_opens().filter(is_own_and_asked).collect();
        for open in &own {
            if let Some(deadline) = self.deadline_for_own_request(file, *open, client) {
                self.bring_deadline_forward(file, *open, deadline);
            }
        }
        if !own.is_empty() {
            self.probe_newest_opens(client);
        }
    }

    /// The time at which a client's own request stops waiting for a stranded open. None if the
    /// request has to wait for the whole of [`RECONNECT_AWAITED`].
    fn deadline_for_own_request(&self, file: &FileKey, open: OpenId, client: ClientGuid) -> Option<LogTime> {
        let record = self.state.file(file)?;
        if !record.handle(open)?.is_of_linux() {
            // Windows and Macs reconnect all their opens right after a failover.
            return Some(self.state.reconnected_at(client).after(RECONNECT_AWAITED));
        }
        if record.has_locks_of(open) {
            return None;
        }
        let end_of_probe = record.stranded(open)?.probed_at?.after(RECONNECT_AWAITED);
        let last_answer = self.state.now().after(LAST_ANSWER_AWAITED);
        Some(end_of_probe.max(last_answer))
    }

    /// Probes the newest stranded opens of Linux. They keep all their rights if it stays silent.
    pub(super) fn probe_newest_opens(&mut self, client: ClientGuid) {
        if self.state.route(client).is_none() {
            return;
        }
        let newest = self.state.adrift_of(client).rev().take(SEARCHED_MAX);
        let unknown = newest.filter_map(|(file, open)| file.lease_to_probe(open).map(|lease| (file.key().clone(), open.id, lease)));
        let probed: Vec<_> = unknown.take(PROBED_TOGETHER_MAX).collect();
        let now = self.state.now();
        for (file, open, lease) in probed {
            self.edit_stranded(&file, open, |stranded| stranded.probed_at = Some(now));
            self.probe(&file, lease);
        }
    }
}
