//! The same network for streams of bytes, which gRPC runs over. As with TCP what is sent arrives in order, late where it got lost, and where a
//! link is cut it waits.

use std::io::{self, ErrorKind};
use std::time::Duration;

use futures::{FutureExt, Stream, StreamExt};
use rpc::{Connection, Dialer};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, duplex, split};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::DropGuard;

use super::{Life, Net};

/// Bytes that may be under way in one direction.
const WINDOW: usize = 64 << 10;
/// Connections that may wait for a node to accept them.
const BACKLOG: usize = 64;
/// After this time what got lost is sent again.
const RETRANSMISSION: Duration = Duration::from_millis(200);

/// Where a node takes connections.
#[derive(Debug)]
pub(super) struct Listener {
    pub(super) life: Life,
    accepts: mpsc::Sender<DuplexStream>,
    _serving: DropGuard,
}

impl Net {
    /// Makes the connections of one life of a node, or of somebody else who has no other life.
    pub fn dialer(&self, from: Life) -> Dialer {
        let net = self.clone();
        Dialer::new(move |address, _node| {
            let dial = net.clone().dial(from, address.to_owned());
            async move { dial.await.map(|connection| Box::new(connection) as Connection) }.boxed()
        })
    }

    /// The connections to a node at this address. Once it is gone there are no more, and `serving` is dropped.
    pub fn listen(&self, life: Life, address: String, serving: DropGuard) -> impl Stream<Item = io::Result<DuplexStream>> + use<> {
        let (accepts, accepted) = mpsc::channel(BACKLOG);
        self.shared.state.lock().listeners.insert(address, Listener { life, accepts, _serving: serving });
        ReceiverStream::new(accepted).map(Ok)
    }

    fn listener(&self, address: &str) -> io::Result<(Life, mpsc::Sender<DuplexStream>)> {
        let state = self.shared.state.lock();
        let found = state.listeners.get(address).map(|listener| (listener.life, listener.accepts.clone()));
        found.ok_or_else(|| ErrorKind::ConnectionRefused.into())
    }

    async fn dial(self, from: Life, address: String) -> io::Result<DuplexStream> {
        let (to, _) = self.listener(&address)?;
        self.pass(from.0, to.0).await;
        let (to, accepts) = self.listener(&address)?;
        let (near, from_near) = duplex(WINDOW);
        let (far, from_far) = duplex(WINDOW);
        accepts.try_send(far).map_err(|_| ErrorKind::ConnectionRefused)?;
        tokio::spawn(self.clone().carry((from, from_near), (to, from_far)));
        self.pass(to.0, from.0).await;
        Ok(near)
    }

    /// Carries what both ends send, until one of them closes the connection, or it breaks.
    async fn carry(self, (near, near_end): (Life, DuplexStream), (far, far_end): (Life, DuplexStream)) {
        let (from_near, to_near) = split(near_end);
        let (from_far, to_far) = split(far_end);
        tokio::select! {
            biased;
            () = self.reset(near, far) => {}
            () = self.convey(near, far, from_near, to_far) => {}
            () = self.convey(far, near, from_far, to_near) => {}
        }
    }

    /// Waits until one of the two is dead, and its machine says so: one without power says nothing.
    async fn reset(&self, near: Life, far: Life) {
        let mut changes = self.shared.changes.subscribe();
        while !self.has_ended(near) && !self.has_ended(far) {
            // The sender lives as long as the network does.
            changes.changed().await.ok();
        }
        let says_so = self.shared.state.lock().dice.chance(0.5);
        if !says_so {
            std::future::pending::<()>().await;
        }
    }

    async fn convey(&self, from: Life, to: Life, mut sent: impl AsyncRead + Unpin, mut heard: impl AsyncWrite + Unpin) {
        let mut bytes = vec![0; WINDOW];
        loop {
            let count = sent.read(&mut bytes).await.unwrap_or(0);
            if self.loses() {
                tokio::time::sleep(RETRANSMISSION).await;
            }
            self.pass(from.0, to.0).await;
            if self.has_ended(from) || self.has_ended(to) {
                // Not even the end of the connection.
                std::future::pending::<()>().await;
            }
            if count == 0 || self.breaks() || heard.write_all(&bytes[..count]).await.is_err() {
                return;
            }
        }
    }

    fn has_ended(&self, (node, life): Life) -> bool {
        self.shared.state.lock().ended.get(&node).is_some_and(|last| life <= *last)
    }
}
