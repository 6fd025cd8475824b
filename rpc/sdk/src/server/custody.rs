//! Early answers in folders of which the server has custody. They need a node's copy of the table, so only a node's own SMB server gives them.

use std::time::{Duration, Instant};

use lease::{Command, Custodian, EarlyGrant, Outcome, Subject};

use super::Server;
use crate::{Opened, parkable};

impl Server {
    /// Lets the server borrow folders. Called before its first session, since the custodian has to see every request.
    #[doc(hidden)]
    pub fn set_custodian(&self, custodian: Custodian) {
        self.inner.custodian.set(custodian);
    }

    /// Calls `act` with the custodian and the time of its clock. None without a custodian, or once the life may be over.
    #[doc(hidden)]
    pub fn with_custodian<T>(&self, act: impl FnOnce(&mut Custodian, Duration) -> T) -> Option<T> {
        self.inner.custodian.with(|custodian, now| {
            let alive = self.inner.fence.borrow().allows(Instant::now());
            alive.then(|| act(custodian, now))
        })?
    }

    /// See [`Custodian::open`].
    #[doc(hidden)]
    pub fn open_early(&self, grant: EarlyGrant, index: u64) -> Option<Opened> {
        parkable::opened(index, &self.with_custodian(|custodian, now| custodian.open(grant, index, now))??).ok()
    }

    /// See [`Custodian::private_term`].
    #[doc(hidden)]
    pub fn private_term(&self, subject: Subject) -> Option<u64> {
        self.with_custodian(|custodian, now| custodian.private_term(subject, now))?
    }

    /// See [`Custodian::answer`].
    #[doc(hidden)]
    pub fn answer_early(&self, command: impl FnOnce() -> Command) -> Option<Outcome> {
        self.with_custodian(|custodian, now| custodian.answer(&command(), now))?
    }
}
