//! Connections to pool addresses, and how they end when their address moves.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;

use files::Service;
use files::budget::OF_CONNECTION;
use nix::sys::socket::{setsockopt, sockopt};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{Pool, RESET_WITHIN};

/// A client's connection to a pool address.
#[derive(Debug)]
pub struct Client {
    pub(super) local: SocketAddr,
    pub(super) peer: SocketAddr,
    /// A second descriptor of its socket.
    pub socket: OwnedFd,
}

/// The steps in which the connections of one address end.
#[derive(Debug, Clone, Default)]
pub(super) struct Handover {
    /// The server takes no further request.
    pub(super) leaving: CancellationToken,
    /// Each connection until the table knows that it has ended.
    pub(super) serving: TaskTracker,
    /// The next node has had its time, so the sockets are reset.
    pub(super) moved: CancellationToken,
}

/// Resets a TCP connection, however many descriptors it has.
pub fn reset(socket: impl AsFd) {
    // It may have ended already.
    rustix::net::connect_unspec(socket).ok();
}

impl Pool {
    /// The descriptors that a connection takes. The pool keeps a second one of each connection to its addresses.
    #[doc(hidden)]
    pub fn descriptors_of(&self, stream: &TcpStream) -> u64 {
        let is_elsewhere = |local: SocketAddr| self.addresses().iter().all(|address| address.ip != local.ip().to_canonical());
        if stream.local_addr().is_ok_and(is_elsewhere) { 1 } else { OF_CONNECTION }
    }

    /// Serves a connection until its address moves. One to another address is served until `closing`.
    ///
    /// `serve` reads no further request once its token is cancelled. It returns the step that shuts the socket down.
    pub async fn serve<F: Future<Output = impl FnOnce()>>(
        &self,
        stream: TcpStream,
        service: &Service,
        closing: CancellationToken,
        serve: impl FnOnce(TcpStream, CancellationToken) -> F,
    ) -> io::Result<()> {
        let canonical = |end: SocketAddr| SocketAddr::new(end.ip().to_canonical(), end.port());
        let (local, peer) = (canonical(stream.local_addr()?), canonical(stream.peer_addr()?));
        let handover = self.holdings.borrow().held.get(&local.ip()).map(|(_, handover)| handover.clone());
        let Some(Handover { leaving, serving, moved }) = handover else {
            let shut_down = serve(stream, closing).await;
            shut_down();
            return Ok(());
        };
        // The address expires before the server's life does. A client that caches must still learn of the end of its connection.
        setsockopt(&stream, sockopt::IpTransparent, &true)?;
        let client = Arc::new(Client { local, peer, socket: stream.as_fd().try_clone_to_owned()? });
        let mut number = 0;
        self.holdings.send_modify(|holdings| {
            holdings.client_last += 1;
            number = holdings.client_last;
            holdings.clients.insert(number, Arc::clone(&client));
        });
        let shut_down = serving.track_future(serve(stream, leaving.clone())).await;
        if leaving.is_cancelled() || !service.allows() {
            tokio::time::timeout(RESET_WITHIN, moved.cancelled()).await.ok();
            reset(&client.socket);
        }
        shut_down();
        self.holdings.send_modify(|holdings| drop(holdings.clients.remove(&number)));
        Ok(())
    }
}
