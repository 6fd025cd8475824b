//! The sessions and connections of clients in the lease table: who pays for them, the notices for
//! them, and their answers to breaks.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use lease::limits::UNRECORDED_MAX;
use lease::{Break, Caching, ClientGuid, ConnectionId, Generation, LeaseKey, OpenId, Operation, OplockLevel, SessionId};
use tenure_boxed::boxed;

use super::Service;
use crate::base::budget::{Account, Growth, OverBudget};
use crate::base::{Origin, Result};

impl Service {
    /// Records which account pays for `client`'s state in the lease table. Call this after starting
    /// a session for the client.
    pub fn note_owner(&self, client: ClientGuid, origin: &Origin, is_guest: bool) {
        self.table_budget.note_owner(client, Account::of(origin, is_guest));
    }

    /// Fails if the machine of this session would exceed its part of a file's opens or locks.
    #[boxed]
    pub(crate) async fn check_file_limit(&self, session: SessionId, growth: Growth) -> std::result::Result<(), OverBudget> {
        let budget = Arc::clone(&self.table_budget);
        let checked = self.near.read(move |state| budget.check_file(state, session, &growth)).await;
        // Without a replica to read, only the table's own limit holds.
        checked.map_or(Ok(()), |(_, verdict)| verdict)
    }

    /// A number for a connection that no other has in this incarnation.
    pub fn next_connection(&self) -> ConnectionId {
        ConnectionId::new(self.connection_last.fetch_add(1, Ordering::Relaxed) + 1)
    }

    /// Starts a session, with this `id` if the protocol has chosen one. The table ends the same user's `previous` session.
    #[boxed]
    pub async fn start_session(
        &self,
        (client, connection): (ClientGuid, ConnectionId),
        user: &str,
        previous: Option<SessionId>,
        id: Option<SessionId>,
    ) -> Result<SessionId> {
        Ok(self.table.start_session_as(client, connection, user, previous, id).await?)
    }

    /// Gives another node the time to record its early answers. A client that leaves that node may want to reconnect those opens.
    #[boxed]
    pub async fn await_early_answers_elsewhere(&self) {
        if self.settings.have_early_answers() {
            tokio::time::sleep(UNRECORDED_MAX * 2).await;
        }
    }

    /// Ends a session with all its opens.
    #[boxed]
    pub async fn end_session(&self, session: SessionId) -> Result<()> {
        self.store_writes_of(session).await;
        Ok(self.table.end_session(session).await?)
    }

    /// Ends the sessions that began on a connection. Their durable opens wait for their client.
    #[boxed]
    pub async fn disconnect(&self, connection: ConnectionId) {
        self.await_changes_of(connection).await;
        if let Err(error) = self.table.disconnect(connection).await {
            // The SDK repeats it until the incarnation ends, and then the table knows anyway.
            tracing::debug!(%connection, %error, "the cluster has not confirmed a disconnect; the SDK retries");
        }
    }

    /// Tells the table that a client has used an open. A later request with the same CreateGuid is then no replay.
    #[boxed]
    pub async fn report_use(&self, session: SessionId, open: OpenId) {
        // If the open is not there any more, the table knows more than this node.
        self.confirm(session, open).await.ok();
    }

    /// Passes on a client's acknowledgement of a lease break. Without a generation it counts for whichever break runs.
    #[boxed]
    pub async fn acknowledge(
        &self,
        (client, key): (ClientGuid, LeaseKey),
        state: u32,
        generation: Option<Generation>,
    ) -> Result<Caching> {
        Ok(self.table.acknowledge_bits(client, key, state, generation).await?)
    }

    /// The same for an oplock.
    #[boxed]
    pub async fn acknowledge_oplock(
        &self,
        (session, open): (SessionId, OpenId),
        level: u8,
        generation: Option<Generation>,
    ) -> Result<OplockLevel> {
        Ok(self.table.acknowledge_oplock(session, open, level, generation).await?)
    }

    /// Tells the table that a break could not be sent, so that it tries the client's next connection.
    #[boxed]
    pub async fn report_undeliverable(&self, notice: &Break) {
        let connection = notice.to.connection;
        if let Err(error) = self.table.undeliverable(connection, notice.client, notice.key, notice.generation).await {
            tracing::debug!(%connection, %error, "cannot report an unsent lease break to the cluster; it may time out");
        }
    }

    /// Waits until the log has all early answers about an open. Fails if the table does not have the open then.
    pub(crate) async fn confirm(&self, session: SessionId, open: OpenId) -> Result<()> {
        Ok(self.table.operate(session, open, &Operation::Use { position: None }).await?)
    }

    /// Sets the receiver of this incarnation's notices for NFS clients. Only the first call counts.
    pub fn listen_for_nfs(&self, listener: Box<dyn NfsListener>) {
        self.nfs_listener.get_or_init(|| listener);
    }

    pub(crate) fn tell_nfs(&self, notice: NfsNotice) {
        self.nfs_listener.get().inspect(|listener| listener.tell(notice));
    }
}

/// Something that the NFS server has to pass on to a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NfsNotice {
    /// The client has to return the delegation with this open.
    Recall(SessionId, OpenId),
    /// It has not done so in time. The open stays without any right, until the server closes it.
    Revoked(SessionId, OpenId),
    /// An operator has ended the session of this connection.
    Evicted(ConnectionId),
}

/// The NFS server's end of the notices. The SMB server receives all notices, and the service passes
/// these on. It must not block.
pub trait NfsListener: std::fmt::Debug + Send + Sync {
    /// The table has a notice for the server.
    fn tell(&self, notice: NfsNotice);
}
