//! Reads the frames of one connection, and begins their requests.

use std::io;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::BufMut as _;
use files::{STUCK_AFTER, worker_is_stuck};
use futures::FutureExt as _;
use parking_lot::Mutex;
use rpc::Ready;
use tokio::io::{AsyncReadExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

use super::{Frame, receive};
use crate::connection::Connection;
use crate::inbound::{MESSAGE_OVERHEAD, Violation};
use crate::life::Life;
use crate::limits::Refusal;
use crate::tcp::{self, Sender};
use crate::wire::frame::{PREFIX_LENGTH, message_length};

/// The longest message of a client that has not logged on: a logon of NTLM is far below it.
const FIRST_MESSAGE_BYTES_MAX: usize = 64 << 10;
/// Bytes that are read from the socket at once: enough for most requests with their prefix. The rest of a longer one goes straight into its own buffer.
const READ_AT_ONCE: usize = 4 << 10;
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
    let sender = Arc::new(Sender::new(write, &life.config.limits, &life.queues));
    let shared = (&life.config, &life.refusals, &life.buffers);
    let (connection, queue) = Connection::new(life.service.next_connection(), shared, (local, &peer), Arc::clone(&sender));
    let connection = Arc::new(connection);
    tracing::debug!(connection = %connection.id, peer, "connected");
    life.add_connection(&connection);
    let writer = tokio::spawn(Arc::clone(&connection).write_frames(queue, leaving.clone()));
    let start_reader = |read| {
        let idle = IdleSocket::default();
        (
            tokio::spawn(read_frames(Arc::clone(&life), Arc::clone(&connection), (read, Arc::clone(&idle)), leaving.child_token())),
            idle,
        )
    };
    let (mut reader, mut idle) = start_reader(BufReader::with_capacity(READ_AT_ONCE, read));
    let mut left = std::pin::pin!(leaving.cancelled().then(|()| sleep(FINISH_WITHIN)));
    let ending = loop {
        tokio::select! {
            // What has panicked was logged.
            ending = &mut reader => break ending.ok().and_then(Result::err),
            () = connection.until_ended() => break None,
            // The client repeats a request that is not answered.
            () = &mut left => break None,
            () = worker_is_stuck() => {}
        }
        // The reader waits for a local disk that hangs. Another one reads the client's further requests.
        let abandoned = idle.lock().take_if(|(since, _)| since.elapsed() >= STUCK_AFTER);
        if let Some((_, read)) = abandoned {
            (reader, idle) = start_reader(read);
        }
    };
    reader.abort();
    let why = ending.as_ref().map_or_else(|| "dropped".to_owned(), ToString::to_string);
    tracing::debug!(connection = %connection.id, peer, why, "disconnected");
    if let Some(refusal) = ending.as_ref().and_then(Ending::refusal) {
        life.refusals.note(refusal, &peer, &why);
    }
    // A load balancer cuts the connections to a node that is not ready, and a client leaves such a
    // node when its witness says so.
    if leaving.is_cancelled() || *life.pool.ready.borrow() != Ready::Yes {
        connection.hand_over();
    } else {
        connection.end();
    }
    life.lose_connection(connection.id).await;
    // The writer has ended with the connection, or has panicked, which was logged.
    writer.await.ok();
    sender
}

/// The receiving half of a client's socket.
type Incoming = BufReader<OwnedReadHalf>;

/// Where the reader leaves the socket while it begins a request, and since when.
type IdleSocket = Arc<Mutex<Option<(Instant, Incoming)>>>;

async fn read_frames(
    life: Arc<Life>,
    connection: Arc<Connection>,
    (mut read, idle): (Incoming, IdleSocket),
    leaving: CancellationToken,
) -> Result<(), Ending> {
    let mut last_waits = false;
    loop {
        let next = {
            let mut next = std::pin::pin!(leaving.run_until_cancelled(next_frame(&life, &connection, &mut read)));
            match futures::poll!(&mut next) {
                Poll::Pending => next.await,
                Poll::Ready(next) => {
                    if last_waits {
                        // The last request has woken a task that only this worker can run, and the next one may get stuck on a disk.
                        tokio::task::yield_now().await;
                    }
                    next
                }
            }
        };
        let Some(frame) = next.transpose()? else { break };
        let Some(mut chain) = receive(&life, &connection, frame).await? else { continue };
        // Requests begin here in the order in which they came, up to where they first wait. So a request that is followed by the CLOSE of its open has
        // found the open, and most requests to a local disk need no other task.
        *idle.lock() = Some((Instant::now(), read));
        last_waits = futures::poll!(&mut chain).is_pending();
        if last_waits {
            tokio::spawn(chain);
        }
        let Some((_, socket)) = idle.lock().take() else { return Ok(()) };
        read = socket;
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
async fn next_frame(life: &Life, connection: &Connection, read: &mut Incoming) -> Result<Frame, Ending> {
    let config = &life.config;
    let mut prefix = [0; PREFIX_LENGTH];
    first_byte(life, connection, read, &mut prefix).await?;
    let begun = Instant::now();
    let until = begun + config.limits.frame_time_max;
    timeout_at(until, read.read_exact(&mut prefix[1..])).await.map_err(|_| Ending::Half)??;
    let transfer = usize::try_from(config.transfer_bytes_max).unwrap_or(usize::MAX);
    let length = message_length(prefix, transfer.saturating_add(MESSAGE_OVERHEAD)).map_err(Ending::protocol)?;
    if length > FIRST_MESSAGE_BYTES_MAX && !life.has_session(connection.id) {
        return Err(Ending::protocol("an oversized message before logon"));
    }
    // The client can do nothing about how long this takes, but for reading what it is sent.
    let asked = Instant::now();
    let held = connection.room.take(length).await;
    let memory = connection.memory.for_request(length).await;
    let until = until + asked.elapsed();
    let buffers = &life.buffers;
    let mut frame = buffers.take(length);
    timeout_at(until, read_message(read, &mut frame, length)).await.map_err(|_| Ending::Half)??;
    Ok(Frame { bytes: buffers.share(frame), memory, held })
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
async fn first_byte(
    life: &Life,
    connection: &Connection,
    read: &mut Incoming,
    prefix: &mut [u8; PREFIX_LENGTH],
) -> Result<(), Ending> {
    let limit = life.config.limits.without_session_max;
    loop {
        let until = connection.alone_since() + limit;
        if Instant::now() >= until {
            if !life.has_session(connection.id) {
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
