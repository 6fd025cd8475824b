//! The node's own calls: to a client's lock manager, and to a port mapper.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use tokio::time::timeout;

use super::portmap::{self, Binding, PORTMAP_PORT, Transport};
use super::{Procedure, Program};
use crate::connection::{LAST_FRAGMENT, Peer};
use crate::onc::{AUTH_BYTES_MAX, AUTH_NONE};
use crate::status::Status;
use crate::xdr::{Reader, Writer, word};

/// The further lock requests of a process wait for a call to it, so a firewall must not hold it long.
const ANSWERED_WITHIN: Duration = Duration::from_secs(3);
/// A list of a host's programs is the longest reply.
const REPLY_BYTES_MAX: usize = 256 << 10;
const PORT_REPLY_BYTES_MAX: usize = 1024;

impl From<Status> for io::Error {
    fn from(_: Status) -> io::Error {
        io::ErrorKind::InvalidData.into()
    }
}

/// A call with its record mark.
pub(super) fn record_of(procedure: Procedure, arguments: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    out.u32(0).u32(rand::random()).u32(0).u32(2).u32(procedure.program.number()).u32(procedure.version).u32(procedure.number);
    out.u32(AUTH_NONE).u32(0).u32(AUTH_NONE).u32(0).fixed(arguments);
    out.patch(0, LAST_FRAGMENT | word(out.len() - 4));
    out
}

/// Makes room in a reply for the fragment with this mark, and returns that room.
pub(super) fn room_for(reply: &mut Vec<u8>, mark: u32) -> io::Result<&mut [u8]> {
    let start = reply.len();
    let end = start + (mark & !LAST_FRAGMENT) as usize;
    if end > REPLY_BYTES_MAX {
        return Err(io::ErrorKind::InvalidData.into());
    }
    reply.resize(end, 0);
    Ok(&mut reply[start..])
}

/// The results in a reply. It fails if the call was refused.
pub(super) fn results_of(reply: Vec<u8>) -> io::Result<Reader> {
    let mut from = Reader::new(reply.into());
    let _xid = from.u32()?;
    let is_accepted = [from.u32()?, from.u32()?] == [1, 0];
    if is_accepted {
        let _flavor = from.u32()?;
        from.bytes(AUTH_BYTES_MAX)?;
    }
    if is_accepted && from.u32()? == 0 { Ok(from) } else { Err(io::Error::other("the call was refused")) }
}

async fn connect(source: IpAddr, target: SocketAddr) -> io::Result<TcpStream> {
    let socket = if source.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.bind(SocketAddr::new(source, 0))?;
    socket.connect(target).await
}

async fn call(mut stream: TcpStream, procedure: Procedure, arguments: &[u8]) -> io::Result<Reader> {
    stream.write_all(&record_of(procedure, arguments)).await?;
    let mut reply = Vec::new();
    loop {
        let mark = stream.read_u32().await?;
        stream.read_exact(room_for(&mut reply, mark)?).await?;
        if mark & LAST_FRAGMENT != 0 {
            return results_of(reply);
        }
    }
}

async fn connect_datagrams(source: IpAddr, target: SocketAddr) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind((source, 0)).await?;
    socket.connect(target).await?;
    Ok(socket)
}

async fn ask_port_mapper(
    source: IpAddr,
    client: IpAddr,
    transport: Transport,
    version: u32,
    arguments: &[u8],
) -> io::Result<Reader> {
    let mapper = SocketAddr::new(client, PORTMAP_PORT);
    let procedure = Procedure { program: Program::Portmap, version, number: portmap::GET };
    if transport == Transport::Tcp {
        return call(connect(source, mapper).await?, procedure, arguments).await;
    }
    let socket = connect_datagrams(source, mapper).await?;
    socket.send(&record_of(procedure, arguments)[4..]).await?;
    let mut reply = Vec::with_capacity(PORT_REPLY_BYTES_MAX);
    socket.recv_buf(&mut reply).await?;
    results_of(reply)
}

/// The address of a client's lock manager. Its port changes whenever the client has unmounted all shares.
async fn lock_manager_at(source: IpAddr, client: IpAddr, transport: Transport) -> io::Result<SocketAddr> {
    let mut arguments = Vec::new();
    let port = if client.is_ipv4() {
        arguments.u32(Program::Nlm.number()).u32(4).u32(transport as u32).u32(0);
        u16::try_from(ask_port_mapper(source, client, transport, 2, &arguments).await?.u32()?).ok()
    } else {
        let netid = transport.netid(true).into();
        Binding { program: Program::Nlm.number(), version: 4, netid, address: "".into() }.encode(&mut arguments);
        let address = ask_port_mapper(source, client, transport, 3, &arguments).await?.bytes(REPLY_BYTES_MAX)?;
        portmap::parse_universal_address(&address).map(|address| address.port())
    };
    let port = port.filter(|port| *port != 0).ok_or_else(|| io::Error::other("the client's port mapper knows no lock manager"))?;
    Ok(SocketAddr::new(client, port))
}

/// Sends the results of an asynchronous request over the request's transport. So a forged
/// datagram cannot make the node open a TCP connection.
pub(super) async fn send_results(peer: &Peer, number: u32, results: &[u8]) -> io::Result<()> {
    if peer.has_connection {
        return LockManager::connect(peer.server, peer.client.ip()).await?.call(number, results).await.map(drop);
    }
    let manager = timeout(ANSWERED_WITHIN, lock_manager_at(peer.server, peer.client.ip(), Transport::Udp)).await??;
    let call = record_of(Procedure { program: Program::Nlm, version: 4, number }, results);
    connect_datagrams(peer.server, manager).await?.send(&call[4..]).await.map(drop)
}

/// A connection to a client's lock manager, for one call.
#[derive(Debug)]
pub(super) struct LockManager(TcpStream);

impl LockManager {
    /// A client accepts calls only from the address that it has mounted, so `source` has to be that one.
    pub(super) async fn connect(source: IpAddr, client: IpAddr) -> io::Result<LockManager> {
        let steps = async { connect(source, lock_manager_at(source, client, Transport::Tcp).await?).await };
        timeout(ANSWERED_WITHIN, steps).await?.map(LockManager)
    }

    /// The client may have carried the call out even if this fails.
    pub(super) async fn call(self, number: u32, arguments: &[u8]) -> io::Result<Reader> {
        timeout(ANSWERED_WITHIN, call(self.0, Procedure { program: Program::Nlm, version: 4, number }, arguments)).await?
    }
}
