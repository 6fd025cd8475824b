//! The socket: frames in, frames out.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use futures::FutureExt as _;
use rustix::io::ioctl_fionread;
use tokio::io::{AsyncReadExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

use super::room::Held;
use super::tcp::{self, Sender};
use super::{Connection, OUTGOING_MAX, Outgoing};
use crate::inbound::{MESSAGE_OVERHEAD, Violation};
use crate::life::Life;
use crate::limits::Refusal;
use crate::wire::frame::{PREFIX_LENGTH, message_length};

/// The longest message of a client that has not logged on: a logon of NTLM is far below it.
const FIRST_MESSAGE_BYTES_MAX: usize = 64 << 10;
/// Bytes that are read from the socket at once: enough for most requests with their prefix. The rest of a longer one goes straight into its own buffer.
const READ_AT_ONCE: usize = 4 << 10;
/// Frames that are written at once.
const FRAMES_AT_ONCE: usize = 64;
/// How long a connection that ends in order waits for the responses to its last requests.
const FINISH_WITHIN: Duration = Duration::from_millis(800);

/// Why a connection ends.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ending {
    /// The client has closed it, or the network has.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// What came can not be answered (MS-SMB2 3.3.5.2).
    #[error("the client violates the protocol: {0}")]
    Protocol(String),
    /// The client's NEGOTIATE has no dialect of SMB 2.
    #[error("the client offers only SMB 1, which is not served; set the client to SMB 2 or 3")]
    OnlySmb1,
    /// Nobody has logged on for as long as that may be.
    #[error("the client did not log on in time")]
    Alone,
    /// A frame has not arrived for as long as that may take.
    #[error("the client did not send the rest of a frame in time")]
    Half,
}

impl From<Violation> for Ending {
    fn from(violation: Violation) -> Ending {
        Ending::protocol(violation)
    }
}

impl Ending {
    pub(super) fn protocol(why: impl std::fmt::Display) -> Ending {
        Ending::Protocol(format!("{why}"))
    }

    /// What the client was refused, if that is why.
    fn refusal(&self) -> Option<Refusal> {
        match self {
            Ending::Io(_) => None,
            Ending::Protocol(_) | Ending::OnlySmb1 => Some(Refusal::Protocol),
            Ending::Alone => Some(Refusal::WithoutSession),
            Ending::Half => Some(Refusal::FrameTime),
        }
    }
}

/// Serves one connection until either end has enough of it.
///
/// After `leaving` it answers the requests that it has begun, and reads no other. Then the socket stays open until the caller shuts it down, so that the
/// client comes back only when the table knows of the end.
pub(crate) async fn serve(stream: TcpStream, life: Arc<Life>, leaving: CancellationToken) -> Arc<Sender> {
    // Answers are short, and waited for.
    stream.set_nodelay(true).ok();
    if let Err(error) = tcp::probe(&stream, life.config.limits.unreachable_max) {
        tracing::warn!(%error, "cannot enable TCP keepalive; if this client becomes unreachable, its files stay open");
    }
    let peer = stream.peer_addr().map_or_else(|_| "unknown".to_owned(), |peer| peer.to_string());
    let local = stream.local_addr().map_or(life.config.listen.ip(), |local| local.ip().to_canonical());
    let (read, write) = stream.into_split();
    let (outgoing, queue) = mpsc::channel(OUTGOING_MAX);
    let sender = Arc::new(Sender::new(write, &life.config.limits, &life.queues));
    let connection = Arc::new(Connection::new(&life, (local, &peer), outgoing, Arc::clone(&sender)));
    tracing::debug!(connection = %connection.id, peer, "connected");
    life.add_connection(&connection);
    let writer = tokio::spawn(write_frames(queue, Arc::clone(&sender), Arc::clone(&connection), leaving.clone()));
    // On its own: a host that hangs may hold it up, and the connection ends all the same.
    let mut reader = tokio::spawn(read_frames(Arc::clone(&connection), read, leaving.child_token()));
    let ending = tokio::select! {
        // What has panicked was logged.
        ending = &mut reader => ending.ok().and_then(Result::err),
        () = connection.ended.cancelled() => None,
        // The client repeats a request that is not answered.
        () = leaving.cancelled().then(|()| sleep(FINISH_WITHIN)) => None,
    };
    reader.abort();
    let why = ending.as_ref().map_or_else(|| "dropped".to_owned(), ToString::to_string);
    tracing::debug!(connection = %connection.id, peer, why, "disconnected");
    if let Some(refusal) = ending.as_ref().and_then(Ending::refusal) {
        life.refusals.note(refusal, &peer, &why);
    }
    connection.end();
    life.lose_connection(connection.id).await;
    // The writer has ended with the connection, or has panicked, which was logged.
    writer.await.ok();
    sender
}

/// The receiving half of a client's socket.
type Incoming = BufReader<OwnedReadHalf>;

async fn read_frames(connection: Arc<Connection>, read: OwnedReadHalf, leaving: CancellationToken) -> Result<(), Ending> {
    let mut read = BufReader::with_capacity(READ_AT_ONCE, read);
    while let Some(next) = leaving.run_until_cancelled(next_frame(&connection, &mut read)).await {
        let (frame, held) = next?;
        // Nothing else is asked that would have to wait while the host is asked about this.
        let no_other = read.buffer().is_empty() && ioctl_fionread(read.get_ref().as_ref()).is_ok_and(|bytes| bytes == 0);
        let alone = no_other && !connection.has_requests();
        connection.receive(frame, held, alone).await?;
    }
    finish(&connection).await;
    Ok(())
}

/// Waits until each request is answered or waits for another client, and the responses are with the host.
async fn finish(connection: &Connection) {
    while connection.awaiting().is_some() || *connection.queued() > 0 {
        sleep(Duration::from_millis(1)).await;
    }
}

/// Reads a frame, as soon as there is room for it.
async fn next_frame(connection: &Connection, read: &mut Incoming) -> Result<(Bytes, Held), Ending> {
    let config = &connection.life.config;
    let mut prefix = [0; PREFIX_LENGTH];
    first_byte(connection, read, &mut prefix).await?;
    let begun = Instant::now();
    let until = begun + config.limits.frame_time_max;
    timeout_at(until, read.read_exact(&mut prefix[1..])).await.map_err(|_| Ending::Half)??;
    let transfer = usize::try_from(config.transfer_bytes_max).unwrap_or(usize::MAX);
    let length = message_length(prefix, transfer.saturating_add(MESSAGE_OVERHEAD)).map_err(Ending::protocol)?;
    if length > FIRST_MESSAGE_BYTES_MAX && !connection.life.has_session(connection.id) {
        return Err(Ending::protocol("an oversized message before logon"));
    }
    // The client can do nothing about how long this takes, but for reading what it is sent.
    let asked = Instant::now();
    let held = connection.room.take(length).await;
    let until = until + asked.elapsed();
    let buffers = &connection.life.buffers;
    let mut frame = buffers.take(length);
    timeout_at(until, read_message(read, &mut frame, length)).await.map_err(|_| Ending::Half)??;
    Ok((buffers.share(frame), held))
}

/// Reads so many bytes into an empty buffer.
async fn read_message(read: &mut Incoming, frame: &mut Vec<u8>, length: usize) -> io::Result<()> {
    while frame.len() < length {
        let missing = length - frame.len();
        if read.read_buf(&mut frame.limit(missing)).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(())
}

/// Waits for a frame to begin; not for ever, if nobody has logged on.
async fn first_byte(connection: &Connection, read: &mut Incoming, prefix: &mut [u8; PREFIX_LENGTH]) -> Result<(), Ending> {
    let limit = connection.life.config.limits.without_session_max;
    loop {
        let until = connection.alone_since() + limit;
        if Instant::now() >= until {
            if !connection.life.has_session(connection.id) {
                return Err(Ending::Alone);
            }
            // Looked at again when as much time has gone by.
            connection.note_without_session();
            continue;
        }
        tokio::select! {
            count = read.read(&mut prefix[..1]) => match count? {
                0 => return Err(Ending::Io(io::ErrorKind::UnexpectedEof.into())),
                _ => return Ok(()),
            },
            () = tokio::time::sleep_until(until) => {}
        }
    }
}

/// Writes what is to be sent, until the connection ends.
async fn write_frames(
    mut queue: mpsc::Receiver<Outgoing>,
    sender: Arc<Sender>,
    connection: Arc<Connection>,
    leaving: CancellationToken,
) {
    tokio::select! {
        biased;
        () = connection.ended.cancelled() => {}
        () = send_frames(&mut queue, &sender, &connection) => {}
        () = sender.until_stalled() => connection.refuse(Refusal::Stall, "the client has stopped reading its responses"),
    }
    connection.end();
    if !leaving.is_cancelled() {
        sender.shut_down();
    }
}

/// Sends as much at once as has gathered: two breaks of one entry reach the client together. Ends when nothing can be sent any more.
async fn send_frames(queue: &mut mpsc::Receiver<Outgoing>, sender: &Sender, connection: &Connection) {
    let mut frames = Vec::with_capacity(FRAMES_AT_ONCE);
    while queue.recv_many(&mut frames, FRAMES_AT_ONCE).await > 0 {
        let several = if frames.len() > 1 { frames.iter().map(Outgoing::unsent).collect::<Vec<_>>().concat() } else { Vec::new() };
        let bytes = frames.first().filter(|_| several.is_empty()).map_or(several.as_slice(), Outgoing::unsent);
        if sender.send(bytes).await.is_err() {
            return;
        }
        for outgoing in &mut frames {
            connection.life.buffers.give_back(std::mem::take(&mut outgoing.frame));
        }
        connection.note_sent(frames.len());
        // The room that they took is free from here on.
        frames.clear();
    }
}
