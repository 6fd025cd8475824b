//! The acceptor's side of Kerberos (RFC 4120, RFC 4121, MS-KILE). It needs the keytab, and never asks a domain controller.

mod asn1;
mod crypto;
mod error_token;
pub(crate) mod fuzz;
pub(super) mod gss;
pub(crate) mod issue;
mod keytab;
mod messages;
mod pac;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use KerberosError::Malformed;
use der::Tag;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use self::asn1::{Value, application, encode, fields, number};
pub(crate) use self::crypto::keys_of_password;
pub(super) use self::crypto::same;
use self::crypto::{EncryptionType, Key};
pub(super) use self::error_token::error_token;
pub(crate) use self::keytab::{KeytabEntry, keytab_entry, read_keytab};
pub(crate) use self::messages::Messages;
pub(crate) use self::pac::Member;
pub use self::pac::verdict_in;

/// How far the clocks of a client and a node may differ, in seconds.
pub(crate) const SKEW_MAX: u64 = 300;
/// The DER of Kerberos' object identifier.
const MECHANISM: [u8; 11] = [6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x12, 1, 2, 2];
/// Key usages (RFC 4120, section 7.5.1).
const TICKET: u8 = 2;
const AUTHENTICATOR: u8 = 11;
const REPLY: u8 = 12;
/// Flags of a request and of a ticket.
const MUTUAL_REQUIRED: u8 = 2;
const INVALID: u8 = 7;
/// Types of authorization data.
const IF_RELEVANT: u32 = 1;
const PAC: u32 = 128;
/// More than three thousand logons a second.
const REMEMBERED_MAX: usize = 1 << 20;

/// Why a ticket is refused, and what the operator can do. Names are the client's text, so they are quoted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum KerberosError {
    #[error("the client's Kerberos token is damaged, or does not belong to its ticket")]
    Malformed,
    #[error("the client's Kerberos authenticator was changed, or is encrypted for another ticket")]
    Modified,
    #[error(
        "the ticket or its key has encryption type {0}, which is not AES; set msDS-SupportedEncryptionTypes of the computer account to 24"
    )]
    NotAes(u32),
    #[error(
        "the ticket is for the service {0:?}, which is not in the keytab; use a name of this server, or move that service name to its account"
    )]
    WrongService(String),
    #[error(
        "the keytab has no key that fits version {version} of {service:?} ({kind:?}); join the domain again, or export the keytab again"
    )]
    UnknownKey { service: String, version: u32, kind: EncryptionType },
    #[error("the ticket of {0:?} has expired; the user has to get a new one, with kinit or by logging on again")]
    Expired(String),
    #[error("the clock of {0:?} or of its domain controller differs from this node's by {1} s; synchronise the clocks with NTP")]
    Skew(String, u64),
    #[error(
        "the ticket of {0:?} has no PAC with a right signature; clear NO_AUTH_DATA_REQUIRED of the computer account, or upgrade the KDC"
    )]
    Pac(String),
    #[error("the client's Kerberos token was used before, or the node has had a million logons in five minutes")]
    Replay,
    #[error(transparent)]
    NameService(crate::domain::NameServiceError),
}

/// A client whose ticket is accepted.
#[derive(Debug)]
pub(crate) struct Accepted {
    pub(crate) member: Member,
    /// The realm of the user.
    pub(crate) realm: String,
    /// When the ticket ends, in seconds since 1970.
    pub(crate) until: u64,
    /// The AP-REP, if the client has asked for one.
    pub(super) reply: Vec<u8>,
    /// The client of DCE/RPC sends a third token (MS-KILE 3.4.5.1).
    pub(super) dce_style: bool,
    pub(crate) messages: Messages,
    ticket_key: Key,
}

/// The AP-REQ in a token, and whether it has come without the frame of GSS-API, as in DCE/RPC.
fn request_in(token: &[u8]) -> Option<(Value<'_>, bool)> {
    let outer = Value::of(token)?;
    if let Some(bare) = outer.message(14) {
        return Some((bare, true));
    }
    // Some clients have Microsoft's identifier here, which is as long.
    Some((Value::of(outer.bytes().get(MECHANISM.len()..)?.strip_prefix(&[1, 0])?)?.message(14)?, false))
}

/// True for the first token of Kerberos without SPNEGO around it.
pub(super) fn is_request(token: &[u8]) -> bool {
    request_in(token).is_some()
}

/// Checks an AP-REQ at `now`, which is in seconds since 1970.
pub(crate) fn accept(token: &[u8], keytab: &[KeytabEntry], replays: &Replays, now: u64) -> Result<Accepted, KerberosError> {
    let (request, dce_style) = request_in(token).ok_or(Malformed)?;
    let (service_key, ticket) = open_ticket(field(request, 3)?.message(1).ok_or(Malformed)?, keytab)?;
    let ticket = message(&ticket, 3)?;
    let (ticket_key, client) = (key_in(field(ticket, 1)?)?, ticket.principal(2).ok_or(Malformed)?);
    let encrypted = field(field(request, 4)?, 2)?.bytes();
    let authenticator = ticket_key.decrypt(AUTHENTICATOR, encrypted).ok_or(KerberosError::Modified)?;
    let authenticator = message(&authenticator, 2)?;
    if authenticator.principal(1).is_none_or(|named| !lease::case::same(&named, &client)) || field(ticket, 0)?.has_flag(INVALID) {
        return Err(Malformed);
    }
    let time = |of, number| field(of, number)?.time().ok_or(Malformed);
    let (made, from, until) = (time(authenticator, 5)?, time(ticket, 6).or_else(|_| time(ticket, 5))?, time(ticket, 7)?);
    let skew = made.abs_diff(now).max(from.saturating_sub(now));
    // A client whose clock is behind gets no new ticket before the old one has ended by that clock.
    let until = until + now.saturating_sub(made);
    if skew > SKEW_MAX {
        return Err(KerberosError::Skew(client, skew));
    } else if until <= now {
        return Err(KerberosError::Expired(client));
    }
    let realm = client.rsplit('@').next().unwrap_or_default().to_owned();
    let member = pac_in(ticket).and_then(|pac| pac::read(pac, service_key, &client)).ok_or(KerberosError::Pac(client))?;
    replays.admit(encrypted, made, now)?;

    // The reply repeats the client's key and number, because Linux' client does not read it.
    let (subkey, sequence) =
        (field(authenticator, 6).or_else(|_| field(ticket, 1))?, authenticator.field(7).map_or(0, Value::number));
    let part =
        fields(&[field(authenticator, 5)?.encoded(), field(authenticator, 4)?.encoded(), subkey.encoded(), number(sequence)]);
    let reply =
        encode(application(15), &fields(&[number(5), number(15), encrypt(&ticket_key, REPLY, &encode(application(27), &part))]));
    let reply = match (dce_style, field(request, 2)?.has_flag(MUTUAL_REQUIRED)) {
        (true, _) => reply,
        (false, true) => encode(application(0), &[&MECHANISM[..], &[2, 0], &reply].concat()),
        (false, false) => Vec::new(),
    };
    let messages = Messages::new(key_in(subkey)?, !reply.is_empty(), sequence);
    Ok(Accepted { member, realm, until, reply, dce_style, messages, ticket_key })
}

impl Accepted {
    /// Checks the third token of DCE/RPC.
    pub(super) fn confirm(&self, token: &[u8]) -> Result<(), KerberosError> {
        let encrypted = field(field(message(token, 15)?, 2)?, 2)?.bytes();
        // The node's own reply is under the same key.
        self.ticket_key.decrypt(REPLY, encrypted).filter(|_| !self.reply.ends_with(encrypted)).map(drop).ok_or(Malformed)
    }
}

/// Tries each key of the ticket's type. The name and the version outside of a ticket prove nothing, and an account has more names than its keytab.
fn open_ticket<'k>(ticket: Value<'_>, keytab: &'k [KeytabEntry]) -> Result<(&'k Key, Vec<u8>), KerberosError> {
    let part = field(ticket, 3)?;
    let (kind, encrypted) = (field(part, 0)?.number(), field(part, 2)?.bytes());
    let keys = keytab.iter().rev().map(|entry| &entry.key);
    if let Some(opened) = keys.filter(|key| key.kind() as u32 == kind).find_map(|key| Some((key, key.decrypt(TICKET, encrypted)?)))
    {
        return Ok(opened);
    }
    let service: String = ticket.principal(1).ok_or(Malformed)?.chars().take(super::USER_NAME_CHARS_MAX).collect();
    let host = |principal: &str| principal.rsplit('/').next()?.split(['.', '@', '$']).next().map(str::to_lowercase);
    if keytab.iter().all(|entry| host(&entry.principal) != host(&service)) {
        return Err(KerberosError::WrongService(service));
    }
    let kind = EncryptionType::of(kind).ok_or(KerberosError::NotAes(kind))?;
    Err(KerberosError::UnknownKey { service, version: part.field(1).map_or(0, Value::number), kind })
}

fn pac_in(ticket: Value<'_>) -> Option<&[u8]> {
    fn of_type(list: Value<'_>, wanted: u32) -> impl Iterator<Item = &[u8]> {
        list.items()
            .filter(move |item| item.field(0).map(Value::number) == Some(wanted))
            .filter_map(|item| Some(item.field(1)?.bytes()))
    }
    of_type(ticket.field(10)?, IF_RELEVANT).find_map(|inner| of_type(Value::of(inner)?, PAC).next())
}

fn field(sequence: Value<'_>, number: u32) -> Result<Value<'_>, KerberosError> {
    sequence.field(number).ok_or(Malformed)
}

fn message(bytes: &[u8], number: u32) -> Result<Value<'_>, KerberosError> {
    Value::of(bytes).and_then(|value| value.message(number)).ok_or(Malformed)
}

fn key_in(key: Value<'_>) -> Result<Key, KerberosError> {
    let kind = field(key, 0)?.number();
    Key::new(kind, field(key, 1)?.bytes()).ok_or(KerberosError::NotAes(kind))
}

/// EncryptedData.
fn encrypt(key: &Key, usage: u8, plain: &[u8]) -> Vec<u8> {
    fields(&[number(key.kind() as u32), Vec::new(), encode(Tag::OctetString, &key.encrypt(usage, plain))])
}

/// Says why these bytes are no keytab that a server can use, if they are none.
pub fn check_keytab(bytes: &[u8]) -> Result<(), String> {
    Ok(read_keytab(bytes).map(drop)?)
}

/// The authenticators that this node has accepted and that are not too old yet (RFC 4120, section
/// 3.2.3).
#[derive(Debug, Default)]
pub(crate) struct Replays(Mutex<BTreeSet<(u64, [u8; 32])>>);

impl Replays {
    /// Refuses an authenticator that has come before. Times are in seconds since 1970.
    fn admit(&self, authenticator: &[u8], made: u64, now: u64) -> Result<(), KerberosError> {
        let mut seen = self.0.lock();
        while seen.first().is_some_and(|(made, _)| made + SKEW_MAX < now) {
            seen.pop_first();
        }
        if seen.len() < REMEMBERED_MAX && seen.insert((made, Sha256::digest(authenticator).into())) {
            Ok(())
        } else {
            Err(KerberosError::Replay)
        }
    }
}
