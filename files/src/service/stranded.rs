//! Tells the table when a client has to leave this node, and when it comes back (docs/stranded.md).

use std::time::Duration;

use lease::{ConnectionId, CreateGuid, FailoverCommand, OldHandle, OpenId, STRANDED_OPENS_SINCE, SessionId, State};
use tenure_boxed::boxed;
use tenure_sdk::CallError;

use super::Service;
use crate::error::Result;
use crate::open::Open;
use crate::share::Share;

/// The pause before the service sends a request again that the table has not answered.
const RETRY: Duration = Duration::from_millis(250);

impl Service {
    /// True once every node keeps the opens of SMB clients through a failover.
    #[doc(hidden)]
    pub fn strands_opens(&self) -> bool {
        self.near.as_ref().is_some_and(|near| near.rule_level() >= STRANDED_OPENS_SINCE)
    }

    /// Asks the table to strand this incarnation's opens when it ends. False if the table has not
    /// confirmed that.
    pub(super) async fn accept_stranded_opens(&self) -> bool {
        self.table.call_failover(FailoverCommand::Accept).await.is_ok()
    }

    /// Ends the sessions of a connection that this node has given up. The table keeps their opens
    /// for the client.
    #[doc(hidden)]
    #[boxed]
    pub async fn hand_over(&self, connection: ConnectionId) {
        if !self.strands_opens() {
            return self.disconnect(connection).await;
        }
        self.await_changes_of(connection).await;
        if let Err(error) = self.table.call_failover(FailoverCommand::HandOver(connection)).await {
            tracing::debug!(%connection, %error, "the cluster has not confirmed a handover; the SDK retries");
        }
    }

    /// Reads a copy of the table that has the start of this session, and so the end of the client's
    /// previous one.
    async fn read_since_start<T: Send + 'static>(
        &self,
        session: SessionId,
        read: impl Fn(&State) -> T + Copy + Send + 'static,
    ) -> Result<T> {
        if let Some(near) = &self.near
            && let Some((_, Some(found))) = near.read(move |state| state.knows_session(session).then(|| read(state))).await
        {
            return Ok(found);
        }
        self.read_table(read).await
    }

    /// Tells the table that a client can act on the breaks of its stranded opens on a share.
    #[doc(hidden)]
    #[boxed]
    pub async fn note_return(&self, session: SessionId, share: &Share) {
        let share = share.config().share;
        while self.allows() {
            match self.read_since_start(session, move |state| state.needs_return(session, share)).await {
                Ok(false) => return,
                Ok(true) => {
                    let answer = self.table.call_failover(FailoverCommand::Return { session, share }).await;
                    if matches!(answer, Ok(_) | Err(CallError::Rejected(_))) {
                        return;
                    }
                }
                Err(_) => {}
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    /// The open without a session that a session's client knows by this CreateGuid, and true if
    /// that open is persistent.
    #[doc(hidden)]
    #[boxed]
    pub async fn kept_open_named(&self, session: SessionId, guid: CreateGuid) -> Result<Option<(OpenId, bool)>> {
        self.read_since_start(session, move |state| state.kept_open_named(session, guid)).await
    }

    /// See [`State::old_handle`].
    #[doc(hidden)]
    #[boxed]
    pub async fn old_handle(&self, session: SessionId, open: OpenId) -> Result<Option<OldHandle>> {
        self.read_table(move |state| state.old_handle(session, open)).await
    }

    /// Ends the use of an open that [`Share::borrow_open`] has returned. The table keeps the open.
    #[doc(hidden)]
    #[boxed]
    pub async fn give_back(&self, session: SessionId, open: &Open) {
        open.closed.cancel();
        if let Err(error) = self.table.call_failover(FailoverCommand::GiveBack { session, open: open.id }).await {
            // The end of the session gives the open back too.
            tracing::debug!(open = %open.id, %error, "the cluster has not confirmed the return of a borrowed open");
        }
    }

    /// Tells the operator that a client has asked in vain for an open from before a failover.
    #[doc(hidden)]
    pub fn note_lost_open(&self, share: &Share, open: OpenId, path: Option<&str>) {
        let config = share.config();
        self.shares.fencing.damage.lock().note_lost_open(open, (config.volume, &config.name), path);
    }
}
