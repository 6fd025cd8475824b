//! Signs and seals messages with the key of a Kerberos logon (RFC 4121, section 4.2; MS-KILE 3.4.5.4.1).

use super::crypto::{BLOCK, Key, same};

/// Key usages.
pub(super) const ACCEPTOR_SEAL: u8 = 22;
pub(super) const ACCEPTOR_SIGN: u8 = 23;
pub(super) const INITIATOR_SEAL: u8 = 24;
pub(super) const INITIATOR_SIGN: u8 = 25;
/// Flags of a token.
pub(super) const SENT_BY_ACCEPTOR: u8 = 1;
pub(super) const SEALED: u8 = 2;
const ACCEPTOR_SUBKEY: u8 = 4;
pub(super) const HEADER_BYTES: usize = 16;
/// Windows takes a sealed message of DCE/RPC only with a block of filler.
const FILLER_BYTES: u8 = 16;

#[derive(Debug)]
pub(crate) struct Messages {
    pub(crate) key: Key,
    pub(super) flags: u8,
    /// The number of the next message in each direction.
    pub(super) sent: u64,
    received: u64,
}

impl Messages {
    pub(super) fn new(key: Key, acceptor_subkey: bool, sequence: u32) -> Messages {
        let flags = SENT_BY_ACCEPTOR | if acceptor_subkey { ACCEPTOR_SUBKEY } else { 0 };
        Messages { key, flags, sent: sequence.into(), received: sequence.into() }
    }

    /// The length of what [`sign`](Self::sign) or [`seal`](Self::seal) returns.
    pub(crate) fn token_bytes(&self, sealed: bool) -> usize {
        HEADER_BYTES + self.key.kind().mac_bytes() + if sealed { usize::from(FILLER_BYTES) + HEADER_BYTES + BLOCK } else { 0 }
    }

    fn next_header(&mut self, start: [u8; 8]) -> Vec<u8> {
        self.sent += 1;
        [start, (self.sent - 1).to_be_bytes()].concat()
    }

    /// Splits the header off a token, if that has the next number.
    fn take_header<'t>(&mut self, token: &'t [u8]) -> Option<([u8; HEADER_BYTES], &'t [u8])> {
        let (header, rest) = token.split_first_chunk::<HEADER_BYTES>()?;
        self.received += 1;
        header.ends_with(&(self.received - 1).to_be_bytes()).then_some((*header, rest))
    }

    pub(crate) fn sign(&mut self, message: &[u8]) -> Vec<u8> {
        let header = self.next_header([4, 4, self.flags, 0xff, 0xff, 0xff, 0xff, 0xff]);
        let checksum = self.key.checksum(ACCEPTOR_SIGN, &[message, &header]);
        [header, checksum].concat()
    }

    pub(crate) fn verify(&mut self, message: &[u8], token: &[u8]) -> Option<()> {
        let (header, checksum) = self.take_header(token)?;
        same(&self.key.checksum(INITIATOR_SIGN, &[message, &header]), checksum).then_some(())
    }

    /// Encrypts a message in place. The token has all else that the cipher adds.
    pub(crate) fn seal(&mut self, message: &mut [u8]) -> Vec<u8> {
        let mut header = self.next_header([5, 4, self.flags | SEALED, 0xff, 0, FILLER_BYTES, 0, 0]);
        let mut encrypted = self.key.encrypt(ACCEPTOR_SEAL, &[message, &[0; FILLER_BYTES as usize][..], &header].concat());
        let rotation = HEADER_BYTES + self.key.kind().mac_bytes();
        encrypted.rotate_right(rotation + usize::from(FILLER_BYTES));
        header[7] = rotation.to_le_bytes()[0];
        message.copy_from_slice(&encrypted.split_off(encrypted.len() - message.len()));
        [header, encrypted].concat()
    }

    pub(crate) fn unseal(&mut self, message: &mut [u8], token: &[u8]) -> Option<()> {
        let (mut header, rest) = self.take_header(token)?;
        let [filler, rotation] = [4, 6].map(|at| usize::from(u16::from_be_bytes([header[at], header[at + 1]])));
        let mut encrypted = [rest, message].concat();
        let rotation = (rotation + filler).checked_rem(encrypted.len())?;
        encrypted.rotate_left(rotation);
        header[6..8].fill(0);
        let plain = self.key.decrypt(INITIATOR_SEAL, &encrypted)?;
        let plain = plain.strip_suffix(&header).filter(|plain| plain.len() == message.len() + filler)?;
        message.copy_from_slice(&plain[..message.len()]);
        Some(())
    }
}
