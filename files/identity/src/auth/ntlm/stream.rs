//! Signs and seals the messages that one side sends after an NTLM logon (MS-NLMP 3.4.3, 3.4.4.2).

use std::ops::Range;

use rc4::{KeyInit, Rc4, StreamCipher};

use super::flags;
use super::keys::{Side, hmac_md5, seal_key, sign_key};

pub(crate) struct Stream {
    sign_key: [u8; 16],
    cipher: Rc4,
    seals_checksum: bool,
    sequence: u32,
}

impl Stream {
    /// None for a client whose signatures would be CRC32.
    pub(super) fn new(session_key: &[u8; 16], negotiated: u32, side: Side, sequence: u32) -> Option<Stream> {
        let cipher = Rc4::new_from_slice(&seal_key(session_key, negotiated, side)).ok()?;
        let stream =
            Stream { sign_key: sign_key(session_key, side), cipher, seals_checksum: negotiated & flags::KEY_EXCH != 0, sequence };
        (negotiated & flags::EXTENDED_SESSIONSECURITY != 0).then_some(stream)
    }

    pub(crate) fn decrypt(&mut self, sealed: &mut [u8]) {
        self.cipher.apply_keystream(sealed);
    }

    /// The signature of the next message. The part `seal` of it is encrypted afterwards.
    pub(crate) fn sign(&mut self, message: &mut [u8], seal: Range<usize>) -> Vec<u8> {
        let sequence = self.sequence.to_le_bytes();
        self.sequence = self.sequence.wrapping_add(1);
        let checksum = &mut hmac_md5(&self.sign_key, &[&sequence, message])[..8];
        self.cipher.apply_keystream(&mut message[seal]);
        if self.seals_checksum {
            self.cipher.apply_keystream(checksum);
        }
        [&1_u32.to_le_bytes()[..], checksum, &sequence].concat()
    }
}

impl std::fmt::Debug for Stream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Stream").field("sequence", &self.sequence).finish_non_exhaustive()
    }
}
