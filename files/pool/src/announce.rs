//! Tells neighbours and clients that an address has come to this machine.

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::OnceLock;

use etherparse::icmpv6::NeighborAdvertisementHeader;
use etherparse::{ArpHardwareId, ArpOperation, ArpPacket, EtherType, Icmpv6Type, PacketBuilder, TcpHeader};
use nix::sys::socket::{LinkAddr, MsgFlags};
use rustix::net::{AddressFamily, SendFlags, SocketFlags, SocketType, bind, ipproto, sendto, socket_with, sockopt};

/// The multicast group of all nodes on a link, and its Ethernet address (RFC 2464, section 7).
const ALL_NODES: (Ipv6Addr, [u8; 6]) = (Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1), [0x33, 0x33, 0, 0, 0, 1]);
/// Type and length of the option with the target's link address (RFC 4861, section 4.6.1).
const TARGET_LINK_ADDRESS: [u8; 2] = [2, 1];
/// Room for one segment to each client while their link addresses are being asked for, in bytes.
const TICKLE_BUFFER_BYTES: usize = 8 << 20;

/// A socket that sends frames and receives none. It stays open, since closing one takes the kernel tens of milliseconds.
pub(super) fn packet_socket() -> io::Result<&'static OwnedFd> {
    static SOCKET: OnceLock<OwnedFd> = OnceLock::new();
    if let Some(socket) = SOCKET.get() {
        return Ok(socket);
    }
    let socket = socket_with(AddressFamily::PACKET, SocketType::RAW, SocketFlags::CLOEXEC, None)?;
    Ok(SOCKET.get_or_init(|| socket))
}

/// Sends a gratuitous ARP request (RFC 5227, section 2.3) or an unsolicited neighbour advertisement (RFC 4861, section 7.2.6). Only on Ethernet.
pub(super) fn to_neighbours(ip: IpAddr, link: &LinkAddr) -> io::Result<()> {
    let Some(own) = link.addr().filter(|_| link.hatype() == ArpHardwareId::ETHERNET.0) else { return Ok(()) };
    let mut frame = Vec::new();
    let written = match ip {
        IpAddr::V4(ip) => {
            let ip = ip.octets();
            let request = ArpPacket::new(ArpHardwareId::ETHERNET, EtherType::IPV4, ArpOperation::REQUEST, &own, &ip, &[0; 6], &ip);
            PacketBuilder::ethernet2(own, [0xff; 6]).arp(request.map_err(io::Error::other)?).write(&mut frame)
        }
        IpAddr::V6(ip) => {
            let flags = NeighborAdvertisementHeader { router: false, solicited: false, r#override: true };
            let packet = PacketBuilder::ethernet2(own, ALL_NODES.1).ipv6(ip.octets(), ALL_NODES.0.octets(), u8::MAX);
            packet
                .icmpv6(Icmpv6Type::NeighborAdvertisement(flags))
                .write(&mut frame, &[&ip.octets()[..], &TARGET_LINK_ADDRESS, &own].concat())
        }
    };
    written.map_err(io::Error::other)?;
    nix::sys::socket::sendto(packet_socket()?.as_raw_fd(), &frame, link, MsgFlags::MSG_DONTWAIT)?;
    Ok(())
}

/// Sends an ACK with wrong sequence numbers on each of these connections to `ip`. The client's machine answers with the right ones (RFC 9293, section
/// 3.10.7.4). This machine does not know the connection, so it answers that with a reset, which the client accepts.
pub(super) fn tickle(ip: IpAddr, connections: &[(SocketAddr, SocketAddr)]) -> io::Result<()> {
    let family = if ip.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = socket_with(family, SocketType::RAW, SocketFlags::CLOEXEC, Some(ipproto::TCP))?;
    // In a user namespace the usual buffer has to do.
    sockopt::set_socket_send_buffer_size_force(&socket, TICKLE_BUFFER_BYTES).ok();
    if ip.is_ipv6() {
        // A new address is tentative for a moment.
        sockopt::set_ipv6_freebind(&socket, true)?;
    }
    bind(&socket, &SocketAddr::new(ip, 0))?;
    for (local, peer) in connections {
        let mut segment = TcpHeader { ack: true, ..TcpHeader::new(local.port(), peer.port(), 0, u16::MAX) };
        let checksum = match (ip, peer.ip()) {
            (IpAddr::V4(from), IpAddr::V4(to)) => segment.calc_checksum_ipv4_raw(from.octets(), to.octets(), &[]),
            (IpAddr::V6(from), IpAddr::V6(to)) => segment.calc_checksum_ipv6_raw(from.octets(), to.octets(), &[]),
            _ => continue,
        };
        segment.checksum = checksum.map_err(io::Error::other)?;
        if let Err(error) = sendto(&socket, &segment.to_bytes(), SendFlags::DONTWAIT, &SocketAddr::new(peer.ip(), 0)) {
            tracing::debug!(%peer, %error, "the node could not ask a client to reset its connection");
        }
    }
    Ok(())
}
