//! Keeps the table from taking a client for silent while a break has not reached its machine
//! (docs/stranded.md).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use lease::{ClientGuid, ConnectionId, SessionId, ShareId};
use tokio::time::timeout;

use super::Life;
use crate::connection::Connection;
use crate::tcp::UNACKNOWLEDGED_MAX;

/// The longest pause between two checks whether TCP has delivered a break.
///
/// After 500 ms without a known delivery, the node tells the table to restart its wait for the
/// client. A later check would therefore delay each request that meets a forgotten open.
const DELIVERY_PAUSE_MAX: Duration = Duration::from_millis(250);

impl Life {
    /// Vouches for a client until its machine has acknowledged the break that was just sent for a
    /// stranded open. Otherwise a pause of the machine or of its network would cost that open.
    pub(super) fn vouch_until_delivered(self: &Arc<Self>, home: ConnectionId, client: ClientGuid) {
        let connections = self.connections_of(home);
        let Some(connection) = connections.into_iter().find(|connection| !connection.has_ended()) else { return };
        // Vouching writes to the Raft log. So the node starts only one task per connection, however
        // many lease breaks are on their way.
        if connection.breaks_in_transit.fetch_add(1, Ordering::SeqCst) == 0 {
            tokio::spawn(Arc::clone(self).vouch_while_breaks_follow(connection, client));
        }
    }

    async fn vouch_while_breaks_follow(self: Arc<Self>, connection: Arc<Connection>, client: ClientGuid) {
        loop {
            let breaks = connection.breaks_in_transit.load(Ordering::SeqCst);
            self.vouch_for_one_round(&connection, client).await;
            if connection.breaks_in_transit.fetch_sub(breaks, Ordering::SeqCst) == breaks {
                return;
            }
        }
    }

    async fn vouch_for_one_round(&self, connection: &Connection, client: ClientGuid) {
        let Some((session, share)) = self.session_on_any_share(client) else { return };
        if !self.service.awaits_sign_from(session).await {
            return;
        }
        let delivery = connection.await_delivery_with_max_pause(DELIVERY_PAUSE_MAX);
        // The time is limited, because the queue of a busy connection may never become empty.
        let delivery = timeout(UNACKNOWLEDGED_MAX, delivery);
        let _delivered_or_timed_out = self.service.vouch_during(session, share, delivery).await;
    }

    /// One session of the client, and a share to which that session is connected.
    fn session_on_any_share(&self, client: ClientGuid) -> Option<(SessionId, ShareId)> {
        self.sessions_of(client).iter().find_map(|session| {
            let trees = session.disk_trees();
            let (_, share) = trees.first()?;
            Some((session.id, share.config().share))
        })
    }
}
