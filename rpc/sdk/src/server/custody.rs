//! Early answers in folders of which the server has custody. They need a node's copy of the table, so only a node's own SMB server gives them.

use std::time::{Duration, Instant};

use lease::{Command, Custodian, EarlyCommand, EarlyGrant, OpenId, Outcome, Subject};

use super::Server;
use crate::convert::early_command_to;
use crate::outgoing::Outgoing;
use crate::session::Order;
use crate::{CallError, Opened, parkable};

/// How often a wait for a record checks that the server's incarnation still lasts.
const FENCE_CHECK_EVERY: Duration = Duration::from_millis(200);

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

    /// Sends a request about early answers, and waits for its answer.
    #[doc(hidden)]
    pub async fn call_early(&self, command: EarlyCommand) -> Result<(), CallError> {
        self.begin(Outgoing::Action(early_command_to(command)), |_, _| Ok(())).finish().await
    }

    /// Waits until the table has answered the record of an open. Returns at once unless the open is
    /// early. False if the custodian no longer knows the open, so that the record may have failed.
    #[doc(hidden)]
    pub async fn record_now(&self, open: OpenId) -> Result<bool, CallError> {
        let begin = |custodian: &mut Custodian, _| custodian.is_unrecorded(open).then(|| custodian.record_now(open));
        if self.with_custodian(begin).ok_or(CallError::Fenced)?.is_none() {
            return Ok(true);
        }
        // A full queue wakes the task too.
        self.inner.orders.try_send(Order::ServeCustodian).ok();
        loop {
            let answered = self.inner.custodian.answers.notified();
            let look = |custodian: &mut Custodian, _| (!custodian.is_unrecorded(open)).then(|| custodian.has_open(open));
            if let Some(is_recorded) = self.with_custodian(look).ok_or(CallError::Fenced)? {
                return Ok(is_recorded);
            }
            tokio::time::timeout(FENCE_CHECK_EVERY, answered).await.ok();
        }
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
