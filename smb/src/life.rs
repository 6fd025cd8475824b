//! One life of this node's SMB server: its connections and sessions in one incarnation of the file service. When the life ends, all of them end, and
//! the next begins with nothing.

pub(crate) mod changes;
mod channels;
mod notices;
mod opening;
mod sessions;
mod vouch;

use std::collections::BTreeMap;
use std::sync::Arc;

use files::{Open, Service, Shares};
use lease::{ClientGuid, ConnectionId, CreateGuid, Generation, LeaseKey, OpenId, SessionId};
use parking_lot::{Mutex, MutexGuard};
use pool::Pool;

use self::channels::Subject;
pub(crate) use self::opening::OpeningGuard;
use crate::buffers::Buffers;
use crate::config::Config;
use crate::connection::Connection;
use crate::limits::Refusals;
use crate::server_identity::Identity;
use crate::session::{Channel, Session};
use crate::tcp::SendQueues;
use crate::wire::NtStatus;

/// One life of this node's SMB server.
#[derive(Debug)]
pub(crate) struct Life {
    pub(crate) service: Arc<Service>,
    pub(crate) shares: Arc<Shares>,
    pub(crate) config: Arc<Config>,
    pub(crate) pool: Arc<Pool>,
    pub(crate) identity: Identity,
    pub(crate) refusals: Arc<Refusals>,
    connections: Mutex<BTreeMap<ConnectionId, Arc<Connection>>>,
    sessions: Mutex<sessions::Sessions>,
    /// The ended sessions whose handover the table has not confirmed, with their first connections.
    handovers: Mutex<BTreeMap<SessionId, ConnectionId>>,
    /// The break of each lease that was last told from here, to be named by its acknowledgement.
    told: Mutex<BTreeMap<(ClientGuid, LeaseKey), Generation>>,
    unacknowledged: channels::Unacknowledged,
    opening: opening::Opening,
    held: notices::HeldBreaks,
    /// The send queues of the connections to clients.
    pub(crate) queues: Arc<SendQueues>,
    /// Memory for large messages.
    pub(crate) buffers: Arc<Buffers>,
}

impl Life {
    pub(crate) fn new(
        service: Arc<Service>,
        shares: Arc<Shares>,
        config: Arc<Config>,
        pool: Arc<Pool>,
        refusals: Arc<Refusals>,
    ) -> Life {
        let identity = Identity::new(config.guid, service.seed());
        let (connections, sessions, told, unacknowledged, opening, held, queues, buffers) = Default::default();
        Life {
            service,
            shares,
            config,
            pool,
            identity,
            refusals,
            connections,
            sessions,
            handovers: Mutex::default(),
            told,
            unacknowledged,
            opening,
            held,
            queues,
            buffers,
        }
    }

    fn sessions(&self) -> MutexGuard<'_, sessions::Sessions> {
        self.sessions.lock()
    }

    /// Whether a connection has a session.
    pub(crate) fn has_session(&self, id: ConnectionId) -> bool {
        self.sessions().of_connection(id).next().is_some()
    }

    /// How many sessions a connection has.
    pub(crate) fn session_count(&self, id: ConnectionId) -> usize {
        self.sessions().of_connection(id).count()
    }

    /// How many sessions there are, and how many opens they have.
    pub(crate) fn counts(&self) -> (usize, usize) {
        let sessions = self.sessions();
        (sessions.len(), sessions.all().map(|session| session.open_count()).sum())
    }

    /// All sessions, in no order.
    pub(crate) fn all_sessions(&self) -> Vec<Arc<Session>> {
        self.sessions().all().cloned().collect()
    }

    pub(crate) fn sessions_of(&self, client: ClientGuid) -> Vec<Arc<Session>> {
        self.sessions().of_client(client).cloned().collect()
    }

    /// Ends the life in order.
    pub(crate) async fn stop(&self) {
        let stopping = self.service.stop();
        self.drop_connections();
        stopping.await;
    }

    pub(crate) fn add_connection(&self, connection: &Arc<Connection>) {
        self.connections.lock().insert(connection.id, Arc::clone(connection));
    }

    pub(crate) fn connection(&self, id: ConnectionId) -> Option<Arc<Connection>> {
        self.connections.lock().get(&id).cloned()
    }

    /// Forgets a connection, and the sessions that have no other; and has the table know. The table knows connections by the sessions that began
    /// on them: with one of those all of them end, wherever else they are bound to.
    pub(crate) async fn lose_connection(self: &Arc<Self>, id: ConnectionId) {
        let connection = self.connections.lock().remove(&id);
        let (homes, lost) = self.sessions().lose_connection(id);
        // A break would close the open of an overwrite, and its replay could then find another
        // file. So the node strands the opens.
        let awaits_replay = lost.iter().any(|session| session.may_replay_overwrite());
        let is_handed_over = awaits_replay || connection.as_ref().is_some_and(|connection| connection.is_handed_over());
        let handovers: Vec<_> = lost.iter().map(|session| (session.id, session.home)).collect();
        if is_handed_over {
            self.handovers.lock().extend(handovers.iter().copied());
        }
        for session in &lost {
            forget_session(session);
            session.take_opens();
        }
        for (cancel, session) in connection.iter().flat_map(|connection| connection.take_requests()) {
            match session.and_then(|session| self.session(session)) {
                Some(session) => session.keep_request(cancel),
                None => cancel.cancel(),
            }
        }
        for session in lost {
            self.forget_gone(session.client);
        }
        for home in homes {
            if is_handed_over {
                self.service.hand_over(home).await;
            } else {
                self.service.disconnect(home).await;
            }
        }
        for (session, _) in handovers {
            self.handovers.lock().remove(&session);
        }
        self.tell_again(id);
    }

    /// Finishes the handover of a session that a logon is about to replace. The table would take a
    /// replacement on the same node for the client's own doing, and close some of the opens.
    pub(crate) async fn finish_handover(&self, previous: SessionId) {
        let home = self.handovers.lock().get(&previous).copied();
        if let Some(home) = home {
            self.service.hand_over_now(home).await;
        }
    }

    /// Drops every connection of every client.
    pub(crate) fn drop_connections(&self) {
        for connection in self.connections.lock().values() {
            connection.hand_over();
        }
    }

    /// Drops the connections of the clients that use a withdrawn share, so that they go on through another node.
    fn drop_clients_of_withdrawn_shares(&self) {
        let channels: Vec<Channel> =
            self.sessions().all().filter(|session| session.uses_withdrawn_share()).flat_map(|session| session.channels()).collect();
        for channel in channels {
            channel.connection.hand_over();
        }
    }

    pub(crate) fn add_session(&self, session: &Arc<Session>) {
        self.sessions().add(session);
    }

    /// Binds another connection to a session, unless that has ended.
    pub(crate) fn bind_session(&self, session: &Arc<Session>, channel: Channel) -> Result<(), NtStatus> {
        self.sessions().bind(session, channel)
    }

    pub(crate) fn session(&self, id: SessionId) -> Option<Arc<Session>> {
        self.sessions().get(id).cloned()
    }

    /// Whether somebody who has said who he is has a session on this connection.
    pub(crate) fn has_user(&self, connection: ConnectionId) -> bool {
        self.sessions().of_connection(connection).any(|session| !session.is_anonymous())
    }

    pub(crate) fn remove_session(&self, id: SessionId) -> Option<Arc<Session>> {
        let session = self.sessions().remove(id)?;
        forget_session(&session);
        self.forget_gone(session.client);
        Some(session)
    }

    /// The break that an acknowledgement of this lease means, if it was told from here.
    pub(crate) fn told(&self, client: ClientGuid, key: LeaseKey) -> Option<Generation> {
        self.unacknowledged.forget(Subject::Lease(client, key));
        self.told.lock().remove(&(client, key))
    }

    /// Has the table know that a client has used an open, if it has: then a CREATE that calls the open the same is no repeat of the first.
    pub(crate) async fn tell_use(&self, client: ClientGuid, guid: CreateGuid) {
        let used = self.sessions().of_client(client).find_map(|session| Some((session.id, session.used_as(guid)?)));
        if let Some((session, open)) = used {
            self.service.report_use(session, open).await;
        }
    }

    /// Notes that no answer to a break of this open's oplock is waited for any more.
    pub(crate) fn forget_oplock_break(&self, open: OpenId) {
        self.unacknowledged.forget(Subject::Oplock(open));
    }

    /// True while the server waits for the answer to a break of this open's lease or oplock.
    pub(crate) fn is_breaking(&self, client: ClientGuid, open: &Open) -> bool {
        self.unacknowledged.has(open.lease.map_or(Subject::Oplock(open.id), |key| Subject::Lease(client, key)))
    }

    /// Notes that an open is closed: no answer to a break of its oplock is waited for any more, nor to one of its lease if no other open is under
    /// that.
    pub(crate) fn forget_breaks(&self, client: ClientGuid, open: &Open) {
        self.forget_oplock_break(open.id);
        let Some(key) = open.lease else { return };
        if self.told.lock().contains_key(&(client, key)) {
            let held = self.sessions().of_client(client).any(|session| session.has_lease(key));
            if !held {
                self.told(client, key);
            }
        }
    }

    /// Forgets the breaks of a client if it has no session here any more.
    fn forget_gone(&self, client: ClientGuid) {
        let sessions = self.sessions();
        if sessions.of_client(client).next().is_some() {
            return;
        }
        let mut told = self.told.lock();
        let all = (client, LeaseKey::from_u128(0))..=(client, LeaseKey::from_u128(u128::MAX));
        let gone: Vec<_> = told.range(all).map(|(lease, _)| *lease).collect();
        for lease in gone {
            told.remove(&lease);
        }
    }
}

/// Ends what a session waits for that is there no more. Its connections can still say so to the client, signed.
fn forget_session(session: &Session) {
    session.end_requests();
    for Channel { connection, signer } in session.channels() {
        connection.add_past(session.id, signer);
        connection.note_without_session();
    }
}
