//! The further ports of NFS 3: port 111, by which clients find the server, and the UDP port for
//! MOUNT, NLM and NSM.
//!
//! Anybody can forge the sender of a datagram. So no reply has more bytes than its request, and only
//! an admitted address gets the result of an asynchronous request.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use pool::datagrams::{Datagrams, Sender};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;

use super::portmap::{OFFERS, PORTMAP_PORT, Transport};
use super::{Program, Request, rpcbind};
use crate::connection::Peer;
use crate::life::Life;
use crate::onc::{self, Call};
use crate::xdr::Reader;

/// How often the node tries a port that is taken, and checks its registrations. A restart of
/// rpcbind can lose them.
const CHECK_EVERY: Duration = Duration::from_secs(5);
const DATAGRAM_BYTES_MAX: usize = 4096;
/// The datagrams of one port that the node answers at a time. Clients send the others again.
const UNDER_WAY_MAX: usize = 256;
/// Of those, the datagrams of one address. A machine whose requests wait must not keep the others out.
const UNDER_WAY_PER_ADDRESS_MAX: usize = 32;
/// The pause after the host has failed to hand over a datagram.
const RETRY: Duration = Duration::from_millis(100);

type Lives = watch::Receiver<Option<Arc<Life>>>;

/// The ports stay open until this is dropped.
#[derive(Debug)]
pub(crate) struct Discovery(Arc<Ports>);

#[derive(Debug)]
struct Ports {
    /// The address of the NFS server.
    listen: SocketAddr,
    lives: Lives,
    stop: CancellationToken,
    /// True while rpcbind may name the node. The lock is held during each call of rpcbind.
    is_registered: Mutex<bool>,
    problem: Mutex<Option<String>>,
}

impl Discovery {
    /// `accept` serves the connections of a listener.
    pub(crate) fn start<F: Future<Output = ()> + Send + 'static>(
        listen: SocketAddr,
        lives: Lives,
        server_stop: &CancellationToken,
        accept: impl Fn(TcpListener) -> F + Send + Sync + 'static,
    ) -> Discovery {
        let stop = server_stop.child_token();
        let ports = Arc::new(Ports { listen, lives, stop, is_registered: false.into(), problem: None.into() });
        let own = Arc::clone(&ports);
        ports.spawn(async move { own.keep_open(accept).await });
        Discovery(ports)
    }

    /// The reason for which clients cannot find or notify the server.
    pub(crate) fn problem(&self) -> Option<String> {
        self.0.problem.lock().clone()
    }
}

impl Drop for Discovery {
    fn drop(&mut self) {
        self.0.stop.cancel();
        if std::mem::take(&mut *self.0.is_registered.lock())
            && let Err(error) = rpcbind::unregister(self.0.listen)
        {
            tracing::warn!(%error, "cannot remove the programs of NFS 3 from rpcbind");
        }
    }
}

impl Ports {
    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        tokio::spawn(self.stop.clone().run_until_cancelled_owned(work));
    }

    async fn keep_open<F: Future<Output = ()> + Send + 'static>(self: &Arc<Self>, accept: impl Fn(TcpListener) -> F) {
        let mut has_udp_port = false;
        let mut has_portmap_port = false;
        while !(has_udp_port && has_portmap_port) {
            let mut problem = None;
            if !has_udp_port {
                let opened = Datagrams::bind(self.listen).map(|socket| self.serve(socket, self.listen.port()));
                has_udp_port = opened.is_ok();
                problem =
                    opened.err().map(|error| format!("the node cannot open UDP port {} for NFS 3: {error}", self.listen.port()));
            }
            if !has_portmap_port {
                match self.open_mapper(&accept) {
                    Ok(()) => has_portmap_port = true,
                    Err(error) => problem = self.register(&error).await.or(problem),
                }
            }
            *self.problem.lock() = problem;
            tokio::time::sleep(CHECK_EVERY).await;
        }
    }

    fn open_mapper<F: Future<Output = ()> + Send + 'static>(self: &Arc<Self>, accept: impl Fn(TcpListener) -> F) -> io::Result<()> {
        // The node must not take the port while the host's rpcbind restarts.
        if self.is_registered.try_lock().is_none_or(|is_registered| *is_registered) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let address = SocketAddr::new(self.listen.ip(), PORTMAP_PORT);
        let listener = pool::listen(address)?;
        self.serve(Datagrams::bind(address)?, PORTMAP_PORT);
        self.spawn(accept(listener));
        tracing::info!(%address, "serving the port mapper for NFS 3");
        Ok(())
    }

    /// Registers with rpcbind, because the node cannot have port 111. Returns a warning.
    async fn register(self: &Arc<Self>, bind_error: &io::Error) -> Option<String> {
        let ports = Arc::clone(self);
        let register = move || {
            let mut is_registered = ports.is_registered.lock();
            if ports.stop.is_cancelled() {
                return Ok(Vec::new());
            }
            let taken = rpcbind::register(ports.listen);
            // Without an rpcbind, the next round takes the port.
            *is_registered = taken.is_ok();
            taken
        };
        let taken = match tokio::task::spawn_blocking(register).await.map_err(io::Error::other).and_then(|taken| taken) {
            Ok(taken) => taken,
            Err(error) => {
                return Some(format!(
                    "NFS 3 clients cannot find the node: it can neither open port {PORTMAP_PORT} ({bind_error}) nor reach rpcbind at {} ({error})",
                    rpcbind::SOCKET
                ));
            }
        };
        let consequence = |program: &Program| match program {
            Program::Nlm => "its lock manager gets the clients' locks: mount shares on this host only with NFS 4",
            Program::Nsm => "its rpc.statd gets the clients' reports of a reboot: stop rpc-statd.service",
            Program::Portmap | Program::Nfs | Program::Acl | Program::Mount => {
                "its own NFS server gets the clients' mounts: stop nfs-server.service"
            }
        };
        taken.first().map(|program| format!("the host's rpcbind names another server for NFS 3, so {}", consequence(program)))
    }

    fn serve(self: &Arc<Self>, socket: Datagrams, port: u16) {
        let ports = Arc::clone(self);
        let socket = Arc::new(socket);
        let under_way = Arc::new(Semaphore::new(UNDER_WAY_MAX));
        self.spawn(async move {
            let mut buffer = [0; DATAGRAM_BYTES_MAX];
            let mut senders: BTreeMap<IpAddr, Arc<()>> = BTreeMap::new();
            loop {
                let (length, sender) = match socket.receive(&mut buffer).await {
                    Ok(received) => received,
                    Err(error) => {
                        tracing::debug!(%error, "cannot receive a datagram for NFS 3");
                        tokio::time::sleep(RETRY).await;
                        continue;
                    }
                };
                let Some(life) = ports.lives.borrow().clone() else { continue };
                // Each datagram under way holds a reference to its sender's entry.
                senders.retain(|_, entry| Arc::strong_count(entry) > 1);
                let entry = senders.entry(sender.address.ip()).or_default();
                if Arc::strong_count(entry) > UNDER_WAY_PER_ADDRESS_MAX {
                    continue;
                }
                let Ok(permit) = Arc::clone(&under_way).try_acquire_owned() else { continue };
                let permit = (permit, Arc::clone(entry));
                let Some((peer, request)) = check(&life, sender, port, &buffer[..length]) else { continue };
                let socket = Arc::clone(&socket);
                tokio::spawn(async move {
                    if let Some(reply) = answer(life, peer, request, length).await
                        && let Err(error) = socket.answer(sender, &reply).await
                    {
                        tracing::debug!(client = %sender.address, %error, "cannot answer a datagram for NFS 3");
                    }
                    drop(permit);
                });
            }
        });
    }
}

/// Decodes a datagram. The error is the whole reply. None if the datagram gets none.
fn check(life: &Life, sender: Sender, port: u16, datagram: &[u8]) -> Option<(Peer, Result<Request, Vec<u8>>)> {
    let client = SocketAddr::new(sender.address.ip().to_canonical(), sender.address.port());
    let server = SocketAddr::new(sender.local().to_canonical(), port);
    let peer = Peer::without_connection(client, server, life.pool.departure_of(server.ip())?);
    let mut from = Reader::new(Bytes::copy_from_slice(datagram));
    let Call { xid, of_v3, auth, .. } = Call::decode(&mut from)?.ok()?;
    let procedure = of_v3?;
    let request = if procedure.program != Program::Portmap && !OFFERS.contains(&(procedure.program, Transport::Udp)) {
        Err(onc::no_program(xid))
    } else if !procedure.is_open_to_stranger(life, client) && life.refusal_of(client).is_some() {
        Err(onc::refusal(xid))
    } else {
        Request::check(life, &peer, xid, procedure, auth, from)
    };
    Some((peer, request))
}

/// The reply to a datagram of this length, if it gets one.
async fn answer(life: Arc<Life>, peer: Peer, request: Result<Request, Vec<u8>>, length: usize) -> Option<Vec<u8>> {
    let mut reply = match request {
        Ok(request) => Box::pin(request.answer(life, Arc::new(peer))).await?.0,
        Err(reply) => reply,
    };
    // A datagram has no record mark.
    let reply = reply.split_off(4);
    (reply.len() <= length).then_some(reply)
}
