//! One TCP connection: reads records (RFC 5531, 11), answers each request in a task of its own, and carries callbacks.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use files::budget::MemoryAccount;
use files::{Origin, Protocol};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{Mutex, Semaphore, oneshot};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::gss::TOKEN_BYTES_MAX;
use crate::life::Life;
use crate::onc::{self, Call};
use crate::request::Request;
use crate::session::{RECORD_BYTES_MAX, SLOTS_MAX, SessionId};
use crate::v3::PORTMAP_PORT;
use crate::xdr::{Reader, Writer, word};

pub(crate) const LAST_FRAGMENT: u32 = 1 << 31;
/// The longest record of a machine that no share admits. It only gets a refusal.
const STRANGER_BYTES_MAX: usize = 4096;
/// The memory of a request's task and of a short reply.
pub(crate) const REQUEST_BYTES: usize = 16 << 10;
/// How long a client may take to read a reply, and a machine that no share admits to send a request.
const PATIENCE: Duration = Duration::from_secs(30);

/// The two ends of a connection.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) client: SocketAddr,
    pub(crate) server: IpAddr,
    pub(crate) server_port: u16,
    pub(crate) has_connection: bool,
    pub(crate) origin: Origin,
    pub(crate) memory: MemoryAccount,
    /// The address moves, so no request should wait for other clients any more.
    pub(crate) hurry: CancellationToken,
    /// The sessions that the client has used on this connection.
    pub(crate) sessions: parking_lot::Mutex<BTreeSet<SessionId>>,
    write: Weak<Mutex<OwnedWriteHalf>>,
    /// The callbacks that wait for their replies, by xid. None once the server reads no more.
    calls: parking_lot::Mutex<Option<BTreeMap<u32, oneshot::Sender<Reader>>>>,
}

impl Peer {
    fn new(client: SocketAddr, server: SocketAddr, write: Weak<Mutex<OwnedWriteHalf>>) -> Peer {
        let (origin, calls) = (Origin::new(Protocol::Nfs, client.ip()), Some(BTreeMap::new()).into());
        let (memory, (hurry, sessions)) = (MemoryAccount::new(Arc::clone(&origin.client)), Default::default());
        Peer {
            client,
            server: server.ip(),
            server_port: server.port(),
            has_connection: true,
            origin,
            memory,
            hurry,
            sessions,
            write,
            calls,
        }
    }

    /// The ends of a datagram, or of a call that the node repeats for a client.
    pub(crate) fn without_connection(client: SocketAddr, server: SocketAddr, leaving: CancellationToken) -> Peer {
        Peer { has_connection: false, hurry: leaving, calls: None.into(), ..Peer::new(client, server, Weak::new()) }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.calls.lock().is_some()
    }

    /// Sends a callback, and returns its reply behind the xid and the type. None if the client has not answered in time.
    pub(crate) async fn call(&self, xid: u32, record: Vec<u8>, limit: Duration) -> Option<Reader> {
        let (answer, answered) = oneshot::channel();
        self.calls.lock().as_mut()?.insert(xid, answer);
        let sent = send(&*self.write.upgrade()?, record).await;
        let reply = if sent.is_ok() { timeout(limit, answered).await.ok() } else { None };
        self.calls.lock().as_mut()?.remove(&xid);
        reply?.ok()
    }

    /// True if the record is a reply. It goes to its callback then, unless that has given up.
    fn takes_reply(&self, mut record: Reader) -> bool {
        let (Ok(xid), Ok(1)) = (record.u32(), record.u32()) else { return false };
        if let Some(answer) = self.calls.lock().as_mut().and_then(|calls| calls.remove(&xid)) {
            answer.send(record).unwrap_or_default();
        }
        true
    }
}

/// Serves a connection until it ends, its address is `leaving`, or the incarnation has ended. Returns the step that closes the socket.
pub(crate) async fn serve(stream: TcpStream, life: &Arc<Life>, leaving: CancellationToken) -> impl FnOnce() + use<> {
    let canonical = |end: SocketAddr| SocketAddr::new(end.ip().to_canonical(), end.port());
    let ends = stream.set_nodelay(true).and_then(|()| Ok((canonical(stream.peer_addr()?), canonical(stream.local_addr()?))));
    let (read, write) = stream.into_split();
    let (write, stop) = (Arc::new(Mutex::new(write)), life.ended.child_token());
    if let Ok((client, server)) = ends {
        let (peer, under_way) =
            (Arc::new(Peer::new(client, server, Arc::downgrade(&write))), Arc::new(Semaphore::new(SLOTS_MAX as usize)));
        tokio::select! {
            Err(error) = answer_all(BufReader::new(read), &write, (life, &peer), (&under_way, &stop)) => {
                tracing::debug!(%client, %error, "an NFS connection has ended");
            }
            () = leaving.cancelled() => {}
            () = stop.cancelled() => {}
        }
        peer.calls.lock().take();
        if leaving.is_cancelled() {
            // The replies that are under way spare the client from repeating requests at a node that has no reply cache.
            peer.hurry.cancel();
            drop(under_way.acquire_many(SLOTS_MAX).await);
            life.detach_from(server.ip()).await;
        }
    }
    // Requests that are still under way keep the socket until they end.
    move || drop(write)
}

async fn answer_all(
    mut read: BufReader<OwnedReadHalf>,
    write: &Arc<Mutex<OwnedWriteHalf>>,
    (life, peer): (&Arc<Life>, &Arc<Peer>),
    (under_way, stop): (&Arc<Semaphore>, &CancellationToken),
) -> io::Result<()> {
    // Each operation checks the address again, for its own share.
    let refusal = life.refusal_of(peer.client);
    // rpc.gssd shows a ticket on a connection of its own, from a port that needs no privilege.
    let may_log_on = life.exports_any_to(peer.client) && life.kerberos_domain().is_some();
    let of_stranger = STRANGER_BYTES_MAX + if may_log_on { TOKEN_BYTES_MAX } else { 0 };
    let (most, silence_max) =
        if refusal.is_some() { (of_stranger, PATIENCE) } else { (RECORD_BYTES_MAX as usize, life.config.lease_time * 2) };
    loop {
        let turn = Arc::clone(under_way).acquire_owned().await.map_err(io::Error::other)?;
        let mark = timeout(silence_max, read.read_u32()).await??;
        // A record in several fragments does not tell its length.
        let expected = if mark & LAST_FRAGMENT == 0 { most } else { most.min((mark & !LAST_FRAGMENT) as usize) };
        let memory = peer.memory.for_request(expected + REQUEST_BYTES).await;
        let record = timeout(silence_max, read_record(&mut read, mark, most)).await??;
        let (length, mut reader) = (record.len(), Reader::new(record));
        if refusal.is_none() && peer.takes_reply(reader.clone()) {
            continue;
        }
        let call = Call::decode(&mut reader).ok_or(io::ErrorKind::InvalidData)?;
        let is_for_anybody = |call: &Call| match call.of_v3 {
            Some(procedure) => procedure.is_open_to_stranger(life, peer.client),
            None => call.is_null && may_log_on,
        };
        if let (Ok(call), Some(_)) = (&call, refusal)
            && !is_for_anybody(call)
            // An operator may have admitted the client since it has connected.
            && let Some(why) = life.refusal_of(peer.client)
        {
            tracing::info!(client = %peer.client, "refusing an NFS client: {why}");
            send(write, onc::refusal(call.xid)).await?;
            return Err(io::Error::other(why));
        }
        let request = match call {
            Ok(Call { xid, of_v3: None, .. }) if peer.server_port == PORTMAP_PORT => Request::Answered(onc::no_program(xid)),
            Ok(call) => Request::check(life, peer, call, &reader)?,
            Err(reply) => Request::Answered(reply),
        };
        let (write, life, peer, stop) = (Arc::clone(write), Arc::clone(life), Arc::clone(peer), stop.clone());
        // The task outlives the connection, so that the client finds the reply in its slot.
        tokio::spawn(async move {
            let Some((reply, of_reply)) = request.answer(life, Arc::clone(&peer), reader, length).await else {
                // A client sends its unanswered requests again on a new connection. The pool ends
                // the connection of an address that moves.
                if !peer.hurry.is_cancelled() {
                    stop.cancel();
                }
                return;
            };
            // A long reply has its own memory charge, which replaces the request's.
            let memory = of_reply.unwrap_or(memory);
            if send(&write, reply).await.is_err() {
                stop.cancel();
            }
            drop((turn, memory));
        });
    }
}

/// Reads a record whose first fragment has this mark.
async fn read_record(read: &mut BufReader<OwnedReadHalf>, mut mark: u32, most: usize) -> io::Result<Bytes> {
    let mut record = Vec::new();
    loop {
        let end = record.len() + (mark & !LAST_FRAGMENT) as usize;
        if end > most {
            return Err(io::Error::other(format!("the client has sent a record of more than {most} bytes")));
        }
        record.reserve(end - record.len());
        while record.len() < end {
            if (&mut *read).take((end - record.len()) as u64).read_buf(&mut record).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        if mark & LAST_FRAGMENT != 0 {
            return Ok(record.into());
        }
        mark = read.read_u32().await?;
    }
}

async fn send(write: &Mutex<OwnedWriteHalf>, mut reply: Vec<u8>) -> io::Result<()> {
    reply.patch(0, LAST_FRAGMENT | word(reply.len() - 4));
    let mut write = write.lock().await;
    let sent = timeout(PATIENCE, write.write_all(&reply)).await;
    if sent.is_err() {
        // No further reply may follow a part of this one.
        write.shutdown().await?;
    }
    sent?
}
