//! The clients and sessions of one incarnation of the node's file service, and how they end.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use lease::{OpenId, Rejection, VolumeId};
use parking_lot::Mutex;
use smb_logon::Token;
use smb_service::{Caller, Error, Service, Share, SilentWaiter};

use crate::client::{Client, ClientId};
use crate::compound::Listings;
use crate::server::Config;
use crate::session::{Session, SessionId};
use crate::state::{OpenKey, Part};
use crate::status::{Result, Status};

const CLIENTS_MAX: usize = 16_384;
const CLIENTS_PER_ADDRESS_MAX: usize = 8192;
const SWEEP_EVERY: Duration = Duration::from_secs(1);
/// The opens that the node closes at a time.
const CLOSED_AT_ONCE: usize = 128;

#[derive(Debug)]
pub(crate) struct Life {
    pub(crate) service: Arc<Service>,
    pub(crate) config: Arc<Config>,
    pub(crate) clients: Mutex<BTreeMap<ClientId, Arc<Client>>>,
    pub(crate) sessions: Mutex<BTreeMap<SessionId, Arc<Session>>>,
    /// The write verifier of each volume. A client sends its uncommitted writes again when it sees another.
    verifiers: Mutex<BTreeMap<VolumeId, u64>>,
    pub(crate) listings: Listings,
}

impl Life {
    pub(crate) fn new(service: Arc<Service>, config: Arc<Config>) -> Life {
        let (clients, sessions, verifiers, listings) = Default::default();
        Life { service, config, clients, sessions, verifiers, listings }
    }

    pub(crate) fn verifier(&self, share: &Share) -> u64 {
        *self.verifiers.lock().entry(share.config().volume).or_insert_with(rand::random)
    }

    pub(crate) fn change_verifier(&self, share: &Share) {
        self.verifiers.lock().remove(&share.config().volume);
    }

    pub(crate) fn all_clients(&self) -> Vec<Arc<Client>> {
        self.clients.lock().values().cloned().collect()
    }

    /// Adds a client, unless one has its id. Returns the one that has the id then.
    pub(crate) fn register(&self, client: Client) -> Result<Arc<Client>> {
        let mut clients = self.clients.lock();
        let neighbours = clients.values().filter(|other| other.principal.address == client.principal.address).count();
        Status::DELAY.when(clients.len() >= CLIENTS_MAX || neighbours >= CLIENTS_PER_ADDRESS_MAX)?;
        Ok(Arc::clone(clients.entry(client.id).or_insert_with(|| Arc::new(client))))
    }

    pub(crate) fn sessions_of(&self, client: &Arc<Client>) -> Vec<Arc<Session>> {
        self.sessions.lock().values().filter(|session| Arc::ptr_eq(&session.client, client)).cloned().collect()
    }

    /// Removes a client and its sessions from memory.
    pub(crate) fn forget(&self, client: &Arc<Client>) {
        let mut clients = self.clients.lock();
        if clients.get(&client.id).is_some_and(|known| Arc::ptr_eq(known, client)) {
            clients.remove(&client.id);
        }
        self.sessions.lock().retain(|_, session| !Arc::ptr_eq(&session.client, client));
    }

    /// Lets a client go. Its opens and locks wait in the table for its lease time.
    pub(crate) async fn detach(&self, client: &Arc<Client>) {
        self.forget(client);
        if let Some((_, connection)) = client.in_table.get() {
            self.service.disconnect(*connection).await;
        }
    }

    /// Lets the clients of an address go, because the address moves to another node.
    pub(crate) async fn detach_from(&self, server: IpAddr) {
        let clients = self.all_clients().into_iter().filter(|client| client.server == server);
        futures::future::join_all(clients.map(async |client| self.detach(&client).await)).await;
    }

    /// Ends a client with its opens and locks.
    pub(crate) async fn end(&self, client: &Arc<Client>) {
        self.forget(client);
        self.revoke(client, |_| true).await;
        self.detach(client).await;
    }

    /// Closes these opens of a client without its request. Returns their files.
    pub(crate) async fn revoke(&self, client: &Client, goes: impl Fn(&Part) -> bool) -> Vec<lease::FileKey> {
        let mut parts = Vec::new();
        let keys: Vec<OpenKey> = {
            let mut states = client.states.lock();
            let keys: Vec<OpenKey> =
                states.opens.iter().filter(|(_, state)| state.parts.iter().any(&goes)).map(|(key, _)| key.clone()).collect();
            for key in &keys {
                parts.extend(states.take_parts(key, |_| true));
            }
            keys
        };
        let close = |part: Part| async move {
            let (id, token) = (part.id, Arc::new(Token::anonymous()));
            let Some(session) = client.session() else { return };
            let mut caller = Caller { service: Arc::clone(&self.service), session, token, waiter: &mut SilentWaiter };
            match close(&mut caller, part).await {
                // Another node has taken the client over, or an operator has evicted it.
                Ok(()) | Err(Error::Rejected(Rejection::NoSuchSession | Rejection::NoSuchOpen)) => {}
                Err(error) => tracing::warn!(open = %id, %error, "cannot close an open of an NFS client"),
            }
        };
        stream::iter(parts).for_each_concurrent(CLOSED_AT_ONCE, close).await;
        keys.into_iter().map(|(file, _)| file).collect()
    }

    /// Closes an open for an operator. Returns its file, if a client of this node has it.
    pub(crate) async fn close_for_operator(&self, id: OpenId) -> Option<String> {
        for client in self.all_clients() {
            let path = |part: &Part| Some(part.open.as_ref().filter(|_| part.id == id)?.path().to_string());
            let path = client.states.lock().opens.values().flat_map(|state| &state.parts).find_map(path);
            if let Some(file) = self.revoke(&client, |part| part.id == id).await.pop() {
                return Some(path.unwrap_or_else(|| file.to_string()));
            }
        }
        None
    }

    /// Closes the opens on shares that are no longer exported to their clients.
    pub(crate) async fn apply_changes(&self) {
        for client in self.all_clients() {
            let is_closed = |share: u64| {
                !self.service.shares.with_id(share).is_some_and(|slot| slot.config().exports_to(client.principal.address))
            };
            client.shares.lock().retain(|share| !is_closed(*share));
            self.revoke(&client, |part| is_closed(part.share)).await;
        }
    }

    /// Ends the clients whose lease has run out. It runs until it is dropped.
    pub(crate) async fn expire_clients(&self) {
        loop {
            tokio::time::sleep(SWEEP_EVERY).await;
            for client in self.all_clients().iter().filter(|client| client.silent_for() > self.config.lease_time) {
                if self.sessions_of(client).iter().any(|session| session.slots.are_busy()) {
                    continue;
                }
                if !client.states.lock().opens.is_empty() {
                    tracing::info!(address = %client.principal.address, "an NFS client has not renewed its lease here; it loses what it has open through this node");
                }
                self.end(client).await;
            }
        }
    }
}

/// Closes one open in the table.
pub(crate) async fn close(caller: &mut Caller<'_>, part: Part) -> smb_service::Result<()> {
    match part.open {
        Some(open) => open.close(caller).await,
        None => caller.service.close_unused(caller.session, part.id).await,
    }
}
