//! One connection of one client: what it negotiated, which message ids it may use, and which of its requests are being carried out.

mod outstanding;
mod room;
mod write;

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use files::budget::{Charged, MemoryAccount};
use files::{Origin, Protocol};
use identity::auth::Acceptor;
use lease::{ClientGuid, ConnectionId, SessionId};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

use self::outstanding::Outstanding;
pub(crate) use self::room::Reserved;
use self::room::Room;
pub(crate) use self::write::{Held, Outgoing};
use crate::buffers::Buffers;
use crate::config::Config;
use crate::crypto::{Cipher, PreauthHash, Signer, SigningAlgorithm};
use crate::inbound::{Inbound, Phase};
use crate::limits::{Refusal, Refusals};
use crate::tcp::{self, Sender};
use crate::wire::frame;
use crate::wire::negotiate::{Capabilities, Dialect};

/// Frames that may wait for the socket. A client that does not read is not served any further.
/// One change can end all watches of a terminal server at once, or break all its leases.
const OUTGOING_MAX: usize = 65_536;
/// Logons of one connection that have begun and not ended.
/// After a failover, all users of a terminal server log on at once.
pub(crate) const SETUPS_MAX: usize = 2048;
/// Sessions of one connection that have ended and are remembered.
const PAST_SESSIONS_MAX: usize = 16;

/// One connection.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) id: ConnectionId,
    pub(crate) config: Arc<Config>,
    refusals: Arc<Refusals>,
    buffers: Arc<Buffers>,
    /// The address of this node that the client came to.
    pub(crate) local: IpAddr,
    /// The client's own, for the log.
    pub(crate) peer: String,
    pub(crate) origin: Origin,
    pub(crate) memory: MemoryAccount,
    /// The server requires signatures. That stays as NEGOTIATE has announced it.
    pub(crate) signing_required: bool,
    negotiated: OnceLock<Negotiated>,
    /// The hash over the exchange so far, of 3.1.1.
    pub(crate) preauth: Mutex<PreauthHash>,
    pub(crate) setups: Mutex<BTreeMap<SessionId, Setup>>,
    /// What the sessions that have ended here last signed with: that they have ended is said under their signature.
    past: Mutex<VecDeque<(SessionId, Arc<Signer>)>>,
    pub(crate) inbound: Inbound,
    pub(crate) room: Room,
    /// Takes the frames that wait for slow storage, so that they leave `room` to other shares.
    slow_room: Room,
    /// Since when it is without a session, if it is.
    alone_since: Mutex<Instant>,
    /// By session and tree connect: ends when the last request that changes names is done or waits.
    names: Mutex<BTreeMap<(u64, u32), CancellationToken>>,
    /// Each ends when a frame is answered, or waits.
    unanswered: Mutex<Vec<CancellationToken>>,
    outstanding: Mutex<Outstanding>,
    async_last: AtomicU64,
    outgoing: mpsc::Sender<Outgoing>,
    /// Frames that wait for the socket, or are being handed over: none may overtake them.
    queued: Mutex<usize>,
    sender: Arc<Sender>,
    ended: CancellationToken,
    /// The node has ended it for a reason of its own, so the client keeps all its opens.
    is_handed_over: AtomicBool,
    /// Whether the client's machine is to be taken for one that acknowledges nothing any more.
    unacknowledged: AtomicBool,
    /// The breaks that the task in `life::vouch` has yet to see delivered. Zero if no such task runs.
    pub(crate) breaks_in_transit: AtomicU64,
}

/// What NEGOTIATE came to (MS-SMB2 3.3.1.7).
#[derive(Debug, Clone)]
pub(crate) struct Negotiated {
    pub(crate) dialect: Dialect,
    pub(crate) client: ClientGuid,
    /// What the client said that it can, and how it signs: compared by FSCTL_VALIDATE_NEGOTIATE_INFO.
    pub(crate) client_capabilities: u32,
    pub(crate) client_security_mode: u16,
    pub(crate) client_dialects: Vec<Dialect>,
    /// What the server said that it can.
    pub(crate) capabilities: u32,
    pub(crate) cipher: Option<Cipher>,
    pub(crate) signing: SigningAlgorithm,
    /// Both sides know the POSIX extensions. Linux offers them with `vers=3.1.1`, even without
    /// the mount option `posix`.
    pub(crate) posix: bool,
}

/// A logon that has begun.
#[derive(Debug)]
pub(crate) struct Setup {
    pub(crate) acceptor: Acceptor,
    pub(crate) preauth: PreauthHash,
    /// One charge for each security token that this logon has received.
    pub(crate) charged: Vec<Charged>,
}

impl Connection {
    /// Also returns the queue for [`write_frames`](Connection::write_frames).
    pub(crate) fn new(
        id: ConnectionId,
        (config, refusals, buffers): (&Arc<Config>, &Arc<Refusals>, &Arc<Buffers>),
        (local, peer): (IpAddr, &str),
        sender: Arc<Sender>,
    ) -> (Connection, mpsc::Receiver<Outgoing>) {
        let (limits, (outgoing, queue)) = (&config.limits, mpsc::channel(OUTGOING_MAX));
        // A socket that has lost its peer already matches no share's networks.
        let origin = Origin::new(Protocol::Smb, peer.parse::<SocketAddr>().map_or(Ipv6Addr::UNSPECIFIED.into(), |peer| peer.ip()));
        let connection = Connection {
            id,
            config: Arc::clone(config),
            refusals: Arc::clone(refusals),
            buffers: Arc::clone(buffers),
            local,
            peer: peer.to_owned(),
            memory: MemoryAccount::new(Arc::clone(&origin.client)),
            origin,
            signing_required: config.requires_signing(),
            negotiated: OnceLock::new(),
            preauth: Mutex::new(PreauthHash::new()),
            setups: Mutex::default(),
            past: Mutex::default(),
            inbound: Inbound::new(limits.credits_max),
            room: Room::new(limits.in_flight_bytes_max),
            slow_room: Room::new(limits.in_flight_bytes_max),
            alone_since: Mutex::new(Instant::now()),
            names: Mutex::default(),
            unanswered: Mutex::default(),
            outstanding: Mutex::default(),
            async_last: AtomicU64::new(0),
            outgoing,
            queued: Mutex::default(),
            sender,
            ended: CancellationToken::new(),
            is_handed_over: AtomicBool::new(false),
            unacknowledged: AtomicBool::new(false),
            breaks_in_transit: AtomicU64::new(0),
        };
        (connection, queue)
    }

    /// What was negotiated, if it was.
    pub(crate) fn negotiated(&self) -> Option<&Negotiated> {
        self.negotiated.get()
    }

    /// Whether a dialect of 3.x is spoken, which has contexts that others do not have.
    pub(crate) fn is_3x(&self) -> bool {
        self.negotiated().is_some_and(|negotiated| negotiated.dialect.is_3x())
    }

    /// Whether the client may have more than one connection a session.
    pub(crate) fn has_channels(&self) -> bool {
        self.is_3x() && self.has_capability(Capabilities::MULTI_CHANNEL)
    }

    /// True if the server has offered this in its NEGOTIATE response.
    pub(crate) fn has_capability(&self, capability: Capabilities) -> bool {
        self.negotiated().is_some_and(|negotiated| Capabilities::from_bits_retain(negotiated.capabilities).contains(capability))
    }

    /// How far it has come.
    pub(crate) fn phase(&self) -> Phase {
        match self.negotiated() {
            None => Phase::First,
            Some(negotiated) => {
                let capabilities = Capabilities::from_bits_retain(negotiated.capabilities);
                Phase::Negotiated { by_size: capabilities.contains(Capabilities::LARGE_MTU) }
            }
        }
    }

    /// Notes that a session of it has ended, which may have been the last.
    pub(crate) fn note_without_session(&self) {
        *self.alone_since.lock() = Instant::now();
    }

    pub(crate) fn alone_since(&self) -> Instant {
        *self.alone_since.lock()
    }

    /// Counts what the client was refused.
    pub(crate) fn refuse(&self, refusal: Refusal, why: &str) {
        self.refusals.note(refusal, &self.peer, why);
    }

    /// Notes what was negotiated; false if something was before.
    pub(crate) fn set_negotiated(&self, negotiated: Negotiated) -> bool {
        self.negotiated.set(negotiated).is_ok()
    }

    /// Drops the connection, and everything that waits to be sent.
    pub(crate) fn end(&self) {
        self.ended.cancel();
    }

    /// Drops the connection through no fault of its client, which can go on through any node.
    pub(crate) fn hand_over(&self) {
        self.is_handed_over.store(true, Ordering::SeqCst);
        self.end();
    }

    pub(crate) fn is_handed_over(&self) -> bool {
        self.is_handed_over.load(Ordering::SeqCst)
    }

    /// True if the client has offered the POSIX extensions, as Linux does with `vers=3.1.1`.
    pub(crate) fn has_negotiated_posix(&self) -> bool {
        self.negotiated().is_some_and(|negotiated| negotiated.posix)
    }

    /// Whether it was dropped.
    pub(crate) fn has_ended(&self) -> bool {
        self.ended.is_cancelled()
    }

    /// Waits until it ends.
    pub(crate) async fn until_ended(&self) {
        self.ended.cancelled().await;
    }

    /// Sends an encoded message, which is neither signed nor sealed; whether there was room for it.
    pub(crate) fn send_notification(&self, message: &[u8]) -> bool {
        // Behind others it is sent with them: two breaks of one entry reach the client together.
        let sent = frame::prefix(message.len())
            .is_ok_and(|prefix| self.queue_behind(&mut self.queued(), (prefix, message.to_vec(), 0), Held::default()).is_ok());
        if sent && self.unacknowledged.load(Ordering::Relaxed) {
            self.end_later();
        }
        sent
    }

    /// From here on whatever is told unasked is taken for not acknowledged.
    pub(crate) fn lose_unacknowledged(&self) {
        self.unacknowledged.store(true, Ordering::Relaxed);
    }

    /// Drops the connection when what was sent has not been acknowledged for as long as it may be.
    fn end_later(&self) {
        let ended = self.ended.clone();
        tokio::spawn(async move {
            // Whichever comes first: both are the end of it.
            ended.run_until_cancelled(tokio::time::sleep(tcp::UNACKNOWLEDGED_MAX)).await;
            ended.cancel();
        });
    }

    /// Notes a logon that goes on.
    pub(crate) fn add_setup(&self, id: SessionId, setup: Setup) {
        self.setups.lock().insert(id, setup);
    }

    /// Notes a session that has ended.
    pub(crate) fn add_past(&self, id: SessionId, signer: Arc<Signer>) {
        let mut past = self.past.lock();
        past.truncate(PAST_SESSIONS_MAX - 1);
        past.push_front((id, signer));
    }

    pub(crate) fn past_signer(&self, id: SessionId) -> Option<Arc<Signer>> {
        let past = self.past.lock();
        past.iter().find(|(past, _)| *past == id).map(|(_, signer)| Arc::clone(signer))
    }

    pub(crate) fn grant_credits(&self, asked: u16) -> u16 {
        self.inbound.grant(asked)
    }

    /// What a request has to wait for, and what those behind it wait for. A request that changes names holds up the later ones of its tree connect until
    /// it is done or waits itself, so that a client finds names as it has left them.
    pub(crate) fn order(&self, tree: (u64, u32), changes_names: bool, held: Reserved) -> (Option<CancellationToken>, Underway) {
        let mut names = self.names.lock();
        names.retain(|_, last| !last.is_cancelled());
        let before = names.get(&tree).cloned();
        let own = changes_names.then(CancellationToken::new).inspect(|own| drop(names.insert(tree, own.clone())));
        (before, Underway { held, is_slow: false, names: own.map(CancellationToken::drop_guard), unanswered: None })
    }

    /// Moves a frame to those that wait for slow storage. False if there are too many of them.
    pub(crate) fn note_slow(&self, underway: &mut Underway) -> bool {
        underway.is_slow = underway.is_slow || self.slow_room.take_over(&mut underway.held);
        underway.is_slow
    }

    /// Notes that a frame begins to be carried out: what waits for its turn can have broken nothing yet (smb2.lease.rename_wait).
    pub(crate) fn note_begun(&self, underway: &mut Underway) {
        let unanswered = CancellationToken::new();
        self.unanswered().push(unanswered.clone());
        underway.unanswered = Some(unanswered.drop_guard());
    }

    /// The frames that are neither answered nor waiting.
    fn unanswered(&self) -> MutexGuard<'_, Vec<CancellationToken>> {
        let mut unanswered = self.unanswered.lock();
        unanswered.retain(|frame| !frame.is_cancelled());
        unanswered
    }

    /// What has been asked so far and is neither answered nor waiting; none if there is nothing.
    pub(crate) fn awaiting(&self) -> Option<Unanswered> {
        let frames = self.unanswered().clone();
        (!frames.is_empty()).then_some(Unanswered(frames))
    }
}

/// Frames that are neither answered nor waiting.
#[derive(Debug)]
pub(crate) struct Unanswered(Vec<CancellationToken>);

impl Unanswered {
    /// Waits until each is one or the other.
    pub(crate) async fn wait(self) {
        for frame in self.0 {
            frame.cancelled().await;
        }
    }
}

/// What others are held up by while a frame is neither answered nor waiting.
#[derive(Debug)]
pub(crate) struct Underway {
    /// What the frame takes of the connection's room.
    pub(crate) held: Reserved,
    /// That is a part of the room for slow storage.
    is_slow: bool,
    /// Held while it changes names: what comes behind it waits for that.
    pub(crate) names: Option<DropGuard>,
    /// Held until it is answered or waits: breaks wait for that.
    pub(crate) unanswered: Option<DropGuard>,
}

/// The client is gone, or does not read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Undelivered;
