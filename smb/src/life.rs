//! One life of this node's SMB server: what its clients have here, and the handle to the lease table. When the life ends, all of it goes, and the
//! next begins with nothing.

mod channels;
mod custody;
mod looks;
mod notices;
mod opening;
mod sessions;
pub(crate) mod users;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use lease::{ClientGuid, Command, ConnectionId, CreateGuid, FileKey, Generation, LeaseKey, OpenId, Operation, SessionId};
use parking_lot::{Mutex, MutexGuard};
use rpc::client::{Attached, ClientError, Notices, Server, ServerOptions};
use smb_files::SmbPath;
use tokio::sync::{Semaphore, watch};
use tokio_util::task::TaskTracker;

use self::channels::Subject;
pub(crate) use self::custody::EARLY_ANSWER_HOLDS;
pub(crate) use self::opening::OpeningGuard;
use crate::buffers::Buffers;
use crate::config::Config;
use crate::connection::{Connection, SendQueues};
use crate::identity::Identity;
use crate::limits::Refusals;
use crate::open::Open;
use crate::session::{Channel, Session};
use crate::share::{Share, blocking};
use crate::shares::Shares;
use crate::wire::NtStatus;

/// Deleted files that the table is being told of at most; for one more the client waits.
const REPORTS_MAX: usize = 256;

/// One life of this node's SMB server.
#[derive(Debug)]
pub(crate) struct Life {
    /// The lease table.
    pub(crate) table: Server,
    pub(crate) config: Arc<Config>,
    pub(crate) identity: Identity,
    pub(crate) refusals: Arc<Refusals>,
    pub(crate) shares: Arc<Shares>,
    connections: Mutex<BTreeMap<ConnectionId, Arc<Connection>>>,
    sessions: Mutex<sessions::Sessions>,
    /// The break of each lease that was last told from here, to be named by its acknowledgement.
    told: Mutex<BTreeMap<(ClientGuid, LeaseKey), Generation>>,
    unacknowledged: channels::Unacknowledged,
    opening: opening::Opening,
    looks: looks::Looks,
    /// Which node the server is attached to.
    attachment: watch::Receiver<Option<Attached>>,
    held: notices::Held,
    reports: Arc<Semaphore>,
    connection_last: AtomicU64,
    /// The send queues of the connections to clients.
    pub(crate) queues: Arc<SendQueues>,
    /// Memory for large messages.
    pub(crate) buffers: Arc<Buffers>,
    /// Changes of files that are under way, each until the table has heard that it is made.
    pub(crate) changes: TaskTracker,
    /// Nothing is changed any more.
    stops: AtomicBool,
}

impl Life {
    /// Begins a life: enters it in the log, and has its notices carried out until it ends.
    pub(crate) async fn begin(
        config: &Arc<Config>,
        shares: &Arc<Shares>,
        refusals: &Arc<Refusals>,
        options: ServerOptions,
    ) -> Result<(Arc<Life>, Notices), ClientError> {
        let (table, notices) = Server::start(options).await?;
        if let Some(custodian) = config.custodian() {
            table.set_custodian(custodian);
        }
        let seed = match &config.near {
            Some(near) => near.seed().await.map_err(|why| ClientError::Unavailable(why.to_string()))?,
            None => None,
        };
        let life = Life {
            identity: Identity::new(config.guid, seed),
            attachment: table.attachment(),
            looks: looks::Looks::default(),
            table,
            config: Arc::clone(config),
            refusals: Arc::clone(refusals),
            shares: Arc::clone(shares),
            connections: Mutex::default(),
            sessions: Mutex::default(),
            told: Mutex::default(),
            unacknowledged: channels::Unacknowledged::default(),
            opening: opening::Opening::default(),
            held: notices::Held::default(),
            reports: Arc::new(Semaphore::new(REPORTS_MAX)),
            connection_last: AtomicU64::new(0),
            queues: Arc::default(),
            buffers: Arc::default(),
            changes: TaskTracker::new(),
            stops: AtomicBool::new(false),
        };
        Ok((Arc::new(life), notices))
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

    /// Whether clients may cache now. Asked right before what cannot be taken back.
    pub(crate) fn allows(&self) -> bool {
        !self.stops.load(Ordering::SeqCst) && self.table.fence().borrow().allows(Instant::now())
    }

    /// Ends the life in order: once nothing is changed any more, for others may cache files from then on.
    pub(crate) async fn stop(&self) {
        self.stops.store(true, Ordering::SeqCst);
        self.drop_connections();
        self.changes.close();
        self.changes.wait().await;
        self.table.clone().stop().await;
    }

    /// A number for a connection that no other has in this life.
    pub(crate) fn next_connection(&self) -> ConnectionId {
        ConnectionId::new(self.connection_last.fetch_add(1, Ordering::Relaxed) + 1)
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
            self.report_lost(home).await;
        }
        self.tell_again(id);
    }

    /// Has the table know that a connection is gone.
    async fn report_lost(&self, id: ConnectionId) {
        if let Err(error) = self.table.disconnect(id).await {
            // The SDK repeats it until the life ends, and then the table knows anyway.
            tracing::debug!(connection = %id, %error, "the cluster has not confirmed a disconnect; the SDK retries");
        }
    }

    /// Has the table know that a file was deleted. Nobody finds it any more, so no client has to wait until the table does.
    pub(crate) async fn report_gone(self: &Arc<Self>, file: FileKey) {
        if self.table.answer_early(|| Command::Deleted { file: file.clone() }).is_some() {
            return;
        }
        let Ok(room) = Arc::clone(&self.reports).acquire_owned().await else { return };
        let life = Arc::clone(self);
        tokio::spawn(async move {
            if let Err(error) = life.table.report_deleted(file).await {
                // Another server is told to delete it, and finds it gone.
                tracing::debug!(%error, "cannot report a deletion to the cluster; another server may be asked to repeat it");
            }
            drop(room);
        });
    }

    /// Drops every connection of every client.
    pub(crate) fn drop_connections(&self) {
        for connection in self.connections.lock().values() {
            connection.end();
        }
    }

    /// Drops the connections of the clients that use a share, so that they go on through another node.
    pub(crate) fn drop_clients_of(&self, share: &Arc<Share>) {
        let channels: Vec<Channel> =
            self.sessions().all().filter(|session| session.uses(share)).flat_map(|session| session.channels()).collect();
        for channel in channels {
            channel.connection.end();
        }
    }

    /// Lets an open find its file again after a rename through another node. This node's mount may not know the new name, but the table does.
    pub(crate) async fn follow_rename(&self, open: &Open) {
        let Some(near) = self.config.near.as_ref().filter(|_| open.share.volume.mount().is_remote()) else { return };
        let (looked_for, handle) = (Arc::clone(&open.handle), Arc::clone(&open.handle));
        if blocking(move || Ok(looked_for.is_lost())).await == Ok(true)
            && let Some(path) = near.path_of(&open.key).await
        {
            // If the file is not there either, the request that needs its name says so.
            blocking(move || handle.is_at(&SmbPath::parse(&path)?)).await.ok();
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
            // If it is not there any more, the table knows more than this server.
            self.table.operate(session, open, &Operation::Use { position: None }).await.ok();
        }
    }

    /// Notes that no answer to a break of this open's oplock is waited for any more.
    pub(crate) fn forget_oplock_break(&self, open: OpenId) {
        self.unacknowledged.forget(Subject::Oplock(open));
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
