//! A client and its id. The id follows from the client's name, so that another node can find the client's opens in the table by the id alone.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use files::budget::Charged;
use files::{Error, KerberosUser, NfsSecurity, Origin, Service, SessionTraffic, Shares};
use futures::{StreamExt, TryStreamExt, stream};
use lease::{ByteRange, ConnectionId, CreateGuid, NfsClient, NfsOwner, NfsOwnerId, Rejection, SessionId};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use xxhash_rust::xxh3::xxh3_64;

use crate::credential::Credential;
use crate::lock_wait::{Waits, is_stand_in};
use crate::repeats::Unconfirmed;
use crate::roaming::is_exported;
use crate::session;
use crate::state::{Other, States};
use crate::status::Result;

/// The opens that a node takes over at a time. The log carries them in one batch.
const TAKEN_AT_ONCE: usize = 128;

/// The bit of an id's counter that tells every node that a Kerberos client has SP4_MACH_CRED.
const MACHINE_CREDENTIAL: u64 = 0x80;
/// The users that `tenure session list` shows for one client.
const LISTED_USERS_MAX: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClientId {
    /// The [namespace](crate::credential::Proof::namespace) of the client's principal. The server
    /// takes this part from a request's credential, so nobody else can name the client on any node.
    pub(crate) namespace: u64,
    /// A clientid4: 40 bits of hash of the client's name and the server's address, 16 bits of hash
    /// of its verifier, and a counter.
    pub(crate) number: u64,
}

impl ClientId {
    /// Each address is a server of its own, because addresses move one by one.
    pub(crate) fn new(namespace: u64, name: &[u8], server: IpAddr, verifier: u64) -> ClientId {
        let name = xxh3_64(&[name, server.to_string().as_bytes()].concat());
        ClientId { namespace, number: name & !0xff_ffff | xxh3_64(&verifier.to_be_bytes()) & 0xff_ff00 }
    }

    /// This id with each counter that a new client can get.
    pub(crate) fn with_counters(self, has_machine_credential: bool) -> impl Iterator<Item = ClientId> {
        let first = self.number | if has_machine_credential { MACHINE_CREDENTIAL } else { 0 };
        (0..MACHINE_CREDENTIAL).map(move |counter| ClientId { number: first | counter, ..self })
    }

    pub(crate) fn has_machine_credential(self) -> bool {
        self.namespace != 0 && self.number & MACHINE_CREDENTIAL != 0
    }

    /// The ids that a client of this name can have, before and after restarts.
    pub(crate) fn of_same_name(self) -> std::ops::RangeInclusive<ClientId> {
        ClientId { number: self.number & !0xff_ffff, ..self }..=ClientId { number: self.number | 0xff_ffff, ..self }
    }

    /// Builds a session id. The first half is the client id, so the node can find a client's
    /// sessions.
    pub(crate) fn session_id(self, own: u64) -> session::SessionId {
        (u128::from(self.number) << 64 | u128::from(own)).to_be_bytes()
    }

    /// The part that changes when the client restarts.
    pub(crate) fn boot(self) -> [u8; 2] {
        let [.., high, low, _] = self.number.to_be_bytes();
        [high, low]
    }

    /// The client's id in the table. It stays when the client restarts.
    pub(crate) fn in_table(self) -> NfsClient {
        NfsClient::of_nfs4(u128::from(self.namespace) << 40 | u128::from(self.number >> 24))
    }

    /// The name of an open in the table: the client's name, the stateid, and a number that tells the opens of one stateid apart.
    pub(crate) fn name_of_open(self, state: &Other, part: u8) -> CreateGuid {
        let mut name = [part; 16];
        name[..5].copy_from_slice(&self.number.to_be_bytes()[..5]);
        name[5..15].copy_from_slice(&state[1..11]);
        CreateGuid::from_bytes(name)
    }

    /// The first and the last name that an open of this client can have, before and after restarts.
    pub(crate) fn names_of_opens(self) -> (CreateGuid, CreateGuid) {
        (self.name_of_open(&[0; 12], 0), self.name_of_open(&[255; 12], 255))
    }
}

/// The user and the machine that have registered a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Principal {
    pub(crate) uid: u32,
    pub(crate) address: IpAddr,
}

impl Principal {
    /// The user name under which a machine at this address begins in the table. The table gives an
    /// open only to the user who has made it.
    pub(crate) fn user_in_table(self) -> String {
        format!("nfs:{}", self.address)
    }
}

#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) id: ClientId,
    /// None for a client that has come from another node.
    pub(crate) verifier: Option<u64>,
    /// The address follows the client's newest connection.
    principal: Mutex<Principal>,
    /// The user of the session in the table. That name stays when the client's address changes.
    user_in_table: OnceLock<String>,
    /// The address of this node that it uses.
    pub(crate) server: IpAddr,
    pub(crate) since: Instant,
    /// Its session in the table. A client that has one is confirmed.
    pub(crate) in_table: OnceLock<(SessionId, ConnectionId)>,
    /// The sequence number of its last CREATE_SESSION, and the reply.
    pub(crate) created: tokio::sync::Mutex<Option<(u32, Vec<u8>)>>,
    pub(crate) states: Mutex<States>,
    pub(crate) waits: Mutex<Waits>,
    pub(crate) unconfirmed: Mutex<Unconfirmed>,
    /// This node has let it go.
    pub(crate) has_left: CancellationToken,
    /// The ids of the shares that it has used.
    pub(crate) shares: Mutex<BTreeSet<u64>>,
    pub(crate) has_completed_reclaim: AtomicBool,
    /// The minor version of its last request.
    pub(crate) minor_version: AtomicU32,
    pub(crate) traffic: Arc<SessionTraffic>,
    renewed: Mutex<Instant>,
    /// The users who have sent requests with Kerberos. Each lasts as long as a context or an open.
    users: Mutex<Vec<Weak<KerberosUser>>>,
    /// The level of the last request that was not the machine's own.
    pub(crate) security: Mutex<NfsSecurity>,
    /// The machine that is charged for this client's state.
    pub(crate) machine: Arc<files::budget::Client>,
    _charged: Vec<Charged>,
}

impl Client {
    pub(crate) fn new(id: ClientId, verifier: Option<u64>, principal: Principal, server: IpAddr) -> Result<Client> {
        let machine = files::budget::Client::at(principal.address);
        let charged = machine.charge_session(false)?;
        let (in_table, created, waits, unconfirmed, has_left, shares, has_completed_reclaim) = Default::default();
        let since = Instant::now();
        Ok(Client {
            id,
            verifier,
            principal: principal.into(),
            user_in_table: OnceLock::new(),
            server,
            since,
            in_table,
            created,
            states: States::new(&machine).into(),
            waits,
            unconfirmed,
            has_left,
            shares,
            has_completed_reclaim,
            minor_version: 1.into(),
            traffic: Arc::default(),
            renewed: since.into(),
            users: Mutex::default(),
            security: Mutex::default(),
            machine,
            _charged: charged,
        })
    }

    pub(crate) fn principal(&self) -> Principal {
        *self.principal.lock()
    }

    pub(crate) fn address(&self) -> IpAddr {
        self.principal().address
    }

    pub(crate) fn note_sender(&self, sender: &Credential) {
        if sender.user().is_some_and(|user| user.is_machine()) {
            return;
        }
        *self.security.lock() = sender.proof().security;
        let Some(user) = sender.user() else { return };
        let mut users = self.users.lock();
        if users.iter().all(|known| known.as_ptr() != Arc::as_ptr(user)) {
            users.retain(|known| known.upgrade().is_some_and(|known| known.sid != user.sid));
            users.insert(0, Arc::downgrade(user));
            users.truncate(LISTED_USERS_MAX);
        }
    }

    /// The users in `tenure session list`: the proven people, or else the machine.
    pub(crate) fn listed_users(&self) -> String {
        let users: Vec<_> = self.users.lock().iter().filter_map(Weak::upgrade).collect();
        let mut names: Vec<&str> = users.iter().map(|user| &*user.name).collect();
        names.sort_unstable();
        if names.is_empty() { format!("nfs:{}", self.address()) } else { names.join(",") }
    }

    /// Returns the former address.
    pub(crate) fn replace_address(&self, address: IpAddr) -> IpAddr {
        std::mem::replace(&mut self.principal.lock().address, address)
    }

    /// Ends the client's sessions on other nodes, under its first and its present address.
    pub(crate) async fn end_former_sessions(&self, service: &Service) -> Result<()> {
        let present = self.principal().user_in_table();
        for user in self.user_in_table.get().filter(|first| **first != present).into_iter().chain([&present]) {
            service.end_former_sessions(self.id.in_table().guid(), user, self.session()).await?;
        }
        Ok(())
    }

    /// True if the client has made this open since its last restart.
    fn is_current(&self, open: &lease::LastingOpen) -> bool {
        open.name.to_bytes()[5..7] == self.id.boot()
    }

    /// The user as whom the client can take its opens over. The opens may date from a former
    /// address. The client gets those only if all their shares are exported to its present one.
    async fn user_for(&self, service: &Service, shares: &Shares, opens: &[lease::LastingOpen]) -> Result<String> {
        let (principal, mut own) = (self.principal(), opens.iter().filter(|open| self.is_current(open)));
        let is_admitted = own.clone().all(|open| is_exported(shares, open.share_id.get(), principal.address));
        let user = match own.next() {
            Some(open) if is_admitted => service.user_of(open).await?,
            _ => None,
        };
        Ok(user.unwrap_or_else(|| principal.user_in_table()))
    }

    pub(crate) fn renew(&self) {
        *self.renewed.lock() = Instant::now();
    }

    pub(crate) fn silent_for(&self) -> Duration {
        self.renewed.lock().elapsed()
    }

    pub(crate) fn session(&self) -> Option<SessionId> {
        self.in_table.get().map(|(session, _)| *session)
    }

    /// True if the client has not restarted since it got its id.
    pub(crate) fn has_verifier(&self, verifier: u64, id: ClientId) -> bool {
        self.verifier.map_or(self.id.boot() == id.boot(), |own| own == verifier)
    }

    /// One of its lock owners, by the hash of that owner's name.
    pub(crate) fn owner(&self, hash: u64) -> NfsOwner {
        NfsOwner { client: self.id.in_table(), owner: NfsOwnerId::from_u128(hash.into()) }
    }

    /// Starts its session in the table, and takes over the opens that it has made through other nodes. Closes those from before its restart.
    ///
    /// Returns false for a client that has not registered here and has no opens. Such a client gets
    /// no session.
    pub(crate) async fn confirm(&self, service: &Service, shares: &Shares) -> Result<bool> {
        let guid = self.id.in_table().guid();
        let mut opens = service.holdings(guid, self.id.names_of_opens(), None).await?.opens;
        let user = self.user_for(service, shares, &opens).await?;
        // The new session replaces the one that has the opens, which saves two log entries.
        let session_with_opens = opens.iter().find_map(|open| open.session);
        service.end_former_sessions(guid, &user, session_with_opens).await?;
        if session_with_opens.is_none() {
            // A former session may have got an open just before its end.
            opens = service.holdings(guid, self.id.names_of_opens(), None).await?.opens;
        }
        let is_current = |open: &lease::LastingOpen| self.is_current(open);
        if self.verifier.is_none() && !opens.iter().any(is_current) {
            return Ok(false);
        }
        let connection = service.next_connection();
        let previous = opens.iter().find_map(|open| open.session);
        let session = service.start_session((guid, connection), &user, previous, None).await?;
        service.note_owner(guid, &Origin::new(files::Protocol::Nfs, self.address()), false);
        let refused = &Mutex::new(BTreeSet::new());
        let take = |open: lease::LastingOpen| async move {
            match service.take_over(session, &open).await {
                Ok(()) if is_current(&open) => self.states.lock().adopt(&open),
                Ok(()) => service.close_unused(session, open.id).await?,
                // It has expired meanwhile, or another session has it.
                Err(Error::Rejected(Rejection::NoSuchDurableOpen)) => drop(refused.lock().insert(open.id)),
                // It belongs to another machine.
                Err(Error::Rejected(Rejection::AccessDenied)) => {}
                Err(error) => return Err(error),
            }
            Ok(())
        };
        let taken = async {
            // The former node may have opened further files until its session ended.
            let opens =
                if previous.is_some() { service.holdings(guid, self.id.names_of_opens(), None).await?.opens } else { opens };
            stream::iter(opens).map(Ok).try_for_each_concurrent(TAKEN_AT_ONCE, take).await?;
            self.release_stand_ins(service).await?;
            if refused.lock().is_empty() {
                return Ok(());
            }
            // A node that the client has left during a take-over may have got an open first. The client's next attempt ends that
            // node's session. If the previous session still has the open, that session is another machine's.
            let left = service.holdings(guid, self.id.names_of_opens(), None).await?.opens;
            let is_astray =
                |open: &lease::LastingOpen| refused.lock().contains(&open.id) && (previous.is_none() || open.session != previous);
            if left.iter().any(is_astray) { Err(Error::Unavailable) } else { Ok(()) }
        };
        if let Err(error) = taken.await {
            *self.states.lock() = States::new(&self.machine);
            service.disconnect(connection).await;
            return Err(error.into());
        }
        self.has_completed_reclaim.store(self.verifier.is_none(), Ordering::Relaxed);
        self.user_in_table.get_or_init(|| user);
        self.in_table.get_or_init(|| (session, connection));
        Ok(true)
    }

    /// Frees the locks that its former node has reserved for it.
    async fn release_stand_ins(&self, service: &Service) -> files::Result<()> {
        if self.states.lock().opens.is_empty() {
            return Ok(());
        }
        for (file, owner) in service.lock_owners(self.id.in_table()).await?.into_iter().filter(|(_, owner)| is_stand_in(*owner)) {
            service.unlock_range(file, owner, ByteRange::new(0, u64::MAX)).await?;
        }
        Ok(())
    }
}
