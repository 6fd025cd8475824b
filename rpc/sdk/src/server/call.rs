//! Whatever a server may ask for.

use std::time::Duration;

use lease::{Command, Outcome};
use tokio::sync::oneshot;

use super::Server;
use crate::convert::command_to;
use crate::outgoing::Outgoing;
use crate::parkable::PendingCall;
use crate::pending::{self, Asker};
use crate::proto::v1::request::Command as Wire;
use crate::reply::Reply;
use crate::session::Order;
use crate::trace::Timer;
use crate::waits::Wait;
use crate::{Attached, CallError};

impl Server {
    /// How long a request may go unanswered.
    pub(crate) fn call_timeout(&self) -> Duration {
        self.inner.call_timeout
    }

    /// What to say when no answer came in time.
    pub(crate) fn no_answer(&self, timeout: Duration) -> CallError {
        CallError::Unavailable(match self.attached_to() {
            Some(Attached { node, address }) => format!("{node} at {address} did not answer within {timeout:?}"),
            None => format!("attached to no node within {timeout:?}; the last tried was {}", self.inner.trouble.last()),
        })
    }

    /// Begins to ask for whatever a server may ask for, and lets the caller see whether it is parked, and cancel it.
    ///
    /// # Errors
    /// [`CallError::Invalid`]: the command is not one of a server.
    pub fn begin_call(&self, command: &Command) -> Result<PendingCall, CallError> {
        Ok(self.begin(wire(command)?, |index, outcome| Ok((index, outcome.clone()))))
    }

    /// Asks for whatever a server may ask for, and waits for the answer for at most the call timeout. Returns the log index of the answer too: for
    /// a request that had to be repeated, the one of the repeat.
    pub async fn call(&self, command: &Command) -> Result<(u64, Outcome), CallError> {
        self.call_with(wire(command)?.into()).await
    }

    pub(super) async fn call_with(&self, command: Outgoing) -> Result<(u64, Outcome), CallError> {
        let timeout = self.inner.call_timeout;
        let (timer, _wait) = (Timer::start(), Wait::for_log());
        let asked = async {
            let permit = self.inner.orders.reserve().await.map_err(|_| CallError::Fenced)?;
            let (answer, answered) = oneshot::channel();
            let asker = Asker::Caller { answer, parked: None };
            let sequence = self.inner.sequences.with_next(|sequence| {
                permit.send(Order::Ask { sequence, command, asker });
                sequence
            });
            let answer = answered.await.map_or(Err(CallError::Fenced), Reply::take);
            pending::trace(timer, &self.request(sequence), &answer);
            answer
        };
        tokio::time::timeout(timeout, asked).await.unwrap_or_else(|_| Err(self.no_answer(timeout)))
    }
}

fn wire(command: &Command) -> Result<Wire, CallError> {
    command_to(command).ok_or_else(|| CallError::Invalid("command: a server may not send it".to_owned()))
}
