//! Kerberos as a plain mechanism of GSS-API, for RPCSEC_GSS (RFC 4121, section 4.2).
//!
//! The messages of one context come in any order. RPCSEC_GSS has sequence numbers of its own, so
//! this module does not check the numbers in tokens.

use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use sha2::{Digest, Sha256};

use super::crypto::{Key, same};
use super::messages::{ACCEPTOR_SEAL, ACCEPTOR_SIGN, HEADER_BYTES, INITIATOR_SEAL, INITIATOR_SIGN, SEALED, SENT_BY_ACCEPTOR};
use super::{Accepted, KerberosError};
use crate::domain::Domain;
use crate::{Sid, Token};

/// The first bytes of the two kinds of token.
const MIC: [u8; 2] = [4, 4];
const WRAP: [u8; 2] = [5, 4];

/// The reason for refusing a ticket, with advice for the operator.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct TicketRefused(KerberosError);

/// The outcome of an accepted ticket.
#[derive(Debug)]
pub struct GssLogon {
    /// The user's name, as `EXAMPLE\alice`.
    pub name: String,
    /// The user's SIDs and Unix ids.
    pub token: Token,
    /// The end of the ticket, in seconds since 1970.
    pub until: u64,
    /// The AP-REP, if the client has asked for one.
    pub reply: Vec<u8>,
    /// The key for the messages that follow.
    pub key: GssKey,
}

/// One side's key for the messages of a context.
#[derive(Debug)]
pub struct GssKey {
    key: Key,
    flags: u8,
    sent: AtomicU64,
}

/// The key usages of one direction.
struct Usages {
    sign: u8,
    seal: u8,
}

impl Usages {
    fn of_sender(flags: u8) -> Usages {
        if flags & SENT_BY_ACCEPTOR == 0 {
            Usages { sign: INITIATOR_SIGN, seal: INITIATOR_SEAL }
        } else {
            Usages { sign: ACCEPTOR_SIGN, seal: ACCEPTOR_SEAL }
        }
    }
}

impl Domain {
    /// Checks the first token of a context. The leader gives a new user Unix ids meanwhile.
    pub async fn accept_gss(&self, token: &[u8]) -> Result<GssLogon, TicketRefused> {
        let mut ticket = self.accept(token).map_err(TicketRefused)?;
        self.add_host_ids(&mut ticket).await.map_err(|error| TicketRefused(KerberosError::NameService(error)))?;
        let Accepted { member, until, reply, dce_style, messages, .. } = ticket;
        if dce_style {
            return Err(TicketRefused(KerberosError::Malformed));
        }
        let name = format!("{}\\{}", member.domain, member.name);
        if !member.groups.is_empty()
            && let Err(error) = self.provide_ids(std::iter::once(&member.sid).chain(&member.groups)).await
        {
            tracing::warn!(user = name, %error, "a user logs on without the Unix ids that the id map still lacks");
        }
        let key = GssKey::new(messages.key, messages.flags, messages.sent);
        Ok(GssLogon { name, token: self.token(Arc::new(member)), until, reply, key })
    }
}

impl GssKey {
    pub(super) fn new(key: Key, flags: u8, first_number: u64) -> GssKey {
        GssKey { key, flags, sent: first_number.into() }
    }

    fn next_number(&self) -> [u8; 8] {
        self.sent.fetch_add(1, Ordering::Relaxed).to_be_bytes()
    }

    /// The usages differ by direction, so a reflected token fails.
    fn of_peer(&self) -> Usages {
        Usages::of_sender(self.flags ^ SENT_BY_ACCEPTOR)
    }

    /// Returns the MIC token of a message.
    pub fn sign(&self, message: &[u8]) -> Vec<u8> {
        let header = [&MIC[..], &[self.flags], &[0xff; 5], &self.next_number()].concat();
        let checksum = self.key.checksum(Usages::of_sender(self.flags).sign, &[message, &header]);
        [header, checksum].concat()
    }

    /// True if the peer has made this MIC token for this message.
    #[must_use]
    pub fn verifies(&self, message: &[u8], token: &[u8]) -> bool {
        let Some((header, checksum)) = token.split_first_chunk::<HEADER_BYTES>() else { return false };
        header.starts_with(&MIC) && same(&self.key.checksum(self.of_peer().sign, &[message, header]), checksum)
    }

    /// Returns an encrypted Wrap token, without filler or rotation.
    pub fn seal(&self, message: &[u8]) -> Vec<u8> {
        let header = [&WRAP[..], &[self.flags | SEALED, 0xff], &[0; 4], &self.next_number()].concat();
        let encrypted = self.key.encrypt(Usages::of_sender(self.flags).seal, &[message, &header].concat());
        [header, encrypted].concat()
    }

    /// Returns the message in the peer's Wrap token. None unless the token is whole and encrypted.
    pub fn unseal(&self, token: &[u8]) -> Option<Vec<u8>> {
        let (&(mut header), rotated) = token.split_first_chunk::<HEADER_BYTES>()?;
        let [filler, rotation] = [4, 6].map(|at| usize::from(u16::from_be_bytes([header[at], header[at + 1]])));
        let (end, start) = rotated.split_at(rotation.checked_rem(rotated.len())?);
        let decrypt = |encrypted: &[u8]| self.key.decrypt(self.of_peer().seal, encrypted);
        let mut plain = if end.is_empty() { decrypt(start) } else { decrypt(&[start, end].concat()) }?;
        // The encrypted copy of the header has no rotation.
        header[6..8].fill(0);
        plain.truncate(plain.strip_suffix(&header)?.len().checked_sub(filler)?);
        (header.starts_with(&WRAP) && header[2] & SEALED != 0).then_some(plain)
    }
}

/// A hash of a user and a number, which is the same on all nodes and in all versions.
/// The hash is cryptographic, so that no other user can choose a number with the same result.
pub fn user_digest(user: &Sid, number: u64) -> NonZeroU64 {
    let digest = Sha256::new().chain_update(number.to_be_bytes()).chain_update(user.as_bytes()).finalize();
    digest.first_chunk().and_then(|bytes| NonZeroU64::new(u64::from_be_bytes(*bytes))).unwrap_or(NonZeroU64::MIN)
}
