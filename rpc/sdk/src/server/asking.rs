//! Requests in the words of the protocol files, answered among the notices: for a server that hears everything in one place.

use lease::{Command, Outcome, Sequence};
use tokio::sync::mpsc;

use super::Server;
use crate::CallError;
use crate::convert;
use crate::notices::{NOTICES_MAX, Notice};
use crate::pending::{Asker, Place, may_wait};
use crate::proto::v1 as pb;
use crate::proto::v1::delivery::What;
use crate::proto::v1::request::Command as Wire;
use crate::session::Order;

/// Places among the notices that a request takes: one for its answer, and one for that it is parked.
pub(super) const PLACES: usize = 2;

impl Server {
    /// Asks for whatever a server may ask for. The answer comes as [`Notice::Answer`], in the order in which the node tells it and the notices: so
    /// a lease is granted before it breaks. It comes once, unless the life ends before; there is no timeout, since a life without answers ends.
    /// Returns the sequence of the request, by which the answer and a `Cancel` name it.
    ///
    /// # Errors
    /// [`CallError::Unavailable`]: [`asked_max`](crate::ServerOptions::asked_max) requests are without an answer, or half as many if this
    /// is one that may wait, as opens and locks do: an acknowledgement or an unlock may be what they wait for. [`CallError::Invalid`]: it is for the
    /// client to say that the server lives.
    pub fn ask(&self, command: Wire) -> Result<Sequence, CallError> {
        if matches!(command, Wire::StartServer(_) | Wire::RenewServer(_) | Wire::StopServer(_)) {
            return Err(CallError::Invalid("command: the client itself begins, renews and ends the server's life".to_owned()));
        }
        let notices = self.inner.notices.upgrade().ok_or(CallError::Fenced)?;
        // What is left to the notices is not given away: breaks have to get through.
        let spared = if may_wait(&command) { notices.max_capacity().midpoint(NOTICES_MAX) } else { NOTICES_MAX };
        if notices.capacity() < spared + PLACES {
            return Err(full());
        }
        if let Some(answer) = self.known(&command) {
            let place = place(&notices)?;
            return Ok(self.inner.sequences.with_next(|sequence| {
                let reply = convert::reply_to(Sequence::new(sequence), &Ok(answer));
                place.send(Notice::Answer(pb::Delivery { index: 0, what: Some(What::Reply(reply)) }));
                Sequence::new(sequence)
            }));
        }
        let asker = Asker::Listener { answer: place(&notices)?, parked: Some(place(&notices)?) };
        let order = self.inner.orders.try_reserve().map_err(|error| match error {
            mpsc::error::TrySendError::Full(()) => full(),
            mpsc::error::TrySendError::Closed(()) => CallError::Fenced,
        })?;
        Ok(self.inner.sequences.with_next(|sequence| {
            order.send(Order::Ask { sequence, command: command.into(), asker });
            Sequence::new(sequence)
        }))
    }

    /// The answer to a request that need not be asked.
    fn known(&self, command: &Wire) -> Option<Outcome> {
        let Wire::Operate(operate) = command else { return None };
        let Ok(Command::Operate { open, operation, .. }) = convert::operate_from(operate) else { return None };
        self.uses_freely(open, &operation).map(|_| Outcome::Clear)
    }
}

/// Takes a place among the notices.
fn place(notices: &mpsc::Sender<Notice>) -> Result<Place, CallError> {
    notices.clone().try_reserve_owned().map_err(|_| full())
}

fn full() -> CallError {
    CallError::Unavailable("too many requests wait".to_owned())
}
