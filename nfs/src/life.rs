//! The clients and sessions of one incarnation of the node's file service, and how they end.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use files::{Caller, Error, Request, Service, Share, ShareSpec, Shares};
use futures::{StreamExt, stream};
use identity::domain::Domain;
use identity::{Accounts, Token};
use lease::{ByteRange, OpenId, Rejection, VolumeId};
use parking_lot::Mutex;
use pool::Pool;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::callback::Callback;
use crate::client::{Client, ClientId};
use crate::credential::Credential;
use crate::decode::Sequence;
use crate::gss::Contexts;
use crate::listed_names::Listings;
use crate::namespace::Namespace;
use crate::old_clients::OldClients;
use crate::recall::Listener;
use crate::server::{Config, NodeSettings};
use crate::session::{Session, SessionId};
use crate::state::{OpenKey, Other, Part};
use crate::status::{Result, Status};
use crate::v3::{Followers, LockOrder, Machines};

const CLIENTS_MAX: usize = 16_384;
const CLIENTS_PER_ADDRESS_MAX: usize = 8192;
const SWEEP_EVERY: Duration = Duration::from_secs(1);
const WAITS_END_WITHIN: Duration = Duration::from_millis(200);
/// How long a change of the catalog waits for the check of the clients' opens.
const CHECKED_WITHIN: Duration = Duration::from_secs(2);
/// The opens that the node closes at a time.
const CLOSED_AT_ONCE: usize = 128;

#[derive(Debug)]
pub(crate) struct Life {
    pub(crate) service: Arc<Service>,
    pub(crate) shares: Arc<Shares>,
    pub(crate) config: Arc<Config>,
    pub(crate) of_node: NodeSettings,
    pub(crate) contexts: Contexts,
    pub(crate) clients: Mutex<BTreeMap<ClientId, Arc<Client>>>,
    pub(crate) sessions: Mutex<BTreeMap<SessionId, Arc<Session>>>,
    /// The write verifier of each volume. A client sends its uncommitted writes again when it sees another.
    verifiers: Mutex<BTreeMap<VolumeId, u64>>,
    pub(crate) listings: Listings,
    pub(crate) namespace: Mutex<Arc<Namespace>>,
    /// The clients of NFS 3.
    pub(crate) machines: Machines,
    pub(crate) lock_order: LockOrder,
    pub(crate) nlm_followers: Followers,
    pub(crate) pool: Arc<Pool>,
    pub(crate) old_clients: OldClients,
    /// The keys of each share at the last change of the catalog.
    known_keys: Mutex<BTreeMap<u64, Arc<ShareSpec>>>,
    /// The last keys of each removed share.
    removed_keys: Mutex<BTreeMap<u64, Arc<ShareSpec>>>,
    /// The incarnation is over, and its connections and tasks with it.
    pub(crate) ended: CancellationToken,
}

impl Life {
    pub(crate) fn new(
        service: Arc<Service>,
        config: Arc<Config>,
        of_node: NodeSettings,
        pool: Arc<Pool>,
        ended: CancellationToken,
    ) -> Arc<Life> {
        let (contexts, clients, sessions, verifiers, listings) = Default::default();
        let known_keys = keys_of(&of_node.shares).into();
        let life = Arc::new(Life {
            namespace: Arc::new(Namespace::of(&of_node.shares)).into(),
            machines: Machines::default(),
            lock_order: LockOrder::default(),
            nlm_followers: Followers::default(),
            pool,
            old_clients: OldClients::default(),
            service,
            shares: Arc::clone(&of_node.shares),
            config,
            of_node,
            contexts,
            clients,
            sessions,
            verifiers,
            listings,
            known_keys,
            removed_keys: Mutex::default(),
            ended,
        });
        life.service.listen_for_nfs(Box::new(Listener(Arc::downgrade(&life))));
        life
    }

    pub(crate) fn verifier(&self, share: &Share) -> u64 {
        // `verifiers` changes when an NFS request fails. `write_generation` also changes after
        // losses that no NFS request has seen, such as an eviction of the mount.
        *self.verifiers.lock().entry(share.config().volume).or_insert_with(rand::random) ^ share.write_generation()
    }

    pub(crate) fn change_verifier(&self, share: &Share) {
        self.verifiers.lock().remove(&share.config().volume);
    }

    /// After a failed sync the host may have discarded answered writes. A new verifier makes the
    /// volume's clients send theirs again.
    pub(crate) fn note_sync(&self, share: &Share, synced: files::Result<()>) -> files::Result<()> {
        if synced.is_err_and(|error| Status::from(error).fault() == Some(files::Fault::Storage)) {
            self.change_verifier(share);
        }
        synced
    }

    /// A share as the sender of a request sees it.
    pub(crate) fn view_for(&self, share: &Arc<Share>, sender: &Credential) -> Option<Arc<Share>> {
        let user = sender.user().map(Arc::as_ref);
        // Only requests with Kerberos use the domain in the node's file.
        let domain = user.and(self.of_node.domain.as_ref());
        share.for_nfs(Accounts { names: &self.config.names, users: &self.config.users, domain }, user)
    }

    /// The domain whose tickets the server accepts now.
    pub(crate) fn kerberos_domain(&self) -> Option<Domain> {
        self.config.users.domain().or_else(|| self.of_node.domain.clone())
    }

    pub(crate) fn all_clients(&self) -> Vec<Arc<Client>> {
        self.clients.lock().values().cloned().collect()
    }

    /// Adds a client, unless one has its id. Returns the one that has the id then.
    pub(crate) fn register(&self, client: Client) -> Result<Arc<Client>> {
        let mut clients = self.clients.lock();
        let own = clients.values().filter(|other| Arc::ptr_eq(&other.machine, &client.machine)).count();
        Status::DELAY.when(clients.len() >= CLIENTS_MAX || own >= CLIENTS_PER_ADDRESS_MAX)?;
        let of_network = clients.values().filter(|other| other.machine.shares_network_with(&client.machine)).count();
        let part = files::budget::Part { own: own as u64, of_network: of_network as u64 };
        Status::DELAY.when(!part.spares_other_networks(CLIENTS_MAX as u64, clients.len() as u64))?;
        Ok(Arc::clone(clients.entry(client.id).or_insert_with(|| Arc::new(client))))
    }

    pub(crate) fn sessions_of(&self, client: &Arc<Client>) -> Vec<Arc<Session>> {
        let sessions = self.sessions.lock();
        let with_id = sessions.range(client.id.session_id(0)..=client.id.session_id(u64::MAX)).map(|(_, session)| session);
        with_id.filter(|session| Arc::ptr_eq(&session.client, client)).cloned().collect()
    }

    /// Calls a client through any of its sessions. None if it cannot be reached now.
    pub(crate) async fn call_back(&self, client: &Arc<Client>, callback: Callback<'_>) -> Option<Status> {
        let session = self.sessions_of(client).into_iter().find(|session| session.back.is_up())?;
        session.back.call(session.id, callback).await
    }

    /// True if the client has the reply to a request, or will never get it.
    pub(crate) fn has_reached_client(&self, request: Sequence) -> bool {
        self.sessions.lock().get(&request.session).is_none_or(|session| session.slots.has_passed(request))
    }

    /// The caller for what the node does in a client's session without a request.
    pub(crate) fn caller_for(&self, client: &Client, request: Request) -> Option<Caller<'static>> {
        Some(Caller::silent(Arc::clone(&self.service), client.session()?, Arc::new(Token::anonymous()), request))
    }

    /// Removes a client and its sessions from memory.
    pub(crate) fn forget(&self, client: &Arc<Client>) {
        client.has_left.cancel();
        let mut clients = self.clients.lock();
        if clients.get(&client.id).is_some_and(|known| Arc::ptr_eq(known, client)) {
            clients.remove(&client.id);
        }
        for session in self.sessions_of(client) {
            self.sessions.lock().remove(&session.id);
        }
    }

    /// Lets a client go. Its opens and locks wait in the table for its lease time.
    pub(crate) async fn detach(&self, client: &Arc<Client>) {
        self.forget(client);
        let endings = client.waits.lock().endings();
        // The next node frees a reserved lock otherwise, but only once the client comes.
        timeout(WAITS_END_WITHIN, futures::future::join_all(endings.iter().map(CancellationToken::cancelled))).await.ok();
        if let Some((_, connection)) = client.in_table.get() {
            self.service.disconnect(*connection).await;
        }
    }

    /// Lets the clients of an address go, because the address moves to another node.
    pub(crate) async fn detach_from(&self, server: IpAddr) {
        let clients = self.all_clients().into_iter().filter(|client| client.server == server);
        let clients = futures::future::join_all(clients.map(async |client| self.detach(&client).await));
        let machines = self.machines.all().into_iter().filter(|machine| machine.server == server);
        let machines = futures::future::join_all(machines.map(async |machine| self.detach_machine(&machine).await));
        futures::join!(clients, machines);
    }

    /// Ends a client with its opens and locks.
    pub(crate) async fn end(&self, client: &Arc<Client>) {
        self.forget(client);
        let unconfirmed = client.unconfirmed.lock().take_all();
        for record in unconfirmed {
            self.service.forget_request_later(record);
        }
        self.revoke(client, |_| true).await;
        self.detach(client).await;
    }

    /// Closes these opens and delegations of a client without its request. Returns their files.
    pub(crate) async fn revoke(&self, client: &Client, goes: impl Fn(&Part) -> bool) -> Vec<lease::FileKey> {
        self.close_state(client, goes, true).await
    }

    /// Like [`revoke`](Life::revoke). Only with `is_loss` does the client hear that it has lost state.
    pub(crate) async fn close_state(&self, client: &Client, goes: impl Fn(&Part) -> bool, is_loss: bool) -> Vec<lease::FileKey> {
        let (mut files, mut parts) = (Vec::new(), Vec::new());
        let mut locks = Vec::new();
        let closed = {
            let mut states = client.states.lock();
            let keys: Vec<OpenKey> =
                states.opens.iter().filter(|(_, state)| state.parts.iter().any(&goes)).map(|(key, _)| key.clone()).collect();
            for key in &keys {
                locks.extend(states.locks_under(key).into_iter().map(|id| (key.0.clone(), id)));
                parts.extend(states.take_parts(key, |_| true));
                files.push(key.0.clone());
            }
            // The table frees the locks only with the client's last open of the file.
            locks.retain(|(file, _)| states.of_file(file).next().is_some());
            let delegated: Vec<Other> =
                states.delegations.iter().filter(|held| goes(&held.part)).map(|held| held.part.other).collect();
            for held in delegated.iter().filter_map(|other| states.delegations.remove(other)) {
                parts.push(held.part);
                files.push(held.file);
            }
            if is_loss {
                states.lost.extend(parts.iter().map(|part| (part.other, Instant::now())));
            }
            keys
        };
        for key in &closed {
            client.waits.lock().cancel_under(key);
        }
        for (file, id) in locks {
            if let Err(error) =
                self.service.unlock_range(file.clone(), client.owner(id.lock_owner()), ByteRange::new(0, u64::MAX)).await
            {
                tracing::warn!(%file, %error, "cannot free the locks of a closed NFS open; they stay until the client's last close of the file");
            }
        }
        stream::iter(parts).for_each_concurrent(CLOSED_AT_ONCE, |part| self.close_quietly(client, part)).await;
        files
    }

    /// Closes an open for which no client waits, and logs a failure.
    pub(crate) async fn close_quietly(&self, client: &Client, part: Part) {
        let id = part.id;
        let Some(mut caller) = self.caller_for(client, Request::of_node()) else { return };
        match close(&mut caller, part).await {
            // Another node has taken the client over, or an operator has evicted it.
            Ok(()) | Err(Error::Rejected(Rejection::NoSuchSession | Rejection::NoSuchOpen)) => {}
            Err(error) => tracing::warn!(open = %id, %error, "cannot close an open of an NFS client"),
        }
    }

    /// Closes an open for an operator. Returns its file, if a client of this node has it.
    pub(crate) async fn close_for_operator(&self, id: OpenId) -> Option<String> {
        if let Some(closed) = self.close_of_nfs3(id).await {
            return Some(closed);
        }
        for client in self.all_clients() {
            let path = |part: &Part| Some(part.open.as_ref().filter(|_| part.id == id)?.path().to_string());
            let path = client.states.lock().opens.values().flat_map(|state| &state.parts).find_map(path);
            if let Some(file) = self.revoke(&client, |part| part.id == id).await.pop() {
                return Some(path.unwrap_or_else(|| file.to_string()));
            }
        }
        None
    }

    /// Closes the opens that the present catalog would refuse. Recalls the delegations on shares
    /// whose keys have changed, because a client decides by itself who may open such a file.
    pub(crate) async fn apply_changes(self: &Arc<Self>) {
        *self.namespace.lock() = Arc::new(Namespace::of(&self.shares));
        let now = keys_of(&self.shares);
        let mut before = std::mem::replace(&mut *self.known_keys.lock(), now.clone());
        if before != now {
            // The change may have cured the clients. Those that it has not cured will try again.
            self.end_all_warnings();
        }
        {
            // A removed share can come back with a higher level of security. The checks below can
            // notice that only if `before` has the keys that the share had at its removal.
            let mut removed = self.removed_keys.lock();
            before.append(&mut removed);
            for (share, keys) in &before {
                if !now.contains_key(share) {
                    removed.insert(*share, Arc::clone(keys));
                }
            }
        }
        let mut checks = Vec::new();
        for client in self.all_clients() {
            self.close_unexported(&client).await;
            // A mount below the share's new level cannot even close its files. The level of an
            // adopted open is unknown, but a Kerberos client can close such an open as the machine.
            let is_too_weak = |part: &Part| {
                let [before, now] = [&before, &now].map(|shares| shares.get(&part.share).map(|share| share.nfs_security));
                let had = part.opener.as_ref().map(|opener| opener.proof().security);
                before.is_some() && now > before && now > had.or(before) && (had.is_some() || !client.id.has_machine_credential())
            };
            self.revoke(&client, is_too_weak).await;
            let is_outdated = |part: &&Part| before.get(&part.share) != now.get(&part.share);
            let outdated: Vec<Other> =
                client.states.lock().delegations.iter().map(|held| &held.part).filter(is_outdated).map(|part| part.other).collect();
            for other in outdated {
                self.recall(&client, other, true);
            }
            let life = Arc::clone(self);
            checks.push(tokio::spawn(self.ended.clone().run_until_cancelled_owned(async move {
                life.close_opens_without_rights(&client).await;
                life.recall_if_users_changed(client).await;
            })));
        }
        if timeout(CHECKED_WITHIN, futures::future::join_all(checks)).await.is_err() {
            tracing::info!("the check of NFS clients' opens still waits for the host's name service or for the storage");
        }
    }

    /// Ends the clients whose lease has run out. It runs until it is dropped.
    pub(crate) async fn expire_clients(self: &Arc<Self>) {
        loop {
            tokio::time::sleep(SWEEP_EVERY).await;
            self.contexts.sweep(self.kerberos_domain().is_some());
            self.end_expired_warnings();
            self.sweep_machines();
            for client in self.all_clients() {
                self.sweep_delegations(&client);
                self.recall_before_tickets_end(&client);
                client.waits.lock().cancel_forgotten();
            }
            let kept_for =
                |client: &Client| if client.session().is_some() { self.config.lease_time } else { self.announced_lease() };
            for client in self.all_clients().iter().filter(|client| client.silent_for() > kept_for(client)) {
                if self.sessions_of(client).iter().any(|session| session.slots.are_busy()) {
                    continue;
                }
                if !client.states.lock().opens.is_empty() {
                    tracing::info!(address = %client.address(), "an NFS client has not renewed its lease here; it loses what it has open through this node");
                }
                self.end(client).await;
            }
        }
    }
}

fn keys_of(shares: &Shares) -> BTreeMap<u64, Arc<ShareSpec>> {
    shares.iter().map(|slot| (slot.config().share.get(), slot.config())).collect()
}

/// Closes one open in the table.
pub(crate) async fn close(caller: &mut Caller<'_>, part: Part) -> files::Result<()> {
    match part.open {
        Some(open) => open.close(caller).await,
        None => caller.service.close_unused(caller.session, part.id).await,
    }
}

impl Drop for Life {
    /// The shares outlast an incarnation, and would keep its warnings for ever.
    fn drop(&mut self) {
        self.end_all_warnings();
    }
}
