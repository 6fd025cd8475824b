//! Intents, which make a change of names one transaction.

use std::sync::Arc;

use lease::{Intent, IntentCommand, RepeatCommand, RequestId, Sequence, Settlement};
use tokio::sync::mpsc::error::TrySendError;

use super::Server;
use crate::CallError;
use crate::convert::intent_command_to;
use crate::outgoing::Outgoing;
use crate::parkable::{self, PendingCall, PendingRequest};
use crate::pending::Asker;
use crate::proto::v1::action_request::Command as ActionWire;
use crate::session::Order;

/// An intent that the table has granted. It holds its files until the server settles it. Dropping it settles it as not done.
#[derive(Debug)]
pub struct StandingIntent {
    server: Server,
    sequence: Sequence,
    settlement: Settlement,
    runtime: tokio::runtime::Handle,
}

impl Server {
    /// Begins to ask for an intent. Once [`PendingRequest::finish`] has succeeded, the caller has to pass the request's sequence to
    /// [`standing_intent`](Server::standing_intent). Dropping the request takes the intent back.
    ///
    /// # Errors
    /// [`CallError::Invalid`]: this version of the SDK does not know the kind of change.
    pub fn begin_intent(&self, intent: Arc<Intent>) -> Result<PendingRequest<()>, CallError> {
        Ok(self.begin(wire(&IntentCommand::Intend(intent))?, parkable::clear))
    }

    /// The intent that the table has granted to the request with this sequence. Called within the runtime.
    pub fn standing_intent(&self, sequence: Sequence) -> StandingIntent {
        self.inner.standing_intents.lock().insert(sequence);
        StandingIntent {
            server: self.clone(),
            sequence,
            settlement: Settlement::NotDone,
            runtime: tokio::runtime::Handle::current(),
        }
    }

    /// True if the request is of this incarnation, and no [`StandingIntent`] exists for it. The
    /// table may still show the intent, because a settlement leaves with the server's next request.
    ///
    /// It is also true for the moment between the table's grant and its answer. So the result can
    /// only tell whether a request is worth sending.
    #[doc(hidden)]
    pub fn seems_settled(&self, intent: RequestId) -> bool {
        intent == self.request(intent.sequence.get()) && !self.inner.standing_intents.lock().contains(&intent.sequence)
    }

    /// Begins any other request about changes of names.
    ///
    /// # Errors
    /// [`CallError::Invalid`]: this version of the SDK does not know the command.
    pub fn begin_intent_command(&self, command: &IntentCommand) -> Result<PendingCall, CallError> {
        Ok(self.begin(wire(command)?, |index, outcome| Ok((index, outcome.clone()))))
    }

    /// Says whether a request in the table waits for an intent. While one does, deferred requests
    /// wait at most 2 ms.
    #[doc(hidden)]
    pub async fn set_awaited(&self, is_awaited: bool) {
        // The order fails only after the incarnation has ended.
        self.inner.orders.send(Order::SetAwaited(is_awaited)).await.ok();
    }

    /// Begins a request that shares a log entry with the server's next one. It leaves within 100 ms,
    /// even if the result is dropped.
    #[doc(hidden)]
    pub fn defer_repeat_command(&self, command: RepeatCommand) -> Result<PendingCall, CallError> {
        let command = wire(&IntentCommand::Repeat(command))?;
        Ok(self.begin_as(
            |sequence, asker| Order::AskLater { sequence, command, asker },
            |index, outcome| Ok((index, outcome.clone())),
        ))
    }
}

impl StandingIntent {
    /// Ends the intent. It does not block, and any thread may call it. The request shares a log entry with the server's next one, and leaves
    /// within 100 ms. The SDK repeats it until the table has it.
    pub fn settle(mut self, settlement: Settlement) {
        self.settlement = settlement;
    }

    /// Notes that the change begins. From here on, dropping the intent leaves it in doubt.
    pub fn note_begun(&mut self) {
        self.settlement = Settlement::Unknown;
    }
}

impl Drop for StandingIntent {
    fn drop(&mut self) {
        self.server.inner.standing_intents.lock().remove(&self.sequence);
        let Ok(command) = wire(&IntentCommand::Settle { intent: self.sequence, settlement: self.settlement }) else { return };
        let inner = Arc::clone(&self.server.inner);
        let order = |sequence| Order::AskLater { sequence, command, asker: Asker::Nobody };
        match self.server.inner.orders.try_reserve() {
            Ok(permit) => inner.sequences.with_next(|sequence| permit.send(order(sequence))),
            // The incarnation has ended, and the intent is in doubt.
            Err(TrySendError::Closed(())) => {}
            Err(TrySendError::Full(())) => drop(self.runtime.spawn(async move {
                if let Ok(permit) = inner.orders.reserve().await {
                    inner.sequences.with_next(|sequence| permit.send(order(sequence)));
                }
            })),
        }
    }
}

fn wire(command: &IntentCommand) -> Result<Outgoing, CallError> {
    if matches!(command, IntentCommand::Intend(intent) if intent.holds_until_decided()) {
        return Ok(Outgoing::Action(ActionWire::IntendWithKey(command.to_bytes())));
    }
    if matches!(command, IntentCommand::Repeat(_)) {
        return Ok(Outgoing::Action(ActionWire::AboutRepeat(command.to_bytes())));
    }
    let unknown = || CallError::Invalid("command: this version of the SDK does not know it".to_owned());
    intent_command_to(command).map(Outgoing::from).ok_or_else(unknown)
}
