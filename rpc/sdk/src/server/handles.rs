//! Opens that are kept for their client, and files that go with their last open.

use std::time::Duration;

use lease::{Command, FailoverCommand, FileKey, OpenId, Outcome, Reconnect, SessionId};

use super::Server;
use crate::convert::failover_command_to;
use crate::outgoing::Outgoing;
use crate::parkable::unexpected;
use crate::session::Order;
use crate::{CallError, Reconnected};

fn reconnected((index, outcome): (u64, Outcome)) -> Result<Reconnected, CallError> {
    let Outcome::Reconnected { open, lease, oplock, durable, before } = outcome else { return Err(unexpected(&outcome)) };
    Ok(Reconnected { open, lease, oplock, durable, before: *before, index })
}

impl Server {
    /// Reconnects an open that was kept for its client (MS-SMB2 3.3.5.9.7, 3.3.5.9.12).
    pub async fn reconnect(&self, reconnect: Reconnect) -> Result<Reconnected, CallError> {
        reconnected(self.call(&Command::Reconnect(reconnect)).await?)
    }

    /// Sends a request about stranded opens, and waits for its answer.
    #[doc(hidden)]
    pub async fn call_failover(&self, command: FailoverCommand) -> Result<(u64, Outcome), CallError> {
        let unknown = || CallError::Invalid("command: this version of the SDK does not know it".to_owned());
        self.call_with(Outgoing::Action(failover_command_to(command).ok_or_else(unknown)?)).await
    }

    /// See [`FailoverCommand::Borrow`].
    #[doc(hidden)]
    pub async fn borrow_open(&self, session: SessionId, open: OpenId) -> Result<Reconnected, CallError> {
        reconnected(self.call_failover(FailoverCommand::Borrow { session, open }).await?)
    }

    /// Has an open kept without a connection, whatever it caches (MS-SMB2 3.3.5.15.9); a timeout of zero stands for the default. Returns how
    /// long it is kept.
    pub async fn make_resilient(&self, session: SessionId, open: OpenId, timeout: Duration) -> Result<Duration, CallError> {
        let outcome = self.call(&Command::MakeResilient { session, open, timeout }).await?.1;
        if let Outcome::Resilient { timeout } = outcome { Ok(timeout) } else { Err(unexpected(&outcome)) }
    }

    /// Tells that a file is deleted which this server was told to delete, with the close of its last open or by
    /// [`Notice::Delete`](crate::Notice::Delete). Until then nobody opens it, and afterwards its key may come to mean another file.
    pub async fn report_deleted(&self, file: FileKey) -> Result<(), CallError> {
        self.call(&Command::Deleted { file }).await.map(drop)
    }

    /// Has everything told again that the server has yet to do: a file that is to be deleted, by the name that it has now. Nothing if too many
    /// requests wait.
    pub fn fetch_owed(&self) {
        self.inner.orders.try_send(Order::FetchOwed).ok();
    }
}
