//! A UDP socket that answers from the address to which a request was sent.
//!
//! The kernel would otherwise answer a request to a pool address from the machine's own address,
//! and the client would ignore that.

use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;

use nix::libc::{in_pktinfo, in6_pktinfo};
use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt, sockopt};
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// The socket.
#[derive(Debug)]
pub struct Datagrams(UdpSocket);

/// The two ends of a request.
#[derive(Debug, Clone, Copy)]
pub struct Sender {
    /// The address that the request claims to come from.
    pub address: SocketAddr,
    destination: Destination,
}

impl Sender {
    /// The address of this machine to which the request was sent.
    pub fn local(&self) -> IpAddr {
        match self.destination {
            Destination::V4(info) => info.ipi_spec_dst.s_addr.to_ne_bytes().into(),
            Destination::V6(info) => info.ipi6_addr.s6_addr.into(),
        }
    }
}

#[derive(Debug, Clone, Copy)]
enum Destination {
    V4(in_pktinfo),
    V6(in6_pktinfo),
}

impl Datagrams {
    /// Opens a port. Call it within the runtime.
    pub fn bind(address: SocketAddr) -> io::Result<Datagrams> {
        let socket = std::net::UdpSocket::bind(address)?;
        socket.set_nonblocking(true)?;
        if address.is_ipv4() {
            setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?;
        } else {
            setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?;
        }
        UdpSocket::from_std(socket).map(Datagrams)
    }

    /// Waits for a request, and returns its length. The end of a request that does not fit is lost.
    pub async fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, Sender)> {
        let receive = || {
            let mut control = nix::cmsg_space!(in6_pktinfo);
            let mut buffers = [IoSliceMut::new(buffer)];
            let message = recvmsg::<SockaddrStorage>(self.0.as_raw_fd(), &mut buffers, Some(&mut control), MsgFlags::empty())?;
            let destination = message.cmsgs()?.find_map(destination_in).ok_or(io::ErrorKind::InvalidData)?;
            let address = message.address.as_ref().and_then(socket_address).ok_or(io::ErrorKind::InvalidData)?;
            Ok((message.bytes, Sender { address, destination }))
        };
        self.0.async_io(Interest::READABLE, receive).await
    }

    /// Sends the reply to a request.
    pub async fn answer(&self, sender: Sender, reply: &[u8]) -> io::Result<()> {
        let address = SockaddrStorage::from(sender.address);
        let send = || {
            let source = match &sender.destination {
                Destination::V4(source) => ControlMessage::Ipv4PacketInfo(source),
                Destination::V6(source) => ControlMessage::Ipv6PacketInfo(source),
            };
            sendmsg(self.0.as_raw_fd(), &[IoSlice::new(reply)], &[source], MsgFlags::empty(), Some(&address))?;
            Ok(())
        };
        self.0.async_io(Interest::WRITABLE, send).await
    }
}

#[expect(clippy::needless_pass_by_value, reason = "the iterator of control messages yields values")]
fn destination_in(message: ControlMessageOwned) -> Option<Destination> {
    if let ControlMessageOwned::Ipv4PacketInfo(info) = message {
        // The routing table chooses the interface, because the way back may be another.
        return Some(Destination::V4(in_pktinfo { ipi_ifindex: 0, ..info }));
    }
    let ControlMessageOwned::Ipv6PacketInfo(info) = message else { return None };
    Some(Destination::V6(in6_pktinfo { ipi6_ifindex: 0, ..info }))
}

pub(super) fn socket_address(address: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = address.as_sockaddr_in().map(|address| SocketAddr::from(*address));
    v4.or_else(|| address.as_sockaddr_in6().map(|address| SocketAddr::from(*address)))
}
