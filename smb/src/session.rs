//! Sessions and tree connects (MS-SMB2 3.3.1.8, 3.3.1.9).

mod borrowed;
mod client_kind;
mod creates;
mod saving;
mod slots;
mod usage;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use files::Share;
use files::budget::Charged;
use identity::auth::Acceptor;
use identity::{Accounts, Token};
use lease::{ClientGuid, ConnectionId, CreateGuid, LeaseKey, OpenId, SessionId};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use self::borrowed::BorrowedOpens;
pub(crate) use self::client_kind::ClientKind;
use self::client_kind::ClientTraits;
use self::creates::RunningCreates;
use self::saving::SavedNames;
use self::slots::Slots;
pub(crate) use self::usage::Usage;
use crate::connection::Connection;
use crate::crypto::{Cipher, Opener, Sealer, Signer, SigningAlgorithm};
use crate::dcerpc::Pipes;
use crate::open::Open;
use crate::wire::NtStatus;
use crate::wire::apple::AppleCapabilities;
use crate::wire::negotiate::Dialect;

/// Who has not said who he is, as Windows names him: all of them are one.
pub(crate) const ANONYMOUS: &str = "S-1-5-7";
/// Connections of one session (MS-SMB2 3.3.5.5.2 has no limit).
const CHANNELS_MAX: usize = 32;

/// A session, from its logon on.
#[derive(Debug)]
pub(crate) struct Session {
    /// Its id, in the table and on the wire.
    pub(crate) id: SessionId,
    /// The connection that it began on: by this the table knows it, for as long as it has any connection at all.
    pub(crate) home: ConnectionId,
    pub(crate) client: ClientGuid,
    /// Who it is, as the table knows him.
    pub(crate) user: Arc<str>,
    /// Who it is for access lists (Session.SecurityContext): it changes if the client logs on again as somebody else.
    token: Mutex<Arc<Token>>,
    /// Session.ExpirationTime: when its ticket ends, in seconds since 1970. Zero unless its user is of the domain.
    expires: AtomicU64,
    /// What its first connection negotiated: one that is bound to it has to have come to the same (MS-SMB2 3.3.5.5.2).
    pub(crate) settled: Settled,
    /// Who has not said who he is has some too, which protect nothing: anyone can make them from what is said in the open. They are used where
    /// the client does.
    pub(crate) keys: Keys,
    /// Whether what is not signed is refused.
    pub(crate) signing_required: bool,
    pub(crate) usage: Usage,
    /// The capabilities that a Mac was last told of. None for a client that has not asked for Apple's extensions.
    pub(crate) apple: Mutex<Option<AppleCapabilities>>,
    pub(crate) client_traits: ClientTraits,
    /// The session that the client has lost before this one.
    pub(crate) previous: OnceLock<SessionId>,
    /// Session.ChannelList (MS-SMB2 3.3.1.8).
    channels: Mutex<BTreeMap<ConnectionId, Channel>>,
    /// What ends the requests that go on though their connection is lost; none once the session has ended.
    kept_requests: Mutex<Option<Vec<CancellationToken>>>,
    trees: Mutex<BTreeMap<u32, Arc<Tree>>>,
    tree_last: AtomicU32,
    opens: Mutex<BTreeMap<OpenId, Arc<Open>>>,
    pub(crate) running_creates: RunningCreates,
    pub(crate) borrowed_opens: BorrowedOpens,
    pub(crate) slots: Slots,
    /// Nothing is opened in it any more.
    ended: AtomicBool,
    _charged: Vec<Charged>,
}

/// What the connections of one session have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Settled {
    pub(crate) dialect: Dialect,
    pub(crate) cipher: Option<Cipher>,
    pub(crate) signing: SigningAlgorithm,
}

/// A connection of a session (MS-SMB2 3.3.1.14).
#[derive(Debug, Clone)]
pub(crate) struct Channel {
    pub(crate) connection: Arc<Connection>,
    /// Channel.SigningKey.
    pub(crate) signer: Arc<Signer>,
}

/// What a session signs and seals with.
#[derive(Debug)]
pub(crate) struct Keys {
    /// Session.SigningKey: also of the request that binds another connection.
    pub(crate) signer: Arc<Signer>,
    pub(crate) encryption: Option<Encryption>,
}

/// What a session of a 3.x dialect seals with.
#[derive(Debug)]
pub(crate) struct Encryption {
    pub(crate) sealer: Mutex<Sealer>,
    pub(crate) opener: Opener,
}

/// A share as one session uses it.
#[derive(Debug)]
pub(crate) struct Tree {
    pub(crate) id: u32,
    pub(crate) target: Target,
    /// The client was told to encrypt its requests on it, or has done so.
    pub(crate) encrypts: AtomicBool,
    /// The user's standing when the opens of this tree connect were last checked. IPC$ has none.
    pub(crate) standing: Mutex<Option<files::Standing>>,
    posix_share: OnceLock<Arc<Share>>,
    pub(crate) saving: SavedNames,
    _charged: Charged,
}

/// What a tree connect leads to.
#[derive(Debug)]
pub(crate) enum Target {
    /// A directory of the host.
    Disk(Arc<Share>),
    /// IPC$, with the pipes that are open on it.
    Pipes(Pipes),
}

impl Tree {
    /// A READ that waits keeps its tree connect, so the pipes are not dropped with it.
    fn close_pipes(&self) {
        if let Target::Pipes(pipes) = &self.target {
            pipes.close_all();
        }
    }

    /// Has the opens checked again if a review has come between the start of a CREATE, when the
    /// user had this standing, and its end. That review has not seen the new open.
    pub(crate) fn note_open_since(&self, standing: Option<files::Standing>) {
        self.standing.lock().take_if(|present| Some(*present) != standing);
    }

    /// The share as opens with the POSIX extensions see it.
    pub(crate) fn posix_share(&self, accounts: Accounts<'_>) -> Result<&Arc<Share>, NtStatus> {
        let share = self.share()?;
        Ok(self.posix_share.get_or_init(|| share.with_unix_ids(accounts)))
    }

    /// The share, where it is one of files.
    pub(crate) fn share(&self) -> Result<&Arc<Share>, NtStatus> {
        match &self.target {
            Target::Disk(share) => Ok(share),
            Target::Pipes(_) => Err(NtStatus::ACCESS_DENIED),
        }
    }
}

impl Session {
    pub(crate) fn new(
        id: SessionId,
        (client, settled): (ClientGuid, Settled),
        connection: &Arc<Connection>,
        (user, token): (Arc<str>, Token),
        keys: Keys,
        signing_required: bool,
        charged: Vec<Charged>,
    ) -> Session {
        let channel = Channel { connection: Arc::clone(connection), signer: Arc::clone(&keys.signer) };
        Session {
            id,
            home: connection.id,
            client,
            user,
            token: Mutex::new(Arc::new(token)),
            expires: AtomicU64::new(0),
            settled,
            keys,
            signing_required,
            usage: Usage::default(),
            apple: Mutex::default(),
            client_traits: ClientTraits::default(),
            previous: OnceLock::new(),
            channels: Mutex::new(BTreeMap::from([(connection.id, channel)])),
            kept_requests: Mutex::new(Some(Vec::new())),
            trees: Mutex::default(),
            tree_last: AtomicU32::new(0),
            opens: Mutex::default(),
            running_creates: RunningCreates::default(),
            borrowed_opens: BorrowedOpens::default(),
            slots: Slots::default(),
            ended: AtomicBool::new(false),
            _charged: charged,
        }
    }

    /// Whether nobody has said who it is.
    pub(crate) fn is_anonymous(&self) -> bool {
        &*self.user == ANONYMOUS
    }

    /// Who it is now, for access lists.
    pub(crate) fn token(&self) -> Arc<Token> {
        Arc::clone(&self.token.lock())
    }

    /// The client has logged on again. Its opens stay, as long as its user has the rights to them.
    pub(crate) fn set_token(&self, token: Token) {
        *self.token.lock() = Arc::new(token);
    }

    /// Replaces a token, unless the client has logged on again meanwhile: the groups of its old ticket must not come back.
    pub(crate) fn swap_token(&self, old: &Arc<Token>, new: Token) {
        let mut token = self.token.lock();
        if Arc::ptr_eq(&token, old) {
            *token = Arc::new(new);
        }
    }

    /// Lets the session last as long as the ticket with which its client has just logged on. A logon with a password has no end.
    pub(crate) fn note_logon(&self, acceptor: &Acceptor) {
        if let Some(end) = acceptor.ticket_end().or_else(|| acceptor.domain_user().map(|_| u64::MAX)) {
            self.expires.store(end, Ordering::Relaxed);
        }
    }

    pub(crate) fn is_of_domain(&self) -> bool {
        self.expires.load(Ordering::Relaxed) != 0
    }

    /// True if the client has to log on again with a new ticket.
    pub(crate) fn has_expired(&self) -> bool {
        self.is_of_domain() && self.expires.load(Ordering::Relaxed) <= identity::domain::now()
    }

    /// The session as this connection has it.
    pub(crate) fn channel(&self, connection: ConnectionId) -> Option<Channel> {
        self.channels.lock().get(&connection).cloned()
    }

    /// The signer for a connection that is not bound to the session. None with GMAC, because that
    /// connection's MessageIds, and so its nonces, repeat those of the first connection.
    pub(crate) fn signer_of_binds(&self) -> Option<Arc<Signer>> {
        (self.settled.signing != SigningAlgorithm::AesGmac).then(|| Arc::clone(&self.keys.signer))
    }

    /// Its connections, the oldest first.
    pub(crate) fn channels(&self) -> Vec<Channel> {
        self.channels.lock().values().cloned().collect()
    }

    /// Binds another connection to it. A session that has lost all that it had is no more.
    pub(crate) fn add_channel(&self, channel: Channel) -> Result<(), NtStatus> {
        let mut channels = self.channels.lock();
        if channels.is_empty() {
            return Err(NtStatus::USER_SESSION_DELETED);
        }
        if channels.len() >= CHANNELS_MAX {
            return Err(NtStatus::INSUFFICIENT_RESOURCES);
        }
        channels.insert(channel.connection.id, channel);
        Ok(())
    }

    /// Takes a connection from it that is gone; whether it was the last.
    pub(crate) fn lose_channel(&self, connection: ConnectionId) -> bool {
        let mut channels = self.channels.lock();
        channels.remove(&connection).is_some() && channels.is_empty()
    }

    /// Has a request go on that has lost its connection, until the session ends.
    pub(crate) fn keep_request(&self, cancel: CancellationToken) {
        match &mut *self.kept_requests.lock() {
            Some(kept) => kept.push(cancel),
            None => cancel.cancel(),
        }
    }

    /// Ends what goes on: the session ends.
    pub(crate) fn end_requests(&self) {
        let kept = self.kept_requests.lock().take();
        for cancel in kept.into_iter().flatten() {
            cancel.cancel();
        }
    }

    /// Connects to a share, unless there are as many tree connects as may be.
    pub(crate) fn connect_tree(&self, target: Target, max: usize, charged: Charged) -> Result<Arc<Tree>, NtStatus> {
        let mut trees = self.trees.lock();
        if trees.len() >= max {
            return Err(NtStatus::INSUFFICIENT_RESOURCES);
        }
        let id = self.tree_last.fetch_add(1, Ordering::Relaxed).checked_add(1).ok_or(NtStatus::INSUFFICIENT_RESOURCES)?;
        let standing = match &target {
            Target::Disk(share) => Some(share.config().standing(&self.token())).into(),
            Target::Pipes(_) => None.into(),
        };
        let tree = Arc::new(Tree {
            id,
            target,
            standing,
            posix_share: OnceLock::new(),
            saving: SavedNames::default(),
            encrypts: AtomicBool::new(false),
            _charged: charged,
        });
        trees.insert(id, Arc::clone(&tree));
        Ok(tree)
    }

    pub(crate) fn tree(&self, id: u32) -> Result<Arc<Tree>, NtStatus> {
        self.trees.lock().get(&id).cloned().ok_or(NtStatus::NETWORK_NAME_DELETED)
    }

    /// Its tree connects to shares of files.
    pub(crate) fn disk_trees(&self) -> Vec<(Arc<Tree>, Arc<Share>)> {
        self.trees.lock().values().filter_map(|tree| Some((Arc::clone(tree), Arc::clone(tree.share().ok()?)))).collect()
    }

    /// The user's name, for people.
    pub(crate) fn user_name(&self) -> &str {
        if self.is_anonymous() { "anonymous" } else { self.usage.ticket_user().unwrap_or(&self.user) }
    }

    /// True if the session has a tree connect to a share that the node has stopped serving.
    pub(crate) fn uses_withdrawn_share(&self) -> bool {
        let trees = self.trees.lock();
        trees.values().any(|tree| tree.share().is_ok_and(|share| share.is_withdrawn()))
    }

    /// Forgets a tree connect; what is open on it is returned, to be closed.
    pub(crate) fn disconnect_tree(&self, id: u32) -> Vec<Arc<Open>> {
        // Both at once, as in `add_open`: nothing is opened on a tree that is gone.
        let mut trees = self.trees.lock();
        if let Some(tree) = trees.remove(&id) {
            tree.close_pipes();
        }
        let mut opens = self.opens.lock();
        let lost: Vec<OpenId> = opens.values().filter(|open| open.tree == id).map(|open| open.id).collect();
        lost.iter().filter_map(|id| opens.remove(id)).inspect(|open| open.closed.cancel()).collect()
    }

    /// Has requests find an open, unless its tree connect or the session is gone meanwhile: then nobody could ever close it.
    pub(crate) fn add_open(&self, open: Arc<Open>) -> Result<(), NtStatus> {
        let trees = self.trees.lock();
        let mut opens = self.opens.lock();
        if self.ended.load(Ordering::Relaxed) {
            return Err(NtStatus::USER_SESSION_DELETED);
        }
        if !trees.contains_key(&open.tree) {
            return Err(NtStatus::NETWORK_NAME_DELETED);
        }
        // The open of a replayed CREATE is here already, or was closed meanwhile.
        if !open.closed.is_cancelled() {
            opens.entry(open.id).or_insert(open);
        }
        Ok(())
    }

    /// Makes the client's handle mean another open of the service, and releases the old one. That
    /// follows a rename from or to the unnamed stream, and a change of a reparse point.
    pub(crate) async fn replace_file(
        &self,
        open: &Open,
        file: Arc<files::Open>,
        caller: &mut files::Caller<'_>,
    ) -> Result<(), NtStatus> {
        let new = Arc::new(open.moved_to(Arc::clone(&file)));
        let keeps_old_open = file.keep_placeholder(&open.file);
        let unused = match self.swap_open(open, new) {
            true if keeps_old_open => return Ok(()),
            true => Arc::clone(&open.file),
            false => {
                // The client has closed its handle meanwhile, and so has released the old open.
                file.take_placeholder();
                file
            }
        };
        unused.release(caller).await.map_err(crate::ntstatus::status)
    }

    /// Makes requests find `new` in place of `old`. False if `old` was closed or swapped meanwhile.
    fn swap_open(&self, old: &Open, new: Arc<Open>) -> bool {
        let mut opens = self.opens.lock();
        opens.get_mut(&old.id).filter(|open| Arc::ptr_eq(&open.file, &old.file)).map(|open| *open = new).is_some()
    }

    /// How many opens requests can find.
    pub(crate) fn open_count(&self) -> usize {
        self.opens.lock().len()
    }

    pub(crate) fn opens(&self) -> Vec<Arc<Open>> {
        self.opens.lock().values().cloned().collect()
    }

    pub(crate) fn open(&self, id: OpenId) -> Option<Arc<Open>> {
        self.opens.lock().get(&id).cloned()
    }

    /// Whether something is open under this lease.
    pub(crate) fn has_lease(&self, key: LeaseKey) -> bool {
        self.opens.lock().values().any(|open| open.lease == Some(key))
    }

    /// The opens that are under this lease.
    pub(crate) fn opens_under(&self, key: LeaseKey) -> Vec<OpenId> {
        let opens = self.opens.lock();
        opens.values().filter(|open| open.lease == Some(key)).map(|open| open.id).collect()
    }

    /// The open that its client calls so, if it has used that: its CREATE is not repeated any more.
    pub(crate) fn used_as(&self, guid: CreateGuid) -> Option<OpenId> {
        let opens = self.opens.lock();
        opens.values().find(|open| open.create_guid == Some(guid) && open.is_used()).map(|open| open.id)
    }

    /// True if the client may lack the reply to an overwrite, and so may replay it.
    pub(crate) fn may_replay_overwrite(&self) -> bool {
        let is_unconfirmed = |open: &Arc<Open>| open.is_unconfirmed_overwrite.load(Ordering::Relaxed) && !open.is_used();
        self.running_creates.has_overwrites() || self.opens.lock().values().any(is_unconfirmed)
    }

    pub(crate) fn remove_open(&self, id: OpenId) -> Option<Arc<Open>> {
        self.opens.lock().remove(&id).inspect(|open| open.closed.cancel())
    }

    /// Takes all opens: the session ends.
    pub(crate) fn take_opens(&self) -> Vec<Arc<Open>> {
        self.trees.lock().values().for_each(|tree| tree.close_pipes());
        let mut opens = self.opens.lock();
        self.ended.store(true, Ordering::Relaxed);
        std::mem::take(&mut *opens).into_values().inspect(|open| open.closed.cancel()).collect()
    }
}
