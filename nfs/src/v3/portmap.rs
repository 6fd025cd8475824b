//! The port mapper (RFC 1833), for a host that has no rpcbind. It names only this node's programs,
//! takes no registration, and forwards no call.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use bytes::Bytes;

use super::{Program, Undecodable};
use crate::status::Result;
use crate::xdr::{Reader, Writer};

pub(crate) const PORTMAP_PORT: u16 = 111;
pub(super) const SET: u32 = 1;
pub(super) const UNSET: u32 = 2;
/// GETPORT in version 2, and GETADDR in later ones.
pub(super) const GET: u32 = 3;
pub(super) const DUMP: u32 = 4;
const GET_VERSION: u32 = 9;
const TEXT_BYTES_MAX: usize = 255;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transport {
    Tcp = 6,
    Udp = 17,
}

impl Transport {
    pub(super) fn netid(self, is_ipv6: bool) -> &'static str {
        match (self, is_ipv6) {
            (Transport::Tcp, false) => "tcp",
            (Transport::Tcp, true) => "tcp6",
            (Transport::Udp, false) => "udp",
            (Transport::Udp, true) => "udp6",
        }
    }

    fn find(is_meant: impl Fn(Transport) -> bool) -> Option<Transport> {
        [Transport::Tcp, Transport::Udp].into_iter().find(|transport| is_meant(*transport))
    }
}

/// The programs on the port of NFS. Apple's and FreeBSD's lock managers use UDP whatever the mount uses.
pub(super) const OFFERS: [(Program, Transport); 8] = [
    (Program::Nfs, Transport::Tcp),
    (Program::Acl, Transport::Tcp),
    (Program::Mount, Transport::Tcp),
    (Program::Mount, Transport::Udp),
    (Program::Nlm, Transport::Tcp),
    (Program::Nlm, Transport::Udp),
    (Program::Nsm, Transport::Tcp),
    (Program::Nsm, Transport::Udp),
];

/// An rpcb: the place of one version of a program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Binding {
    pub(super) program: u32,
    pub(super) version: u32,
    pub(super) netid: Bytes,
    /// A universal address, such as `10.0.0.50.8.1` for port 2049.
    pub(super) address: Bytes,
}

pub(super) fn universal_address(address: SocketAddr) -> String {
    let [high, low] = address.port().to_be_bytes();
    format!("{}.{high}.{low}", address.ip())
}

pub(super) fn parse_universal_address(text: &[u8]) -> Option<SocketAddr> {
    let mut parts = std::str::from_utf8(text).ok()?.rsplitn(3, '.');
    let low = parts.next()?.parse().ok()?;
    let high = parts.next()?.parse().ok()?;
    Some(SocketAddr::new(parts.next()?.parse().ok()?, u16::from_be_bytes([high, low])))
}

fn unspecified(is_ipv6: bool) -> IpAddr {
    if is_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() }
}

impl Binding {
    pub(super) fn decode(from: &mut Reader) -> Result<Binding> {
        let binding = Binding {
            program: from.u32()?,
            version: from.u32()?,
            netid: from.bytes(TEXT_BYTES_MAX)?,
            address: from.bytes(TEXT_BYTES_MAX)?,
        };
        from.bytes(TEXT_BYTES_MAX).map(|_owner| binding)
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.u32(self.program).u32(self.version).bytes(&self.netid).bytes(&self.address).bytes(b"tenure");
    }

    /// The bindings of an NFS server that listens on this address.
    pub(super) fn all_of(listen: SocketAddr) -> Vec<Binding> {
        let mut addresses = vec![listen];
        if listen.ip() == unspecified(true) {
            addresses.push(SocketAddr::new(unspecified(false), listen.port()));
        }
        let mut bindings = Vec::new();
        for address in addresses {
            for (program, transport) in OFFERS {
                bindings.extend(program.versions().map(|version| Binding {
                    program: program.number(),
                    version,
                    netid: transport.netid(address.is_ipv6()).into(),
                    address: universal_address(address).into(),
                }));
            }
        }
        bindings
    }
}

#[derive(Debug)]
pub(crate) enum Query {
    /// SET and UNSET.
    Register,
    Port {
        program: u32,
        transport: Option<Transport>,
    },
    Address(Binding),
    /// DUMP, in version 2 or a later one.
    All {
        has_addresses: bool,
    },
}

/// The port of a program. As rpcbind does, the node names it for any version, so that the program
/// can tell the client which versions it has.
fn port_of(program: u32, transport: Option<Transport>, listen: SocketAddr) -> Option<u16> {
    if program == Program::Portmap.number() {
        return Some(PORTMAP_PORT);
    }
    OFFERS.contains(&(Program::with_number(program)?, transport?)).then_some(listen.port())
}

impl Query {
    pub(super) fn decode(version: u32, procedure: u32, from: &mut Reader) -> std::result::Result<Query, Undecodable> {
        Ok(match (version, procedure) {
            (_, SET | UNSET) => Query::Register,
            (2, GET) => {
                let program = from.u32()?;
                let _version = from.u32()?;
                let protocol = from.u32()?;
                Query::Port { program, transport: Transport::find(|transport| transport as u32 == protocol) }
            }
            (_, GET) | (4, GET_VERSION) => Query::Address(Binding::decode(from)?),
            (_, DUMP) => Query::All { has_addresses: version > 2 },
            _ => return Err(Undecodable::Procedure),
        })
    }

    /// The results. `local` is the address to which the query has come.
    pub(super) fn answer(&self, listen: SocketAddr, local: IpAddr) -> Vec<u8> {
        let mut out = Vec::new();
        match self {
            Query::Register => out.flag(false),
            Query::Port { program, transport } => out.u32(port_of(*program, *transport, listen).unwrap_or(0).into()),
            Query::Address(asked) => {
                let is_ipv6 = asked.netid.ends_with(b"6");
                let transport = Transport::find(|transport| asked.netid == transport.netid(is_ipv6));
                // A client behind address translation names the address under which it knows the node.
                let named = parse_universal_address(&asked.address).map(|address| address.ip());
                let host = named.filter(|named| !named.is_unspecified()).unwrap_or(local);
                let address = port_of(asked.program, transport, listen).map(|port| universal_address(SocketAddr::new(host, port)));
                out.bytes(address.unwrap_or_default().as_bytes())
            }
            Query::All { has_addresses: true } => {
                for binding in Binding::all_of(listen) {
                    binding.encode(out.flag(true));
                }
                out.flag(false)
            }
            Query::All { has_addresses: false } => {
                for (program, transport) in OFFERS {
                    for version in program.versions() {
                        out.flag(true).u32(program.number()).u32(version).u32(transport as u32).u32(listen.port().into());
                    }
                }
                out.flag(false)
            }
        };
        out
    }
}
