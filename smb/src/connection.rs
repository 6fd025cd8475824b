//! One connection of one client: what it negotiated, which message ids it may use, and which of its requests are being carried out.

mod chain;
mod find;
mod outstanding;
mod protect;
mod room;
mod serve;
mod tcp;

use std::collections::{BTreeMap, VecDeque};
use std::io::IoSlice;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

pub(crate) use chain::Context;
use lease::{ClientGuid, ConnectionId, SessionId};
use outstanding::Outstanding;
use parking_lot::{Mutex, MutexGuard};
use room::{Held, Room};
pub(crate) use serve::serve;
use smb_logon::auth::Acceptor;
pub(crate) use tcp::SendQueues;
use tcp::Sender;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

pub(crate) use self::tcp::probe;
use crate::crypto::{Cipher, PreauthHash, Signer, SigningAlgorithm};
use crate::inbound::{Inbound, Phase};
use crate::life::Life;
use crate::limits::Refusal;
use crate::wire::frame;
use crate::wire::negotiate::{Capabilities, Dialect};

/// Frames that may wait for the socket. A client that does not read is not served any further.
const OUTGOING_MAX: usize = 1024;
/// Logons of one connection that have begun and not ended.
pub(crate) const SETUPS_MAX: usize = 16;
/// Sessions of one connection that have ended and are remembered.
const PAST_SESSIONS_MAX: usize = 16;

/// One connection.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) id: ConnectionId,
    pub(crate) life: Arc<Life>,
    /// The address of this node that the client came to.
    pub(crate) local: IpAddr,
    /// The client's own, for the log.
    pub(crate) peer: String,
    /// Room for the named pipes that are opened through it.
    pub(crate) pipes: Arc<tokio::sync::Semaphore>,
    negotiated: OnceLock<Negotiated>,
    /// The hash over the exchange so far, of 3.1.1.
    pub(crate) preauth: Mutex<PreauthHash>,
    pub(crate) setups: Mutex<BTreeMap<SessionId, Setup>>,
    /// What the sessions that have ended here last signed with: that they have ended is said under their signature.
    past: Mutex<VecDeque<(SessionId, Arc<Signer>)>>,
    inbound: Inbound,
    room: Room,
    /// Since when it is without a session, if it is.
    alone_since: Mutex<Instant>,
    /// Ends when the last request that changes names is done or waits.
    names: Mutex<Option<CancellationToken>>,
    /// Each ends when a frame is answered, or waits.
    unanswered: Mutex<Vec<CancellationToken>>,
    outstanding: Mutex<Outstanding>,
    async_last: AtomicU64,
    outgoing: mpsc::Sender<Outgoing>,
    /// Frames that wait for the socket, or are being handed over: none may overtake them.
    queued: Mutex<usize>,
    sender: Arc<Sender>,
    ended: CancellationToken,
    /// Whether the client's machine is to be taken for one that acknowledges nothing any more.
    unacknowledged: AtomicBool,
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
}

/// A logon that has begun.
#[derive(Debug)]
pub(crate) struct Setup {
    pub(crate) acceptor: Acceptor,
    pub(crate) preauth: PreauthHash,
}

/// A frame that waits for the socket, and the room that it takes until it is sent.
#[derive(Debug)]
struct Outgoing {
    frame: Vec<u8>,
    /// How much of it was sent already.
    sent: usize,
    _held: Option<Held>,
}

impl Outgoing {
    fn unsent(&self) -> &[u8] {
        self.frame.get(self.sent..).unwrap_or_default()
    }
}

impl Connection {
    fn new(life: &Arc<Life>, (local, peer): (IpAddr, &str), outgoing: mpsc::Sender<Outgoing>, sender: Arc<Sender>) -> Connection {
        let limits = &life.config.limits;
        Connection {
            id: life.next_connection(),
            life: Arc::clone(life),
            local,
            peer: peer.to_owned(),
            pipes: Arc::new(tokio::sync::Semaphore::new(crate::dcerpc::PIPES_PER_CONNECTION_MAX)),
            negotiated: OnceLock::new(),
            preauth: Mutex::new(PreauthHash::new()),
            setups: Mutex::default(),
            past: Mutex::default(),
            inbound: Inbound::new(limits.credits_max),
            room: Room::new(limits.in_flight_bytes_max),
            alone_since: Mutex::new(Instant::now()),
            names: Mutex::default(),
            unanswered: Mutex::default(),
            outstanding: Mutex::default(),
            async_last: AtomicU64::new(0),
            outgoing,
            queued: Mutex::default(),
            sender,
            ended: CancellationToken::new(),
            unacknowledged: AtomicBool::new(false),
        }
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
        let said = self.negotiated().map_or(0, |negotiated| negotiated.capabilities);
        self.is_3x() && Capabilities::from_bits_retain(said).contains(Capabilities::MULTI_CHANNEL)
    }

    /// How far it has come.
    fn phase(&self) -> Phase {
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

    fn alone_since(&self) -> Instant {
        *self.alone_since.lock()
    }

    /// Counts what the client was refused.
    pub(crate) fn refuse(&self, refusal: Refusal, why: &str) {
        self.life.refusals.note(refusal, &self.peer, why);
    }

    /// Notes what was negotiated; false if something was before.
    pub(crate) fn set_negotiated(&self, negotiated: Negotiated) -> bool {
        self.negotiated.set(negotiated).is_ok()
    }

    /// Drops the connection, and everything that waits to be sent.
    pub(crate) fn end(&self) {
        self.ended.cancel();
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
            .is_ok_and(|prefix| self.queue_behind(&mut self.queued(), ([&prefix, message].concat(), 0), None).is_ok());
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

    /// Sends a message: at once, as far as the socket takes it and nothing waits for that, and the rest behind what waits.
    fn send_frame(&self, message: Vec<u8>, held: Option<Held>) -> Result<(), Undelivered> {
        let prefix = frame::prefix(message.len()).map_err(|_| Undelivered)?;
        let mut queued = self.queued();
        let mut sent = 0;
        if *queued == 0 {
            sent = self.sender.try_send(&[IoSlice::new(&prefix), IoSlice::new(&message)]).map_err(|_| {
                self.end();
                Undelivered
            })?;
        }
        if sent == prefix.len() + message.len() {
            self.life.buffers.give_back(message);
            return Ok(());
        }
        let rest = match sent.checked_sub(prefix.len()) {
            Some(sent) => (message, sent),
            None => ([&prefix, message.as_slice()].concat(), sent),
        };
        self.queue_behind(&mut queued, rest, held)
    }

    fn queued(&self) -> MutexGuard<'_, usize> {
        self.queued.lock()
    }

    /// Notes that so many frames were handed over.
    fn note_sent(&self, frames: usize) {
        *self.queued() -= frames;
    }

    /// Puts a frame, of which so many bytes were sent already, behind what waits for the socket. A client that has not read so many ends here.
    fn queue_behind(&self, queued: &mut usize, (frame, sent): (Vec<u8>, usize), held: Option<Held>) -> Result<(), Undelivered> {
        let sent = self.outgoing.try_send(Outgoing { frame, sent, _held: held });
        *queued += usize::from(sent.is_ok());
        if let Err(error) = &sent {
            if matches!(error, mpsc::error::TrySendError::Full(_)) && !self.has_ended() {
                self.refuse(Refusal::Stall, "the client does not read its responses: the send queue is full");
            }
            self.end();
        }
        sent.map_err(|_| Undelivered)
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

    fn past_signer(&self, id: SessionId) -> Option<Arc<Signer>> {
        let past = self.past.lock();
        past.iter().find(|(past, _)| *past == id).map(|(_, signer)| Arc::clone(signer))
    }

    fn grant_credits(&self, asked: u16) -> u16 {
        self.inbound.grant(asked)
    }

    /// What a request has to wait for, and what those behind it wait for: a request that changes names holds up what comes behind it until it is
    /// done or waits itself, so that a client finds names as it has left them.
    fn order(&self, changes_names: bool, held: Held) -> (Option<CancellationToken>, Underway) {
        let mut names = self.names.lock();
        let before = names.clone();
        let own = changes_names.then(|| names.insert(CancellationToken::new()).clone().drop_guard());
        (before, Underway { held, names: own, unanswered: None })
    }

    /// Notes that a frame begins to be carried out: what waits for its turn can have broken nothing yet (smb2.lease.rename_wait).
    fn note_begun(&self, underway: &mut Underway) {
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
struct Underway {
    /// What the frame takes of the connection's room.
    held: Held,
    /// Held while it changes names: what comes behind it waits for that.
    names: Option<DropGuard>,
    /// Held until it is answered or waits: breaks wait for that.
    unanswered: Option<DropGuard>,
}

/// The client is gone, or does not read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Undelivered;
