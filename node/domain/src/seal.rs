//! The cryptography of a Netlogon channel with AES (MS-NRPC 3.1.4.3.1, 3.1.4.4.1, 3.3.4.2).

use std::fmt;
use std::ops::Range;

use aes::Aes128;
use cfb8::cipher::KeyIvInit as _;
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;

/// NL_AUTH_SHA2_SIGNATURE (MS-NRPC 2.2.1.3.3), in bytes. Its last 24 are zeros.
pub(crate) const TOKEN_BYTES: usize = 56;
/// The start of a token: HMAC-SHA256, AES-128, padding and no flags.
const ALGORITHMS: [u8; 8] = [0x13, 0, 0x1a, 0, 0xff, 0xff, 0, 0];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct SessionKey(pub(crate) [u8; 16]);

impl fmt::Debug for SessionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Keys stay out of logs.
        f.write_str("SessionKey")
    }
}

fn hmac(key: &[u8; 16], parts: &[&[u8]]) -> Hmac<Sha256> {
    parts.iter().fold(Hmac::new_from_slice(key).expect("HMAC takes keys of any length"), Hmac::chain_update)
}

fn first_bytes<const N: usize>(code: Hmac<Sha256>) -> [u8; N] {
    *code.finalize().into_bytes().first_chunk().expect("SHA-256 has 32 bytes")
}

/// AES-CFB8 in both directions. Each initialisation vector of Netlogon is eight bytes twice.
fn ciphers(key: [u8; 16], half: [u8; 8]) -> (cfb8::Encryptor<Aes128>, cfb8::Decryptor<Aes128>) {
    let vector: [u8; 16] = std::array::from_fn(|at| half[at % 8]);
    (cfb8::Encryptor::new(&key.into(), &vector.into()), cfb8::Decryptor::new(&key.into(), &vector.into()))
}

impl SessionKey {
    pub(crate) fn new(nt_hash: &[u8; 16], client_challenge: [u8; 8], server_challenge: [u8; 8]) -> SessionKey {
        SessionKey(first_bytes(hmac(nt_hash, &[&client_challenge, &server_challenge])))
    }

    /// Encrypts a credential or a new password.
    pub(crate) fn encrypt<const N: usize>(self, mut bytes: [u8; N]) -> [u8; N] {
        ciphers(self.0, [0; 8]).0.encrypt(&mut bytes);
        bytes
    }
}

/// Seals the PDUs of one connection. Both directions share one sequence of numbers.
#[derive(Debug)]
pub(crate) struct Seal {
    key: SessionKey,
    sequence: u32,
    /// False only for the controller of tests.
    is_client: bool,
    /// The checksum covers the whole PDU, and not only its body (MS-RPCE 3.3.1.5.2.2).
    pub(crate) signs_header: bool,
}

impl Seal {
    pub(crate) fn new(key: SessionKey, is_client: bool) -> Seal {
        Seal { key, sequence: 0, is_client, signs_header: false }
    }

    fn next_number(&mut self, from_client: bool) -> [u8; 8] {
        let [a, b, c, d] = self.sequence.to_be_bytes();
        self.sequence = self.sequence.wrapping_add(1);
        [a, b, c, d, u8::from(from_client) << 7, 0, 0, 0]
    }

    fn checksum(&self, confounder: [u8; 8], pdu: &[u8], body: Range<usize>) -> Hmac<Sha256> {
        hmac(&self.key.0, &[&ALGORITHMS, &confounder, if self.signs_header { pdu } else { &pdu[body] }])
    }

    /// Encrypts the body of a PDU in place, and returns the token that has to follow the PDU.
    pub(crate) fn seal(&mut self, pdu: &mut [u8], body: Range<usize>, mut confounder: [u8; 8]) -> Vec<u8> {
        let (mut number, checksum) = (self.next_number(self.is_client), first_bytes(self.checksum(confounder, pdu, body.clone())));
        let (mut cipher, _) = ciphers(self.key.0.map(|byte| byte ^ 0xf0), number);
        cipher.encrypt(&mut confounder);
        cipher.encrypt(&mut pdu[body]);
        ciphers(self.key.0, checksum).0.encrypt(&mut number);
        [ALGORITHMS, number, checksum, confounder, [0; 8], [0; 8], [0; 8]].concat()
    }

    /// Decrypts the body of a PDU in place. None unless it is the other side's next one, unchanged.
    pub(crate) fn unseal(&mut self, pdu: &mut [u8], body: Range<usize>, token: &[u8]) -> Option<()> {
        let &[ALGORITHMS, mut number, checksum, mut confounder, ..] = token.as_chunks::<8>().0 else { return None };
        let expected = self.next_number(!self.is_client);
        ciphers(self.key.0, checksum).1.decrypt(&mut number);
        let (_, mut cipher) = ciphers(self.key.0.map(|byte| byte ^ 0xf0), expected);
        cipher.decrypt(&mut confounder);
        cipher.decrypt(pdu.get_mut(body.clone())?);
        self.checksum(confounder, pdu, body).verify_truncated_left(&checksum).ok().filter(|()| number == expected)
    }
}

#[cfg(test)]
mod tests {
    use hex_literal::hex;

    use super::*;

    const KEY: SessionKey = SessionKey(hex!("0cb6948805f797bf2a82807973b89537"));

    /// The checksum of that example is over its whole message, so only the cipher is compared.
    #[test]
    fn a_body_is_encrypted_as_in_section_4_3_of_the_specification() {
        let (mut seal, mut body) = (Seal::new(KEY, true), hex!("30000000000000000000000000000000"));
        let token = seal.seal(&mut body, 0..16, hex!("717f5076c5902bcd"));
        assert_eq!((&token[24..32], body), (&hex!("632d1f547d2cf6ff")[..], hex!("c930c9a079d95c78bea6a3150908c11f")));
    }

    #[test]
    fn a_changed_repeated_or_reflected_pdu_is_refused() {
        let side = |is_client| Seal { signs_header: true, ..Seal::new(KEY, is_client) };
        let mut sealed = *b"headerbody";
        let token = side(false).seal(&mut sealed, 6..10, [7; 8]);
        let (mut client, mut plain) = (side(true), sealed);
        assert_eq!((client.unseal(&mut plain, 6..10, &token), &plain), (Some(()), b"headerbody"));
        assert_eq!(client.unseal(&mut sealed.clone(), 6..10, &token), None);
        assert_eq!(side(false).unseal(&mut sealed.clone(), 6..10, &token), None);
        for at in 0..sealed.len() + 32 {
            let mut changed = [&sealed[..], &token].concat();
            changed[at] ^= 1;
            let (pdu, token) = changed.split_at_mut(sealed.len());
            assert_eq!(side(true).unseal(pdu, 6..10, token), None, "byte {at}");
        }
    }
}
