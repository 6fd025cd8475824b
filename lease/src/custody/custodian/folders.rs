//! The folders that a server has, and those that it leaves alone because other servers use them too.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::{Custodian, Subject};
use crate::command::Command;
use crate::custody::{CustodyChange, CustodyCommand, Folder};
use crate::id::{ClientGuid, FileId};
use crate::limits::{LENT_FOLDERS_MAX, OPENS_PER_CUSTODY};
use crate::mutation::Mutation;

/// A server returns a folder that it has not used for so long.
const IDLE_AFTER: Duration = Duration::from_secs(2);
/// After so many recalls within [`RECALLS_WITHIN`] a server leaves the folder alone for a while.
const RECALLS_MAX: u8 = 3;
const RECALLS_WITHIN: Duration = Duration::from_secs(10);

/// A folder, as one server sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FolderStatus {
    /// The server may answer early in it.
    Held,
    /// The server may ask for it.
    Borrowable,
    /// The log decides each request for now.
    Unavailable,
}

#[derive(Debug)]
pub(super) enum Borrowed {
    /// It was lent at this log index, and these ids are left.
    Held {
        index: u64,
        ids: Range<u64>,
        used: Duration,
        /// See [`Custodian::allow_any_change`].
        allows_any_change: bool,
        /// The client that has got a seal for each file.
        sealed_for: BTreeMap<FileId, ClientGuid>,
    },
    /// Its early answers are on their way to the log.
    Recalled,
    Returning,
}

/// Recent recalls: for each folder their number, and when they are forgotten.
#[derive(Debug, Default)]
pub(super) struct Recalls {
    pause: Duration,
    counts: BTreeMap<Folder, (u8, Duration)>,
}

impl Recalls {
    pub(super) fn new(pause: Duration) -> Recalls {
        Recalls { pause, counts: BTreeMap::new() }
    }

    fn of(&self, folder: Folder, now: Duration) -> (u8, Duration) {
        self.counts.get(&folder).copied().filter(|(_, until)| now < *until).unwrap_or((0, now + RECALLS_WITHIN))
    }

    fn note(&mut self, folder: Folder, now: Duration) {
        if self.counts.len() >= LENT_FOLDERS_MAX {
            self.counts.clear();
        }
        let (before, until) = self.of(folder, now);
        let count = RECALLS_MAX.min(before + 1);
        self.counts.insert(folder, (count, if count == RECALLS_MAX { now + self.pause } else { until }));
    }
}

impl Custodian {
    /// The status of a folder.
    pub fn status(&self, folder: Folder, now: Duration) -> FolderStatus {
        match self.folders.get(&folder) {
            Some(Borrowed::Held { .. }) if self.is_in_step(now) => FolderStatus::Held,
            None if self.recalls.of(folder, now).0 < RECALLS_MAX => FolderStatus::Borrowable,
            Some(_) | None => FolderStatus::Unavailable,
        }
    }

    /// The entry at this log index has lent or recalled a folder.
    pub fn change(&mut self, index: u64, folder: Folder, change: CustodyChange, now: Duration) {
        match change {
            CustodyChange::Lent { first_open } => {
                let ids = first_open.get()..first_open.get().saturating_add(OPENS_PER_CUSTODY);
                let held =
                    Borrowed::Held { index, ids, used: now, allows_any_change: !self.borrows_firmly, sealed_for: BTreeMap::new() };
                // If an earlier custody of it is being returned, that ends this one too.
                self.folders.entry(folder).or_insert(held);
            }
            // The table repeats the recall of a firm custody.
            CustodyChange::Recalled if self.borrows_firmly && matches!(self.folders.get(&folder), Some(Borrowed::Recalled)) => {}
            CustodyChange::Recalled => {
                self.counts.recalls += 1;
                self.recalls.note(folder, now);
                self.give_back(folder);
            }
        }
    }

    /// Returns all folders, because the server may have missed a recall.
    pub fn give_all_back(&mut self) {
        for folder in self.folders.keys().copied().collect::<Vec<_>>() {
            self.give_back(folder);
        }
    }

    /// True if the server may answer early in a folder, which then counts as used.
    pub(super) fn uses(&mut self, folder: Folder, now: Duration) -> bool {
        let Some(Borrowed::Held { used, .. }) = self.folders.get_mut(&folder) else { return false };
        *used = now;
        self.is_in_step(now)
    }

    pub(super) fn return_idle(&mut self, now: Duration) {
        let done = |borrowed: &Borrowed| matches!(borrowed, Borrowed::Held { ids, used, .. } if ids.is_empty() || now >= *used + IDLE_AFTER);
        let idle: Vec<Folder> = self.folders.iter().filter(|(_, borrowed)| done(borrowed)).map(|(folder, _)| *folder).collect();
        for folder in idle {
            self.give_back(folder);
        }
    }

    pub(super) fn give_back(&mut self, folder: Folder) {
        if !matches!(self.folders.get(&folder), Some(Borrowed::Returning)) {
            self.folders.insert(folder, Borrowed::Recalled);
            self.await_opens(Subject::Folder(folder));
            self.return_if_recorded(folder);
        }
    }

    pub(super) fn return_if_recorded(&mut self, folder: Folder) {
        let recorded = || self.opens_about(Subject::Folder(folder)).next().is_none() || Mutation::ReturnsBeforeRecording.is_on();
        // The return waits for the answer to any borrow. If the table applied the borrow after the
        // return, the folder could stay lent without this server knowing.
        let is_borrowing = || self.requests.has_pending_borrow(folder);
        if matches!(self.folders.get(&folder), Some(Borrowed::Recalled)) && recorded() && !is_borrowing() {
            self.folders.insert(folder, Borrowed::Returning);
            self.unreported.is_due = true;
            self.ask(Command::Custody(CustodyCommand::Return(folder)));
        }
    }
}
