//! The TCP connections of this machine (proc_pid_net(5)), and their reset (sock_diag(7)).

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};

use rustix::io::{read, write};
use rustix::net::{AddressFamily, SocketFlags, SocketType, netlink, socket_with};

const SOCK_DESTROY: u16 = 21;
/// `NLM_F_REQUEST | NLM_F_ACK`.
const FLAGS: u16 = 1 | 4;
const REQUEST_BYTES: u32 = 72;
const IPPROTO_TCP: u8 = 6;
const ESTABLISHED: &str = "01";
/// The timer that runs while the kernel cannot send, as when the peer's window is closed.
const PROBE_TIMER: &str = "04";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Connection {
    pub(super) local: SocketAddr,
    pub(super) peer: SocketAddr,
}

/// One line of the kernel's table.
struct Row {
    connection: Connection,
    is_established: bool,
    /// The kernel has had to send data again, or cannot send any.
    is_stuck: bool,
    unacknowledged: u64,
    unread: u64,
}

/// The unacknowledged bytes of each connection that has any. It blocks.
pub(super) fn unacknowledged() -> io::Result<BTreeMap<Connection, u64>> {
    Ok(all()?.into_iter().filter(|row| row.unacknowledged > 0).map(|row| (row.connection, row.unacknowledged)).collect())
}

/// The unacknowledged bytes of each connection whose data does not get through. It blocks.
///
/// A busy connection that works has unacknowledged bytes too, so those alone prove nothing.
pub(super) fn stuck() -> io::Result<BTreeMap<Connection, u64>> {
    let stuck = all()?.into_iter().filter(|row| row.is_stuck && row.unacknowledged > 0);
    Ok(stuck.map(|row| (row.connection, row.unacknowledged)).collect())
}

/// The bytes that have arrived and that their process has not read, for each connection that has any. It blocks.
pub(super) fn unread() -> io::Result<BTreeMap<Connection, u64>> {
    Ok(all()?.into_iter().filter(|row| row.is_established && row.unread > 0).map(|row| (row.connection, row.unread)).collect())
}

/// The peers of the established connections. It blocks.
pub(super) fn peers() -> io::Result<BTreeSet<SocketAddr>> {
    Ok(all()?.into_iter().filter(|row| row.is_established).map(|row| row.connection.peer).collect())
}

fn all() -> io::Result<Vec<Row>> {
    // A kernel without IPv6 lacks the second table.
    let tables =
        [std::fs::read_to_string("/proc/self/net/tcp")?, std::fs::read_to_string("/proc/self/net/tcp6").unwrap_or_default()];
    Ok(tables.iter().flat_map(|table| table.lines()).filter_map(parse).collect())
}

fn parse(line: &str) -> Option<Row> {
    let mut fields = line.split_ascii_whitespace().skip(1);
    let (local, peer, state, queues) = (address(fields.next()?)?, address(fields.next()?)?, fields.next()?, fields.next()?);
    let (sent, received) = queues.split_once(':')?;
    let (unacknowledged, unread) = (u64::from_str_radix(sent, 16).ok()?, u64::from_str_radix(received, 16).ok()?);
    let (timer, retransmissions) = (fields.next()?, u32::from_str_radix(fields.next()?, 16).ok()?);
    let is_stuck = timer.starts_with(PROBE_TIMER) || retransmissions > 0;
    Some(Row { connection: Connection { local, peer }, is_established: state == ESTABLISHED, is_stuck, unacknowledged, unread })
}

/// The kernel prints an address as words in the machine's byte order.
fn address(field: &str) -> Option<SocketAddr> {
    let (ip, port) = field.split_once(':')?;
    let word = |at: usize| Some(u32::from_str_radix(ip.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    let bytes = (0..ip.len()).step_by(8).map(word).collect::<Option<Vec<_>>>()?.concat();
    let ip = <[u8; 4]>::try_from(&*bytes).map(IpAddr::from).or_else(|_| <[u8; 16]>::try_from(&*bytes).map(IpAddr::from)).ok()?;
    Some(SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?))
}

impl Connection {
    /// Throws the unsent data away, and fails the connection for its owner. It needs `CAP_NET_ADMIN` and `CONFIG_INET_DIAG_DESTROY`.
    pub(super) fn reset(self) -> io::Result<()> {
        let padded = |address: SocketAddr| match address.ip() {
            IpAddr::V4(ip) => [&ip.octets()[..], &[0; 12]].concat(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        };
        let family = if self.local.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
        let header = [&REQUEST_BYTES.to_ne_bytes()[..], &SOCK_DESTROY.to_ne_bytes(), &FLAGS.to_ne_bytes(), &[0; 8]].concat();
        // inet_diag_req_v2, in any state, on any interface and without a cookie.
        let kind = [u8::try_from(family.as_raw()).map_err(io::Error::other)?, IPPROTO_TCP, 0, 0, 0xff, 0xff, 0xff, 0xff];
        let ports = [self.local.port().to_be_bytes(), self.peer.port().to_be_bytes()].concat();
        let request = [&header[..], &kind, &ports, &padded(self.local), &padded(self.peer), &[0; 4], &[0xff; 8]].concat();
        let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, Some(netlink::SOCK_DIAG))?;
        write(&socket, &request)?;
        let mut answer = [0; 256];
        read(&socket, &mut answer)?;
        match i32::from_ne_bytes([answer[16], answer[17], answer[18], answer[19]]) {
            0 => Ok(()),
            code => Err(io::Error::from_raw_os_error(-code)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::net::{TcpListener, TcpStream};
    use std::time::{Duration, Instant};

    use super::{Connection, parse, peers, stuck, unacknowledged, unread};

    #[test]
    fn data_that_is_only_on_its_way_is_not_stuck() {
        let is_stuck =
            |timers| parse(&format!("0: 0100000A:C000 01004C0A:C001 01 000000E4:00000000 {timers} 0 0")).map(|row| row.is_stuck);
        assert_eq!(
            ["01:00000014 00000000", "01:00000028 00000001", "04:00000028 00000000"].map(is_stuck),
            [false, true, true].map(Some)
        );
    }

    #[test]
    fn a_connection_whose_peer_takes_nothing_is_listed() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let mut stream = TcpStream::connect(listener.local_addr().expect("an address")).expect("connected");
        stream.set_nonblocking(true).expect("set");
        while stream.write(&vec![0; 1 << 16]).is_ok() {}
        let connection = Connection { local: stream.local_addr().expect("its end"), peer: stream.peer_addr().expect("the other") };
        assert!(unacknowledged().expect("the kernel lists them").contains_key(&connection));
        let deadline = Instant::now() + Duration::from_secs(60);
        while !stuck().expect("the kernel lists them").contains_key(&connection) {
            assert!(Instant::now() < deadline, "the connection is not listed as stuck");
            std::thread::sleep(Duration::from_millis(20));
        }
        assert!(peers().expect("the kernel lists them").contains(&connection.peer));
        let unread = unread().expect("the kernel lists them");
        assert!(unread.contains_key(&Connection { local: connection.peer, peer: connection.local }));
        assert!(!unread.contains_key(&connection));
    }
}
