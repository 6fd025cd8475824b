//! The frame of a PDU (C706 12.6, MS-RPCE 2.2.2).

use bytes::BytesMut;
use identity::ndr::{Reader, Writer};

pub(super) const REQUEST: u8 = 0;
pub(super) const RESPONSE: u8 = 2;
pub(super) const FAULT: u8 = 3;
pub(super) const BIND: u8 = 11;
pub(super) const BIND_NAK: u8 = 13;
pub(super) const ALTER_CONTEXT: u8 = 14;
pub(super) const AUTH3: u8 = 16;
pub(super) const CANCEL: u8 = 18;
pub(super) const ORPHANED: u8 = 19;

pub(super) const FIRST_FRAGMENT: u8 = 0x01;
pub(super) const LAST_FRAGMENT: u8 = 0x02;
pub(super) const WHOLE: u8 = FIRST_FRAGMENT | LAST_FRAGMENT;
pub(super) const DID_NOT_EXECUTE: u8 = 0x20;
pub(super) const OBJECT_UUID: u8 = 0x80;

pub(super) const HEADER_BYTES: usize = 16;
/// The header of a request or a response, after which its arguments begin.
pub(super) const CALL_HEADER_BYTES: usize = 24;
/// The sec_trailer before a token: type, level, length of the padding, a reserved byte, context.
pub(super) type Trailer = [u8; 8];
const VERSION: u8 = 5;
const LITTLE_ENDIAN: u8 = 0x10;

#[derive(Debug)]
pub(super) struct Pdu {
    pub(super) kind: u8,
    pub(super) flags: u8,
    pub(super) call: u32,
    /// All of it but the token.
    pub(super) bytes: Vec<u8>,
    /// Empty without authentication.
    pub(super) token: Vec<u8>,
}

/// Takes the first PDU off the input, if all of it has come.
pub(super) fn split_off(input: &mut BytesMut) -> Option<Vec<u8>> {
    let length = usize::from(Reader::new(input.get(8..)?).u16()?);
    (length <= input.len()).then(|| input.split_to(length).to_vec())
}

impl Pdu {
    pub(super) fn decode(mut bytes: Vec<u8>) -> Option<Pdu> {
        let mut header = Reader::new(&bytes);
        let &[VERSION, _, kind, flags, LITTLE_ENDIAN, ..] = header.bytes(10)? else { return None };
        let (token_bytes, call) = (header.u16()?, header.u32()?);
        let token = bytes.split_off(bytes.len().checked_sub(token_bytes.into()).filter(|rest| *rest >= HEADER_BYTES)?);
        Some(Pdu { kind, flags, call, bytes, token })
    }

    pub(super) fn trailer(&self) -> Option<Trailer> {
        self.bytes.last_chunk().copied().filter(|_| !self.token.is_empty())
    }
}

/// A PDU to which the caller appends a token of so many bytes.
pub(super) fn encode(kind: u8, flags: u8, call: u32, body: &[u8], token_bytes: usize) -> Vec<u8> {
    let start = Writer(vec![VERSION, 0, kind, flags, LITTLE_ENDIAN, 0, 0, 0]);
    start.short(HEADER_BYTES + body.len() + token_bytes).short(token_bytes).u32(call).bytes(body).0
}
