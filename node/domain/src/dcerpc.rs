//! The client's side of DCE/RPC on one connection (C706 12.6, MS-RPCE 2.2.2), and the endpoint mapper. Each error is a sentence for operators.

use identity::ndr::{Reader, Writer};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::seal::{Seal, TOKEN_BYTES};

/// An interface or a transfer syntax, with its major version.
pub(crate) type Syntax = (u128, u8);
pub(crate) const NETLOGON: Syntax = (0x1234_5678_1234_abcd_ef00_0123_4567_cffb, 1);
pub(crate) const LSA: Syntax = (0x1234_5778_1234_abcd_ef00_0123_4567_89ab, 0);
const MAPPER: Syntax = (0xe1af_8308_5d1f_11c9_91a4_0800_2b14_a0fa, 3);
const NDR: Syntax = (0x8a88_5d04_1ceb_11c9_9fe8_0800_2b10_4860, 2);

const REQUEST: u8 = 0;
pub(crate) const RESPONSE: u8 = 2;
const FAULT: u8 = 3;
const BIND: u8 = 11;
const BIND_ACK: u8 = 12;
const FIRST_FRAGMENT: u8 = 1;
const LAST_FRAGMENT: u8 = 2;
const SIGNS_HEADER: u8 = 4;
const HEADER_BYTES: usize = 16;
/// The header of a request or a response, after which its arguments begin.
const CALL_HEADER_BYTES: usize = 24;
const TRAILER_BYTES: usize = 8;
/// The arguments in one fragment. With header, trailer and token, that is less than the 1,432 bytes which every server takes.
const PART_BYTES: usize = 1280;
/// The results of one call. Those of a user in 2,048 groups and with 2,048 further SIDs have 100 kB.
const RESULT_BYTES_MAX: usize = 256 << 10;
const FRAGMENTS_MAX: usize = 256;
/// The floor of a tower that has the TCP port.
const TCP: u8 = 7;
pub(crate) const DAMAGED: &str = "its answer is damaged";
/// The faults with which a server refuses the seal of a request: access denied, and an error of the
/// security provider.
const SEAL_REFUSED: [u32; 2] = [5, 0x721];

/// The reason why a call has no results, as a sentence for operators.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// The controller has not carried out the call, so the caller may repeat it.
    #[error("{0}")]
    NotRun(String),
    /// The controller may have carried out the call.
    #[error("{0}")]
    Unknown(String),
    /// The controller has failed in the call. The connection can be used further.
    #[error("it has answered call {operation} with the fault {status:#x}")]
    Fault { operation: u16, status: u32 },
}

impl From<String> for CallError {
    fn from(why: String) -> CallError {
        CallError::Unknown(why)
    }
}

impl From<CallError> for String {
    fn from(error: CallError) -> String {
        error.to_string()
    }
}

pub(crate) fn damaged() -> CallError {
    CallError::Unknown(DAMAGED.to_owned())
}

#[derive(Debug)]
pub(crate) struct Connection<S> {
    pub(crate) stream: S,
    call: u32,
    seal: Option<Seal>,
}

/// A UUID as it is sent, and its version in two numbers of 16 bits.
fn encoded((uuid, major): Syntax) -> Vec<u8> {
    let mut bytes = uuid.to_be_bytes();
    for part in [0..4, 4..6, 6..8] {
        bytes[part].reverse();
    }
    [&bytes[..], &[major, 0, 0, 0]].concat()
}

/// The sec_trailer of Netlogon with privacy, after so many bytes of padding.
fn trailer(padding: usize) -> [u8; TRAILER_BYTES] {
    [68, 6, padding.to_le_bytes()[0], 0, 1, 0, 0, 0]
}

/// A PDU to which the caller appends a token of so many bytes.
pub(crate) fn pdu((kind, flags): (u8, u8), call: u32, body: &[u8], token_bytes: usize) -> Vec<u8> {
    let start = Writer(vec![5, 0, kind, flags, 0x10, 0, 0, 0]);
    start.short(HEADER_BYTES + body.len() + token_bytes).short(token_bytes).u32(call).bytes(body).0
}

/// One fragment of a request or a response. `header` is what lies between the common header and the arguments.
pub(crate) fn fragment(kind: (u8, u8), call: u32, (header, part): (Writer, &[u8]), seal: Option<&mut Seal>) -> Vec<u8> {
    let body = header.bytes(part);
    let Some(seal) = seal else { return pdu(kind, call, &body.0, 0) };
    let padding = part.len().next_multiple_of(16) - part.len();
    let mut pdu = pdu(kind, call, &body.bytes(&vec![0; padding]).bytes(&trailer(padding)).0, TOKEN_BYTES);
    let token = seal.seal(&mut pdu, CALL_HEADER_BYTES..CALL_HEADER_BYTES + part.len() + padding, rand::random());
    [pdu, token].concat()
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    /// Binds to an interface. With a seal and its NL_AUTH_MESSAGE, all calls are encrypted.
    pub(crate) async fn bind(stream: S, interface: Syntax, sealed: Option<(Seal, Vec<u8>)>) -> Result<Connection<S>, String> {
        let (seal, token) = sealed.unzip();
        let (mut connection, token) = (Connection { stream, call: 1, seal }, token.unwrap_or_default());
        // The largest fragments, a new group, and one context with one transfer syntax.
        let body = Writer::default().short(4280).short(4280).u32(0).u32(1).short(0).short(1).bytes(&encoded(interface));
        let (mut body, mut flags) = (body.bytes(&encoded(NDR)), FIRST_FRAGMENT | LAST_FRAGMENT);
        if !token.is_empty() {
            (body, flags) = (body.bytes(&trailer(0)), flags | SIGNS_HEADER);
        }
        connection.send(&[pdu((BIND, flags), 1, &body.0, token.len()), token].concat()).await?;
        let (answer, _) = connection.receive().await?;
        let accepts = || {
            let mut body = Reader::new(answer.get(HEADER_BYTES + 8..)?);
            let address_bytes = body.u16()?;
            let (_address, _count) = (body.bytes(address_bytes.into())?, body.u32()?);
            Some(body.u16()? == 0)
        };
        if answer[2] != BIND_ACK || accepts() != Some(true) {
            return Err("it refuses the connection to its service".to_owned());
        }
        connection.seal.iter_mut().for_each(|seal| seal.signs_header = answer[3] & SIGNS_HEADER != 0);
        Ok(connection)
    }

    /// Makes a call, and returns its results. After any error but a fault, the connection is of no
    /// use.
    pub(crate) async fn call(&mut self, operation: u16, Writer(arguments): Writer) -> Result<Vec<u8>, CallError> {
        self.call = self.call.wrapping_add(1);
        let (mut left, mut request) = (arguments.len(), Vec::new());
        for part in arguments.chunks(PART_BYTES) {
            let flags = (u8::from(left == arguments.len()) * FIRST_FRAGMENT) | (u8::from(left == part.len()) * LAST_FRAGMENT);
            let header = Writer::default().count(left).short(0).short(operation.into());
            request.extend(fragment((REQUEST, flags), self.call, (header, part), self.seal.as_mut()));
            left -= part.len();
        }
        self.send(&request).await?;
        let mut results = Vec::new();
        for _ in 0..FRAGMENTS_MAX {
            let (mut pdu, token) = self.receive().await?;
            if pdu[2] == FAULT {
                let status = pdu.get(CALL_HEADER_BYTES..).and_then(|body| Reader::new(body).u32()).ok_or_else(damaged)?;
                let fault = CallError::Fault { operation, status };
                return Err(if SEAL_REFUSED.contains(&status) { CallError::NotRun(fault.to_string()) } else { fault });
            }
            results.extend_from_slice(self.results_in(&mut pdu, &token).ok_or_else(damaged)?);
            if results.len() > RESULT_BYTES_MAX {
                break;
            } else if pdu[3] & LAST_FRAGMENT != 0 {
                return Ok(results);
            }
        }
        Err(format!("its answer has more than {} KiB, or more than {FRAGMENTS_MAX} fragments", RESULT_BYTES_MAX >> 10).into())
    }

    fn results_in<'p>(&mut self, pdu: &'p mut [u8], token: &[u8]) -> Option<&'p [u8]> {
        (pdu[2] == RESPONSE).then_some(())?;
        let Some(seal) = &mut self.seal else { return pdu.get(CALL_HEADER_BYTES..) };
        let end = pdu.len().checked_sub(TRAILER_BYTES)?;
        seal.unseal(pdu, CALL_HEADER_BYTES..end, token)?;
        pdu.get(CALL_HEADER_BYTES..end.checked_sub(pdu[end + 2].into())?)
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.stream.write_all(bytes).await.map_err(|error| format!("the connection has broken: {error}"))
    }

    /// The next PDU, which has at least a header, and its token.
    async fn receive(&mut self) -> Result<(Vec<u8>, Vec<u8>), String> {
        let broken = |error| format!("the connection has broken: {error}");
        let mut header = [0; HEADER_BYTES];
        self.stream.read_exact(&mut header).await.map_err(broken)?;
        let [length, token_bytes] = [8, 10].map(|at| usize::from(u16::from_le_bytes([header[at], header[at + 1]])));
        if (header[0], header[4]) != (5, 0x10) || header[12..] != self.call.to_le_bytes() || length < HEADER_BYTES + token_bytes {
            return Err(DAMAGED.to_owned());
        }
        let mut pdu = header.to_vec();
        pdu.resize(length, 0);
        self.stream.read_exact(&mut pdu[HEADER_BYTES..]).await.map_err(broken)?;
        let token = pdu.split_off(length - token_bytes);
        Ok((pdu, token))
    }
}

/// Asks the endpoint mapper for the TCP port of an interface (C706, appendices L and O).
pub(crate) async fn port_of(interface: Syntax, stream: impl AsyncRead + AsyncWrite + Unpin) -> Result<u16, String> {
    const MAP: u16 = 3;
    let floor = |syntax| [&[0x0d][..], &encoded(syntax)[..18]].concat();
    // Both sides of each floor: the interface, NDR, a connection, any TCP port and any IP address.
    let sides: [&[u8]; 10] = [&floor(interface), &[0; 2], &floor(NDR), &[0; 2], &[0x0b], &[0; 2], &[TCP], &[0; 2], &[9], &[0; 4]];
    let Writer(tower) =
        sides.iter().fold(Writer::default().short(sides.len() / 2), |tower, side| tower.short(side.len()).bytes(side));
    // An object without a UUID, the tower, a new search, and room for one answer.
    let arguments = Writer::default().pointer().bytes(&[0; 16]).pointer().count(tower.len()).count(tower.len()).bytes(&tower);
    let arguments = arguments.u32(0).bytes(&[0; 16]).u32(1);
    let results = Connection::bind(stream, MAPPER, None).await?.call(MAP, arguments).await?;
    Ok(port_in(&results).ok_or("it names no port for the service")?)
}

pub(crate) fn port_in(results: &[u8]) -> Option<u16> {
    let mut results = Reader::new(results);
    let (_search, _count, _room, _offset) = (results.handle()?, results.u32()?, results.u32()?, results.u32()?);
    results.array(Reader::pointer)?.first().filter(|present| **present)?;
    let (_room, length) = (results.u32()?, results.u32()?);
    // The lengths in a tower are not aligned.
    let mut floors = Reader::new(results.bytes(length as usize)?.get(2..)?);
    let mut side = || {
        let length = u16::from_le_bytes(floors.bytes(2)?.try_into().ok()?);
        floors.bytes(length.into())
    };
    let (_, port) = std::iter::from_fn(|| side().zip(side())).find(|(protocol, _)| *protocol == [TCP])?;
    Some(u16::from_be_bytes(port.try_into().ok()?))
}
