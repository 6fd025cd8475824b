//! What one client believes of one file.

use std::collections::BTreeSet;

use lease::{Caching, Epoch};

/// What a client believes that it has of a file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Belief {
    /// Its opens.
    pub opens: BTreeSet<u64>,
    /// What it caches; nothing without an open.
    pub state: Caching,
    /// The epoch of the last that it was told of its lease.
    pub epoch: u16,
}

/// Something that changes a belief.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    /// The connection is lost.
    Lose,
    /// The lease is over, since its break was not answered.
    Expire,
    /// A close is sent.
    Close { open: u64 },
    /// An acknowledgement is sent.
    Lower { epoch: u16, state: Caching },
    /// An open is answered.
    Open { open: u64, epoch: u16, state: Caching },
}

impl Belief {
    /// Takes a change into account. What is older than what the client knows already changes nothing of its lease: an answer can arrive after the
    /// break that followed it.
    pub(super) fn change(&mut self, change: Change) {
        match change {
            Change::Lose => *self = Belief { epoch: self.epoch, ..Belief::default() },
            Change::Expire => self.state = Caching::None,
            Change::Close { open } => {
                self.opens.remove(&open);
                if self.opens.is_empty() {
                    self.state = Caching::None;
                }
            }
            Change::Lower { epoch, state } => self.learn(epoch, state),
            Change::Open { open, epoch, state } => {
                self.opens.insert(open);
                self.learn(epoch, state);
            }
        }
    }

    fn learn(&mut self, epoch: u16, state: Caching) {
        if !Epoch::new(self.epoch).is_newer_than(Epoch::new(epoch)) {
            (self.epoch, self.state) = (epoch, state);
        }
    }
}
