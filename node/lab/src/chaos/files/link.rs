//! A TCP connection that carries whole messages. SMB and ONC RPC both put a length before each.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use rand::seq::SliceRandom as _;
use rustix::io::Errno;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// How long a client waits for a machine that may be cut off.
const CONNECT_WITHIN: Duration = Duration::from_secs(2);
const PREFIX_BYTES: usize = 4;

/// The connections of all clients of a run.
#[derive(Debug, Default)]
pub(super) struct OpenLinks(Mutex<Vec<Weak<TcpStream>>>);

impl OpenLinks {
    pub(super) async fn connect(&self, address: SocketAddr) -> io::Result<Link> {
        let stream = Arc::new(timeout(CONNECT_WITHIN, TcpStream::connect(address)).await??);
        stream.set_nodelay(true)?;
        if rand::random() {
            // This connection ends with a reset, and not with a FIN.
            rustix::net::sockopt::set_socket_linger(&stream, Some(Duration::ZERO))?;
        }
        let mut all = self.0.lock();
        all.retain(|stream| stream.strong_count() > 0);
        all.push(Arc::downgrade(&stream));
        Ok(Link { stream, inbox: Vec::new() })
    }

    /// Resets each connection, at a random moment within `time`. Both of its ends see an error.
    pub(super) async fn reset(&self, time: Duration) -> Result<(), Errno> {
        let mut all = self.0.lock().clone();
        all.shuffle(&mut rand::rng());
        let pause = time / u32::try_from(all.len().max(1)).unwrap_or(u32::MAX);
        for stream in all {
            if let Some(stream) = stream.upgrade() {
                rustix::net::connect_unspec(&stream)?;
            }
            sleep(pause).await;
        }
        Ok(())
    }
}

#[derive(Debug)]
pub(super) struct Link {
    stream: Arc<TcpStream>,
    /// Received bytes that no caller has taken yet.
    inbox: Vec<u8>,
}

impl Link {
    /// Sends a message. `mark` has the bits that the protocol sets beside the length.
    pub(super) async fn send(&self, mark: u32, message: &[u8]) -> io::Result<()> {
        let length = u32::try_from(message.len()).map_err(io::Error::other)?;
        let frame = [&(mark | length).to_be_bytes(), message].concat();
        let mut rest = frame.as_slice();
        while !rest.is_empty() {
            self.stream.writable().await?;
            match self.stream.try_write(rest) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                written => rest = &rest[written?..],
            }
        }
        Ok(())
    }

    /// The next message of the server. A caller that stops waiting loses no bytes.
    pub(super) async fn receive(&mut self) -> io::Result<Vec<u8>> {
        loop {
            if let Some(&[_, high, middle, low]) = self.inbox.first_chunk() {
                let end = PREFIX_BYTES + u32::from_be_bytes([0, high, middle, low]) as usize;
                if self.inbox.len() >= end {
                    let message = self.inbox[PREFIX_BYTES..end].to_vec();
                    self.inbox.drain(..end);
                    return Ok(message);
                }
            }
            self.stream.readable().await?;
            self.fill_inbox()?;
        }
    }

    /// True if the connection has ended while the client was idle.
    pub(super) fn has_ended(&mut self) -> bool {
        self.fill_inbox().is_err()
    }

    fn fill_inbox(&mut self) -> io::Result<()> {
        self.inbox.reserve(4096);
        match self.stream.try_read_buf(&mut self.inbox) {
            Ok(0) => Err(io::ErrorKind::UnexpectedEof.into()),
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}
