//! Registers clients, and makes and ends their sessions (RFC 8881, 18.34 to 18.37, 18.50).

use std::sync::Arc;

use files::NfsSecurity;

use super::Compound;
use crate::callback::{BackChannel, Program};
use crate::client::{Client, ClientId, Principal};
use crate::decode::{Setup, StateProtection};
use crate::session::{Channel, Session, SessionId, Slots};
use crate::status::{Result, Status};
use crate::xdr::Writer;

/// The flags of EXCHANGE_ID that a client may set.
const ASKED_FLAGS: u32 = 0x4007_0103;
const UPDATE_CONFIRMED: u32 = 0x4000_0000;
const USE_NON_PNFS: u32 = 0x0001_0000;
const CONFIRMED: u32 = 0x8000_0000;
/// The flag of CREATE_SESSION that binds the connection to the back channel.
const BACK_CHANNEL: u32 = 2;
const SESSIONS_PER_CLIENT_MAX: usize = 16;

impl Compound {
    pub(super) async fn set_up(&mut self, setup: Setup, is_last: bool) -> Result<()> {
        match setup {
            Setup::ExchangeId { verifier, owner, flags, protection } => self.exchange_id(verifier, &owner, flags, protection).await,
            Setup::CreateSession { client, number, flags, fore, back, program } => {
                Status::INVAL.when(flags > 7)?;
                self.create_session(self.client_id(client), (number, flags & BACK_CHANNEL), (fore, back), program).await
            }
            Setup::BindConnection { session, direction } => {
                Status::NOT_ONLY_OP.when(self.session.is_some())?;
                let named = self.managed_session(&session)?;
                // The fore channel, the back channel, or one of them and preferably both.
                Status::INVAL.when(![1, 2, 3, 7].contains(&direction))?;
                named.back.bind(&self.peer, direction != 1);
                self.bind(session);
                self.out.fixed(&session).u32(direction & 3).flag(false);
                Ok(())
            }
            Setup::DestroySession(id) => {
                self.managed_session(&id)?;
                Status::NOT_ONLY_OP.when(!is_last && self.session.as_ref().is_some_and(|(own, _)| own.id == id))?;
                Status::CONN_NOT_BOUND_TO_SESSION.when(!self.peer.sessions.lock().contains(&id))?;
                self.life.sessions.lock().remove(&id);
                Ok(())
            }
            Setup::DestroyClient(id) => {
                let client = self.life.clients.lock().get(&self.client_id(id)).cloned();
                let client = client.filter(|client| client.address() == self.peer.client.ip()).ok_or(Status::STALE_CLIENTID)?;
                Status::CLIENTID_BUSY.when(self.has_state(&client))?;
                self.life.end(&client).await;
                Ok(())
            }
        }
    }

    fn client_id(&self, number: u64) -> ClientId {
        ClientId { namespace: self.credential.proof().namespace(), number }
    }

    /// Finds a session that the sender may bind or end.
    fn managed_session(&self, id: &SessionId) -> Result<Arc<Session>> {
        Status::WRONG_CRED.when(self.life.sessions.lock().get(id).is_some_and(|session| !self.may_manage(&session.client)))?;
        self.session_named(id)
    }

    fn principal(&self) -> Principal {
        Principal { uid: self.credential.claimed_uid(), address: self.peer.client.ip() }
    }

    fn has_state(&self, client: &Arc<Client>) -> bool {
        !self.life.sessions_of(client).is_empty() || !client.states.lock().is_empty()
    }

    fn namesakes(&self, id: ClientId) -> Vec<Arc<Client>> {
        self.life.clients.lock().range(id.of_same_name()).map(|(_, client)| Arc::clone(client)).collect()
    }

    /// Forgets a client that has no opens, and whose session another node has ended. EXCHANGE_ID
    /// would otherwise return an id that CREATE_SESSION refuses.
    async fn forget_if_replaced(&self, id: ClientId) -> Result<()> {
        for client in self.namesakes(id).iter().filter(|client| client.principal() == self.principal()) {
            let Some(session) = client.session() else { continue };
            let held = self.life.service.holdings(id.in_table().guid(), id.names_of_opens(), Some(session)).await?;
            if !held.has_session && held.opens.is_empty() {
                self.life.detach(client).await;
            }
        }
        Ok(())
    }

    async fn exchange_id(&mut self, verifier: u64, name: &[u8], flags: u32, protection: Option<StateProtection>) -> Result<()> {
        Status::INVAL.when(protection.is_some() && !self.meets_level(NfsSecurity::Krb5i))?;
        Status::INVAL.when(flags & !ASKED_FLAGS != 0)?;
        let (id, principal) =
            (ClientId::new(self.credential.proof().namespace(), name, self.peer.server, verifier), self.principal());
        for client in self.namesakes(id).iter().filter(|client| client.has_verifier(verifier, id)) {
            self.life.follow_if_admitted(client, principal);
        }
        self.forget_if_replaced(id).await?;
        let known = self.namesakes(id);
        let confirmed = known.iter().find(|client| client.session().is_some());
        let is_same = |client: &&Arc<Client>| client.principal() == principal && client.has_verifier(verifier, id);
        if flags & UPDATE_CONFIRMED != 0 {
            let client = confirmed.ok_or(Status::NOENT)?;
            Status::NOT_SAME.when(!client.has_verifier(verifier, id))?;
            Status::PERM.when(client.principal() != principal)?;
        }
        let client = if let Some(client) = confirmed.filter(is_same) {
            Arc::clone(client)
        } else {
            if let Some(other) = confirmed.filter(|client| client.principal() != principal) {
                if self.has_state(other) {
                    let (name, holder) = (String::from_utf8_lossy(name), other.address());
                    tracing::warn!(
                        client = %principal.address, %holder, ?name,
                        "an NFS client is refused, because another has its name: give each machine a host name or nfs4_unique_id of its own"
                    );
                    return Err(Status::CLID_INUSE);
                }
                self.life.end(other).await;
            }
            known.iter().filter(|client| client.session().is_none()).for_each(|unconfirmed| self.life.forget(unconfirmed));
            let free = id.with_counters(protection.is_some()).find(|id| known.iter().all(|client| client.id != *id));
            self.life.register(Client::new(free.unwrap_or(id), Some(verifier), principal, self.peer.server)?)?
        };
        let next = client.created.lock().await.as_ref().map_or(1, |(number, _)| number.wrapping_add(1));
        let flags = USE_NON_PNFS | if client.session().is_some() { CONFIRMED } else { 0 };
        self.out.u64(client.id.number).u32(next).u32(flags);
        self.tell_protection(protection.filter(|_| client.id.has_machine_credential()));
        // Clients share state between addresses with the same server owner, and these two may be on different nodes tomorrow.
        let (scope, owner) = (&self.life.config.cluster, format!("{} {}", self.life.config.cluster, self.peer.server));
        self.out.u64(0).bytes(owner.as_bytes()).bytes(scope.as_bytes()).count(0);
        Ok(())
    }

    /// The client with this id. One that this node does not know, or that has used another node since, gets a record that is yet to be confirmed.
    async fn client_with(&self, id: ClientId) -> Result<Arc<Client>> {
        let known = self.life.clients.lock().get(&id).cloned();
        if let Some(client) = known {
            self.life.follow_if_admitted(&client, self.principal());
            let Some(session) = client.session() else { return Ok(client) };
            let (service, guid) = (&self.life.service, id.in_table().guid());
            if client.address() == self.peer.client.ip() {
                client.end_former_sessions(service).await?;
            }
            let held = service.holdings(guid, id.names_of_opens(), Some(session)).await?;
            if held.has_session && held.opens.iter().all(|open| open.session == Some(session)) {
                return Ok(client);
            }
            self.life.detach(&client).await;
        }
        self.life.register(Client::new(id, None, self.principal(), self.peer.server)?)
    }

    async fn create_session(
        &mut self,
        id: ClientId,
        (number, flags): (u32, u32),
        (fore, back): (Channel, Channel),
        program: Program,
    ) -> Result<()> {
        let (limits, back) = (fore.granted()?, back.granted()?);
        let client = self.client_with(id).await?;
        let (mut created, is_confirmed) = (client.created.lock().await, client.session().is_some());
        // A client that a share refuses at its new address waits until its lease is over, and
        // registers anew. Linux gives up for good at CLID_INUSE.
        Status::DELAY.when(is_confirmed && client.address() != self.peer.client.ip())?;
        let is_own = client.address() == self.peer.client.ip() && (is_confirmed || client.principal() == self.principal());
        Status::CLID_INUSE.when(!is_own)?;
        match &*created {
            Some((last, reply)) if *last == number => {
                self.out.extend(reply);
                return Ok(());
            }
            Some((last, _)) => Status::SEQ_MISORDERED.when(number != last.wrapping_add(1))?,
            // Only the former node knows the number of a client that it has registered.
            None => Status::SEQ_MISORDERED.when(number != 1 && client.verifier.is_some())?,
        }
        Status::NOSPC.when(self.life.sessions_of(&client).len() >= SESSIONS_PER_CLIENT_MAX)?;
        let (slots, back_channel) = (Slots::new(limits.slots, &client.machine)?, BackChannel::new(self.minor_version, program));
        if !is_confirmed {
            self.confirm(&client).await?;
        }
        let session = Session { id: id.session_id(rand::random()), client: Arc::clone(&client), limits, slots, back: back_channel };
        session.back.bind(&self.peer, flags != 0);
        let (id, mut reply) = (session.id, Vec::new());
        reply.fixed(&id).u32(number).u32(flags);
        limits.encode(&mut reply);
        back.encode(&mut reply);
        self.out.extend(&created.insert((number, reply)).1);
        self.life.sessions.lock().insert(id, Arc::new(session));
        self.bind(id);
        self.life.end_warning_of(self.peer.client.ip());
        client.renew();
        Ok(())
    }

    /// Gives a client its session in the table. Its records from before a restart end.
    async fn confirm(&self, client: &Arc<Client>) -> Result<()> {
        let others: Vec<_> = self.namesakes(client.id).into_iter().filter(|other| !Arc::ptr_eq(other, client)).collect();
        // An id that a later registration has replaced must not take that one's opens.
        let is_outdated = client.verifier.is_none() && !others.is_empty();
        for other in others.iter().filter(|_| !is_outdated) {
            self.life.end(other).await;
        }
        if is_outdated || !client.confirm(&self.life.service, &self.life.shares).await? {
            self.life.forget(client);
            return Err(Status::STALE_CLIENTID);
        }
        Ok(())
    }
}
