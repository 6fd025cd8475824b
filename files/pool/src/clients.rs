//! Connections to pool addresses, and how they end when their address moves.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;

use files::Service;
use files::budget::OF_CONNECTION;
use nix::ifaddrs::getifaddrs;
use nix::sys::socket::{SockaddrStorage, setsockopt, sockopt};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::datagrams::socket_address;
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
    /// Lets a new connection be closed even after its address has left the machine. Returns the
    /// descriptors that the connection takes: the pool keeps a second one for its addresses.
    pub fn note_accepted(&self, stream: &TcpStream) -> u64 {
        if stream.local_addr().is_ok_and(|local| !self.has_address(local.ip().to_canonical())) {
            return 1;
        }
        if let Err(error) = setsockopt(stream, sockopt::IpTransparent, &true) {
            tracing::debug!(%error, "a client may not learn that the node has closed its connection");
        }
        OF_CONNECTION
    }

    fn has_address(&self, ip: IpAddr) -> bool {
        self.addresses().iter().any(|address| address.ip == ip)
    }

    /// The token that is cancelled when an address leaves this node. None if it has left, or is
    /// leaving. An address outside the pool never leaves.
    pub fn departure_of(&self, ip: IpAddr) -> Option<CancellationToken> {
        let holdings = self.holdings.borrow();
        match holdings.held.get(&ip) {
            Some((_, handover)) => Some(handover.leaving.clone()).filter(|leaving| !leaving.is_cancelled()),
            None => (!(holdings.given_up.contains(&ip) && self.has_address(ip))).then(CancellationToken::new),
        }
    }

    /// True if the clients of an address come to a server of this node that listens on `listen`.
    pub fn is_reached_at(&self, ip: IpAddr, listen: IpAddr) -> bool {
        if self.has_address(ip) {
            return self.holdings.borrow().held.contains_key(&ip) && self.departure_of(ip).is_some();
        }
        let is_wanted = |address: SockaddrStorage| socket_address(&address).is_some_and(|address| address.ip() == ip);
        let is_on_machine = || getifaddrs().is_ok_and(|mut all| all.any(|link| link.address.is_some_and(is_wanted)));
        listen == ip || listen.is_unspecified() && is_on_machine()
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
            let has_held = self.holdings.borrow().given_up.contains(&local.ip());
            if has_held && self.has_address(local.ip()) {
                // The kernel has accepted the connection just before the address left. No other
                // node knows the connection, so its client would wait until its own timeout.
                reset(&stream);
                return Ok(());
            }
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
