//! Issues tickets for tests and fuzz targets, as a KDC and its client would.

use std::io::Write as _;
use std::ops::Range;

use der::Tag;

use super::asn1::{application, context, encode, fields, number, time};
use super::crypto::Key;
use super::gss::GssKey;
use super::{AUTHENTICATOR, IF_RELEVANT, KeytabEntry, MECHANISM, MUTUAL_REQUIRED, PAC, TICKET, encrypt, pac};
use crate::domain::{Domain, DomainConfig};

/// The service has key 1, and each ticket has the session key 2.
pub(super) fn key(byte: u8) -> Key {
    Key::new(18, &[byte; 32]).expect("AES-256 has keys of 32 bytes")
}

pub(super) fn keytab() -> Vec<KeytabEntry> {
    vec![KeytabEntry { principal: "nas@R".to_owned(), version: 1, key: key(1) }]
}

/// The entry of [`keytab`] as a file has it.
pub(super) fn keytab_record() -> Vec<u8> {
    [b"\0\0\0\x37\0\x01\0\x01R\0\x03nas", &[0; 8][..], &[1, 0, 18, 0, 32], &[1; 32]].concat()
}

/// A domain with that keytab, and without controllers.
///
/// # Panics
/// If no temporary file can be written.
pub fn domain() -> Domain {
    let mut file = tempfile::NamedTempFile::new().expect("a temporary file");
    file.write_all(&[vec![5, 2], keytab_record()].concat()).expect("the keytab is written");
    let config = DomainConfig { keytab: file.path().into(), ntlm: true, sid_map: None, controllers: Vec::new(), winbind: false };
    Domain::load(config).expect("the keytab is whole")
}

/// A PAC with its two signatures, and with KERB_VALIDATION_INFO unless that is empty.
pub(super) fn pac(signer: &Key, logon_info: &[u8]) -> Vec<u8> {
    let length = u32::try_from(logon_info.len()).expect("a short buffer");
    let words = [2 + length.min(1), 0, 6, 16, 56, 0, 7, 16, 72, 0, 1, length, 88, 0, 16, 0, 0, 0, 16, 0, 0, 0];
    signed(signer, [&words.map(u32::to_le_bytes).concat(), logon_info].concat())
}

/// Signs a PAC whose signatures lie at the bytes 56 and 72.
pub(super) fn signed(signer: &Key, mut pac: Vec<u8>) -> Vec<u8> {
    pac.resize(pac.len().max(88), 0);
    pac[60..72].fill(0);
    pac[76..88].fill(0);
    let signature = signer.checksum(pac::SIGNATURE_USAGE, &[&pac]);
    pac[60..72].copy_from_slice(&signature);
    pac
}

fn text(text: &str) -> Vec<u8> {
    encode(Tag::GeneralString, text.as_bytes())
}

fn name(name: &str) -> Vec<u8> {
    fields(&[number(1), encode(Tag::Sequence, &text(name))])
}

fn message(tag: u32, values: &[Vec<u8>]) -> Vec<u8> {
    encode(application(tag), &fields(values))
}

/// The EncTicketPart of alice. It lasts for a minute.
pub(super) fn ticket(pac: &[u8], issued: u64) -> Vec<u8> {
    ticket_of("alice", pac, issued..issued + 60)
}

fn ticket_of(user: &str, pac: &[u8], valid: Range<u64>) -> Vec<u8> {
    let typed = |kind, bytes: &[u8]| fields(&[number(kind), encode(Tag::OctetString, bytes)]);
    let data = encode(Tag::Sequence, &typed(IF_RELEVANT, &encode(Tag::Sequence, &typed(PAC, pac))));
    let ([from, until], none) = ([valid.start, valid.end].map(|seconds| time(seconds).unwrap_or_default()), Vec::new);
    let flags = encode(Tag::BitString, &[0; 5]);
    message(3, &[flags, typed(18, &[2; 32]), text("R"), name(user), none(), from, none(), until, none(), none(), data])
}

pub(super) fn authenticator(presenter: &str, made: u64) -> Vec<u8> {
    message(2, &[number(5), text("R"), name(presenter), Vec::new(), number(0), time(made).unwrap_or_default()])
}

/// An AP-REQ without the frame of GSS-API, in which both parts are encrypted.
pub(super) fn request(service_key: u8, ticket: &[u8], authenticator: &[u8], mutual: bool) -> Vec<u8> {
    let options = encode(Tag::BitString, &[0, u8::from(mutual) * (0x80 >> MUTUAL_REQUIRED), 0, 0, 0]);
    let ticket = message(1, &[number(5), text("R"), name("nas"), encrypt(&key(service_key), TICKET, ticket)]);
    message(14, &[number(5), number(14), options, ticket, encrypt(&key(2), AUTHENTICATOR, authenticator)])
}

/// The first token of a client whose clock is so many seconds ahead.
pub fn token(service_key: u8, ahead: u64, mutual: bool) -> Vec<u8> {
    let now = crate::domain::now();
    let request = request(service_key, &ticket(&pac(&key(1), &[]), now), &authenticator("alice", now + ahead), mutual);
    encode(application(0), &[&MECHANISM[..], &[1, 0], &request].concat())
}

/// The first token of a user whose ticket lasts for so many seconds.
pub fn token_of(user: &str, seconds: u64, has_pac: bool) -> Vec<u8> {
    let (now, pac) = (crate::domain::now(), if has_pac { pac(&key(1), &[]) } else { Vec::new() });
    let request = request(1, &ticket_of(user, &pac, now..now + seconds), &authenticator(user, now), true);
    encode(application(0), &[&MECHANISM[..], &[1, 0], &request].concat())
}

/// The client's key for the messages under any ticket of this module.
pub fn client_key() -> GssKey {
    GssKey::new(key(2), 0, 0)
}

/// NegTokenInit with this DER of mechanisms.
pub fn in_init(mechanisms: &[u8], token: &[u8]) -> Vec<u8> {
    let init = fields(&[encode(Tag::Sequence, mechanisms), Vec::new(), encode(Tag::OctetString, token)]);
    encode(application(0), &[&[6, 6, 0x2b, 6, 1, 5, 5, 2][..], &encode(context(0), &init)].concat())
}

/// NegTokenResp.
pub(crate) fn in_response(token: &[u8]) -> Vec<u8> {
    encode(context(1), &fields(&[Vec::new(), Vec::new(), encode(Tag::OctetString, token)]))
}
