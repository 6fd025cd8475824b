//! The parts of a custodian that only firm custody needs (rule level 22).

use std::collections::BTreeSet;

use super::{Borrowed, Custodian, Stage, Subject};
use crate::custody::{EarlyCommand, EarlyNames, Folder};
use crate::id::{ConnectionId, FileKey, OpenId};
use crate::state::hash_of_name;

/// A server reports its changes of names once it has this many, so that no request gets large.
const UNREPORTED_MAX: usize = 1024;

/// The early changes of names that the server has not reported yet.
#[derive(Debug, Default)]
pub(super) struct Unreported {
    made: BTreeSet<u64>,
    lost: BTreeSet<u64>,
    /// The server returns a folder, so other servers will soon need the report.
    pub(super) is_due: bool,
}

impl Custodian {
    /// Takes the report that the owner has to send ahead of the next [actions](Custodian::actions).
    #[doc(hidden)]
    pub fn take_report(&mut self) -> Option<EarlyCommand> {
        let count = self.unreported.made.len() + self.unreported.lost.len();
        if !self.unreported.is_due && count < UNREPORTED_MAX {
            return None;
        }
        let Unreported { made, lost, .. } = std::mem::take(&mut self.unreported);
        (count > 0).then(|| EarlyCommand::Report(EarlyNames { made: Vec::from_iter(made), lost: Vec::from_iter(lost) }))
    }

    /// True if the server has opened this new file early, and has not reported it yet.
    #[doc(hidden)]
    pub fn has_made(&self, file: &FileKey) -> bool {
        self.unreported.made.contains(&file.behind())
    }

    pub(super) fn note_made(&mut self, file: &FileKey) {
        self.unreported.made.extend(self.borrows_firmly.then(|| file.behind()));
    }

    /// Notes that a file has lost the name `old`, and has perhaps got the name `new`.
    pub(super) fn note_name_change(&mut self, file: &FileKey, old: &str, new: Option<&str>) {
        self.unreported.lost.extend(self.borrows_firmly.then(|| hash_of_name(file, old)));
        if let Some(new) = new {
            self.unreported.lost.remove(&hash_of_name(file, new));
        }
    }

    /// Lets the server answer any change in a folder early. A copy of the table at `index` has to
    /// show that the folder is lent for changes, and that no client caches it.
    #[doc(hidden)]
    pub fn allow_any_change(&mut self, folder: Folder, index: u64) {
        if let Some(Borrowed::Held { index: lent, allows_any_change, .. }) = self.folders.get_mut(&folder) {
            *allows_any_change |= *lent <= index;
        }
    }

    /// True if the server has a folder in which no change breaks a lease.
    #[doc(hidden)]
    pub fn allows_any_change(&self, folder: Folder) -> bool {
        matches!(self.folders.get(&folder), Some(Borrowed::Held { allows_any_change: true, .. }))
    }

    /// Counts an open that a client has reclaimed through this server.
    #[doc(hidden)]
    pub fn count_reclaimed(&mut self) {
        self.counts.reclaimed += 1;
    }

    /// True for an early open under firm custody.
    #[doc(hidden)]
    pub fn is_firm(&self, open: OpenId) -> bool {
        self.opens.get(&open).is_some_and(|early| early.grant.is_firm)
    }

    /// Sends an early open to the log at once. The server can still answer its close early.
    ///
    /// The closes of files that are already deleted go along, and need no log entry of their own.
    #[doc(hidden)]
    pub fn record_now(&mut self, open: OpenId) {
        if !self.is_unsent(open) {
            return;
        }
        let deleted: Vec<OpenId> = self.unsent().map(|(_, id)| id).filter(|id| self.opens[id].deleted).collect();
        for id in deleted.into_iter().chain([open]) {
            self.advance(id);
        }
    }

    /// True for an early open whose record the table has not answered yet.
    #[doc(hidden)]
    pub fn is_unrecorded(&self, open: OpenId) -> bool {
        self.opens.get(&open).is_some_and(|early| matches!(early.stage, Stage::Unsent | Stage::Recording))
    }

    /// True if a connection has an [unrecorded](Custodian::is_unrecorded) open.
    #[doc(hidden)]
    pub fn has_unrecorded_opens(&self, connection: ConnectionId) -> bool {
        self.opens_about(Subject::Connection(connection)).any(|open| self.is_unrecorded(open))
    }
}
