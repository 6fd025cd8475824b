//! The LDAP ping, with which a controller tells a client about itself and its domain
//! (MS-ADTS 6.3.3). It goes over TCP, so that a firewall needs no further port.

use hickory_resolver::proto::rr::Name;
use hickory_resolver::proto::serialize::binary::{BinDecodable as _, BinDecoder};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::is_host_name;

/// `DS_CLOSEST_FLAG` and `DS_WRITABLE_FLAG`.
const CLOSEST: u32 = 0x80;
const WRITABLE: u32 = 0x100;
/// The opcode of a controller whose Netlogon service is paused.
const PAUSED: u8 = 24;
const ANSWER_BYTES_MAX: u64 = 4096;
/// Tags of BER in LDAP's messages (RFC 4511, 4.5).
const OCTETS: u8 = 4;
const SEQUENCE: u8 = 0x30;
const SEARCH: u8 = 0x63;
const AND: u8 = 0xa0;
const EQUALS: u8 = 0xa3;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Ping {
    pub(crate) is_writable: bool,
    /// The controller serves the site of the machine that has asked.
    pub(crate) is_closest: bool,
    /// The DNS name by which Kerberos knows the controller.
    pub(crate) host: String,
    /// The short name of the domain.
    pub(crate) domain: String,
    /// The site of the machine that has asked. Empty if no site has its network.
    pub(crate) site: String,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum PingError {
    #[error("the connection has broken: {0}")]
    Broken(#[from] std::io::Error),
    #[error("it does not serve that domain")]
    NoController,
}

fn element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let value = parts.concat();
    [&[tag, 0x82][..], &u16::try_from(value.len()).unwrap_or(u16::MAX).to_be_bytes(), &value].concat()
}

/// Takes the next element, and returns its value. Windows pads lengths, which DER would refuse.
fn next_value<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = match usize::from(*bytes.split_off(..2)?.last()?) {
        short @ ..0x80 => short,
        long => bytes
            .split_off(..long - 0x80)?
            .iter()
            .try_fold(0_usize, |sum, byte| Some(sum.checked_mul(256)? + usize::from(*byte)))?,
    };
    bytes.split_off(..length)
}

/// The first value of the first attribute in a message with a `SearchResultEntry`.
fn attribute_in(message: &[u8]) -> Option<&[u8]> {
    // On each level, so many elements come before the wanted one: the message's id, the entry's
    // name, and the attribute's type.
    [1, 1, 0, 1, 0].into_iter().try_fold(message, |mut level, before| std::iter::from_fn(|| next_value(&mut level)).nth(before))
}

fn request(realm: &str) -> Vec<u8> {
    // The root DSE alone, without aliases or limits, with values.
    const SCOPE: [u8; 17] = [4, 0, 10, 1, 0, 10, 1, 0, 2, 1, 0, 2, 1, 0, 1, 1, 0];
    const MESSAGE_ID: [u8; 3] = [2, 1, 1];
    let equals = |name: &[u8], value: &[u8]| element(EQUALS, &[&element(OCTETS, &[name]), &element(OCTETS, &[value])]);
    let filter = element(AND, &[&equals(b"DnsDomain", realm.to_lowercase().as_bytes()), &equals(b"NtVer", &[6, 0, 0, 0])]);
    let attributes = element(SEQUENCE, &[&element(OCTETS, &[b"netlogon"])]);
    element(SEQUENCE, &[&MESSAGE_ID, &element(SEARCH, &[&SCOPE, &filter, &attributes])])
}

impl Ping {
    pub(crate) async fn over(mut stream: impl AsyncRead + AsyncWrite + Unpin, realm: &str) -> Result<Ping, PingError> {
        stream.write_all(&request(realm)).await?;
        let (mut stream, mut answer) = (stream.take(ANSWER_BYTES_MAX), Vec::new());
        while next_value(&mut &answer[..]).is_none() && stream.read_buf(&mut answer).await? > 0 {}
        next_value(&mut &answer[..]).and_then(attribute_in).and_then(Ping::read).ok_or(PingError::NoController)
    }

    /// NETLOGON_SAM_LOGON_RESPONSE_EX (MS-ADTS 6.3.1.9). Its names are compressed as in DNS.
    pub(crate) fn read(bytes: &[u8]) -> Option<Ping> {
        bytes.first().filter(|opcode| **opcode != PAUSED)?;
        let (flags, mut names) = (u32::from_le_bytes(*bytes.get(4..)?.first_chunk()?), BinDecoder::new(bytes));
        names.read_slice(24).ok()?;
        let mut next = || String::from_utf8(Name::read(&mut names).ok()?.iter().collect::<Vec<_>>().join(&b'.')).ok();
        let [_forest, _realm, host, domain, _computer, _user, _own_site, site] = std::array::from_fn(|_| next());
        Some(Ping {
            is_writable: flags & WRITABLE != 0,
            is_closest: flags & CLOSEST != 0,
            host: host.filter(|host| is_host_name(host))?.to_lowercase(),
            domain: domain.filter(|name| (1..=15).contains(&name.chars().count()) && !name.contains(char::is_control))?,
            site: Some(site?).filter(|site| is_host_name(site)).unwrap_or_default(),
        })
    }
}
