//! Tells the table when a client has to leave this node, and when it comes back (docs/stranded.md).

use std::time::{Duration, Instant};

use lease::{ConnectionId, CreateGuid, FailoverCommand, KeptOpen, OldHandle, OpenId, SessionId, ShareId, State};
use tenure_boxed::boxed;
use tenure_sdk::CallError;

use super::Service;
use crate::base::Result;

/// How often the service checks whether the table needs news of a returning client.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The longest time that the cluster needs to elect a leader and to give a silent server up.
const OLD_SERVER_ENDS_WITHIN: Duration = Duration::from_secs(60);
/// How long a reconnect waits for the open's former node to report the end of its connection.
const END_REPORTED_WITHIN: Duration = Duration::from_secs(3);

impl Service {
    /// Ends the sessions of a connection that this node has given up. The table keeps their opens
    /// for the client.
    #[boxed]
    pub async fn hand_over(&self, connection: ConnectionId) {
        self.await_changes_of(connection).await;
        self.hand_over_now(connection).await;
    }

    /// Like [`hand_over`](Service::hand_over), without the wait for the connection's running
    /// changes.
    #[boxed]
    pub async fn hand_over_now(&self, connection: ConnectionId) {
        if let Err(error) = self.table.call_failover(FailoverCommand::HandOver(connection)).await {
            tracing::debug!(%connection, %error, "the cluster has not confirmed a handover; the SDK retries");
        }
    }

    /// Reads a copy of the table that has the start of this session, and so the end of the client's
    /// previous one.
    pub(crate) async fn read_since_start<T: Send + 'static>(
        &self,
        session: SessionId,
        read: impl Fn(&State) -> T + Clone + Send + 'static,
    ) -> Result<T> {
        let read_locally = read.clone();
        if let Some((_, Some(found))) = self.near.read(move |state| state.knows_session(session).then(|| read_locally(state))).await
        {
            return Ok(found);
        }
        self.read_table(read).await
    }

    /// Tells the table that a client can act on the breaks of its stranded opens on a share.
    #[boxed]
    pub async fn note_return(&self, session: SessionId, share: ShareId) {
        let begun = Instant::now();
        while self.allows() {
            let look = move |state: &State| (state.needs_return(session, share), state.has_session_elsewhere(session));
            if let Ok((needs_return, has_session_elsewhere)) = self.read_since_start(session, look).await {
                let is_noted = !needs_return || self.send_return(session, share).await;
                // A client that has not named its previous session loses that only with its server.
                let may_strand_more = has_session_elsewhere && begun.elapsed() < OLD_SERVER_ENDS_WITHIN;
                if is_noted && !may_strand_more {
                    return;
                }
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// False if the table has not answered.
    async fn send_return(&self, session: SessionId, share: ShareId) -> bool {
        matches!(self.table.call_failover(FailoverCommand::Return { session, share }).await, Ok(_) | Err(CallError::Rejected(_)))
    }

    /// True if the table waits for this session's client to acknowledge a break of a stranded open,
    /// or to reconnect that open.
    #[boxed]
    pub async fn awaits_sign_from(&self, session: SessionId) -> bool {
        matches!(self.near.read(move |state| state.awaits_sign_from(session)).await, Some((_, true)))
    }

    /// Runs `work` that keeps a client from answering, such as its reconnect on slow storage.
    /// Meanwhile the service tells the table that the client is not silent.
    pub async fn vouch_during<T>(&self, session: SessionId, share: ShareId, work: impl Future<Output = T>) -> T {
        let vouch = async {
            loop {
                tokio::time::sleep(LOOK_EVERY).await;
                if self.awaits_sign_from(session).await {
                    self.send_return(session, share).await;
                }
            }
        };
        tokio::select! {
            biased;
            result = work => result,
            never = vouch => never,
        }
    }

    /// The open without a session that a session's client knows by this CreateGuid, and true if
    /// that open is persistent.
    #[boxed]
    pub async fn kept_open_named(&self, session: SessionId, guid: CreateGuid) -> Result<Option<(OpenId, bool)>> {
        self.read_since_start(session, move |state| state.kept_open_named(session, guid)).await
    }

    /// True once an open waits for its client. A client that does not name its previous session can
    /// be back before its former node has noticed the end of the old connection.
    #[boxed]
    pub async fn await_disconnect_of(&self, session: SessionId, open: OpenId) -> Result<bool> {
        let begun = Instant::now();
        loop {
            let kept = self.read_table(move |state| state.kept_open(session, open)).await?;
            if kept != Some(KeptOpen::Connected) || begun.elapsed() > END_REPORTED_WITHIN {
                return Ok(kept == Some(KeptOpen::Waiting));
            }
            tokio::time::sleep(begun.elapsed().clamp(LOOK_EVERY / 50, LOOK_EVERY)).await;
        }
    }

    /// Has the table refuse each further reconnect of an open with `FileForcedClosed`.
    #[boxed]
    pub async fn lose_open(&self, session: SessionId, open: OpenId) -> Result<()> {
        Ok(self.table.call_failover(FailoverCommand::Lose { session, open }).await.map(drop)?)
    }

    /// See [`State::old_handle`].
    #[boxed]
    pub async fn old_handle(&self, session: SessionId, open: OpenId) -> Result<Option<OldHandle>> {
        self.read_table(move |state| state.old_handle(session, open)).await
    }

    pub(crate) async fn end_loan(&self, session: SessionId, open: OpenId) {
        if let Err(error) = self.table.call_failover(FailoverCommand::GiveBack { session, open }).await {
            // The end of the session gives the open back too.
            tracing::debug!(%open, %error, "the cluster has not confirmed the return of a borrowed open");
        }
    }
}
