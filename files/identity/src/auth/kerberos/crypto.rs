//! Kerberos' AES with SHA-1 (RFC 3961, RFC 3962) and with SHA-2 (RFC 8009).

use std::fmt;

use aes::cipher::BlockCipherEncrypt;
use aes::{Aes128, Aes256};
use cts::{CbcCs3, Decrypt, Encrypt, KeyIvInit};
use hmac::{Hmac, KeyInit, Mac};
use sha1::Sha1;
use sha2::{Sha256, Sha384};

/// Bytes of a block of AES, and of the confounder.
pub(super) const BLOCK: usize = 16;
const ZERO_IV: [u8; BLOCK] = [0; BLOCK];
/// The last byte of the constant from which a key for checksums, encryption or integrity is derived.
const CHECKSUM: u8 = 0x99;
const ENCRYPTION: u8 = 0xAA;
const INTEGRITY: u8 = 0x55;
const CHECKED: &str = "the lengths of key and text are checked";

/// An encryption type, with its number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EncryptionType {
    Aes128Sha1 = 17,
    Aes256Sha1 = 18,
    Aes128Sha256 = 19,
    Aes256Sha384 = 20,
}
use EncryptionType::{Aes128Sha1, Aes128Sha256, Aes256Sha1, Aes256Sha384};

impl EncryptionType {
    pub(super) fn of(number: u32) -> Option<EncryptionType> {
        [Aes128Sha1, Aes256Sha1, Aes128Sha256, Aes256Sha384].into_iter().find(|kind| *kind as u32 == number)
    }

    fn key_bytes(self) -> usize {
        if matches!(self, Aes128Sha1 | Aes128Sha256) { 16 } else { 32 }
    }

    pub(super) fn mac_bytes(self) -> usize {
        match self {
            Aes128Sha1 | Aes256Sha1 => 12,
            Aes128Sha256 => 16,
            Aes256Sha384 => 24,
        }
    }

    fn is_sha1(self) -> bool {
        matches!(self, Aes128Sha1 | Aes256Sha1)
    }

    fn hmac(self, key: &[u8], parts: &[&[u8]], bytes: usize) -> Vec<u8> {
        fn with<M: Mac + KeyInit>(key: &[u8], parts: &[&[u8]]) -> Vec<u8> {
            parts
                .iter()
                .fold(M::new_from_slice(key).expect("HMAC takes keys of any length"), Mac::chain_update)
                .finalize()
                .into_bytes()
                .to_vec()
        }
        let mut code = match self {
            Aes128Sha1 | Aes256Sha1 => with::<Hmac<Sha1>>(key, parts),
            Aes128Sha256 => with::<Hmac<Sha256>>(key, parts),
            Aes256Sha384 => with::<Hmac<Sha384>>(key, parts),
        };
        code.truncate(bytes);
        code
    }
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Key {
    kind: EncryptionType,
    bytes: Vec<u8>,
}

impl Key {
    /// None for another encryption type, or a wrong length.
    pub(super) fn new(kind: u32, bytes: &[u8]) -> Option<Key> {
        EncryptionType::of(kind).filter(|kind| kind.key_bytes() == bytes.len()).map(|kind| Key { kind, bytes: bytes.to_vec() })
    }

    pub(crate) fn kind(&self) -> EncryptionType {
        self.kind
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    fn derive(&self, usage: u8, purpose: u8) -> Vec<u8> {
        let constant = [0, 0, 0, usage, purpose];
        if !self.kind.is_sha1() {
            let bytes = if purpose == ENCRYPTION { self.kind.key_bytes() } else { self.kind.mac_bytes() };
            let bits = u32::try_from(bytes * 8).expect(CHECKED).to_be_bytes();
            return self.kind.hmac(&self.bytes, &[&1_u32.to_be_bytes(), &constant, &[0], &bits], bytes);
        }
        self.derive_from(fold(constant))
    }

    /// DK of RFC 3961, section 5.1, for a constant that is folded already.
    fn derive_from(&self, folded: [u8; BLOCK]) -> Vec<u8> {
        let (mut block, mut derived) = (folded.into(), Vec::new());
        while derived.len() < self.bytes.len() {
            match Aes128::new_from_slice(&self.bytes) {
                Ok(cipher) => cipher.encrypt_block(&mut block),
                Err(_) => Aes256::new_from_slice(&self.bytes).expect(CHECKED).encrypt_block(&mut block),
            }
            derived.extend_from_slice(&block);
        }
        derived
    }

    pub(super) fn checksum(&self, usage: u8, parts: &[&[u8]]) -> Vec<u8> {
        self.kind.hmac(&self.derive(usage, CHECKSUM), parts, self.kind.mac_bytes())
    }

    fn integrity(&self, usage: u8, plain: &[u8], encrypted: &[u8]) -> Vec<u8> {
        let covered: &[&[u8]] = if self.kind.is_sha1() { &[plain] } else { &[&ZERO_IV, encrypted] };
        self.kind.hmac(&self.derive(usage, INTEGRITY), covered, self.kind.mac_bytes())
    }

    /// Encrypts a message, which is not empty.
    pub(super) fn encrypt(&self, usage: u8, message: &[u8]) -> Vec<u8> {
        let plain = [&rand::random::<[u8; BLOCK]>(), message].concat();
        let (key, mut encrypted) = (self.derive(usage, ENCRYPTION), plain.clone());
        let done = match CbcCs3::<Aes128>::new_from_slices(&key, &ZERO_IV) {
            Ok(cipher) => cipher.encrypt(&mut encrypted),
            Err(_) => CbcCs3::<Aes256>::new_from_slices(&key, &ZERO_IV).expect(CHECKED).encrypt(&mut encrypted),
        };
        done.expect(CHECKED);
        let code = self.integrity(usage, &plain, &encrypted);
        [encrypted, code].concat()
    }

    /// None if it is not of this key and usage, or was changed.
    pub(super) fn decrypt(&self, usage: u8, message: &[u8]) -> Option<Vec<u8>> {
        let (encrypted, code) =
            message.split_at(message.len().checked_sub(self.kind.mac_bytes()).filter(|length| *length > BLOCK)?);
        let (key, mut plain) = (self.derive(usage, ENCRYPTION), encrypted.to_vec());
        match CbcCs3::<Aes128>::new_from_slices(&key, &ZERO_IV) {
            Ok(cipher) => cipher.decrypt(&mut plain).ok()?,
            Err(_) => CbcCs3::<Aes256>::new_from_slices(&key, &ZERO_IV).ok()?.decrypt(&mut plain).ok()?,
        }
        same(&self.integrity(usage, &plain, encrypted), code).then(|| plain.split_off(BLOCK))
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Keys stay out of logs.
        self.kind.fmt(f)
    }
}

/// The keys of a password for AES with SHA-1, each with its encryption type (RFC 3962, section 4).
pub(crate) fn keys_of_password(password: &str, salt: &str) -> [(u16, Vec<u8>); 2] {
    keys_after(4096, password, salt)
}

fn keys_after(rounds: u32, password: &str, salt: &str) -> [(u16, Vec<u8>); 2] {
    /// The n-fold of "kerberos" (RFC 3961, appendix A.1).
    const FOLDED: [u8; BLOCK] = *b"kerberos\x7b\x9b\x5b\x2b\x93\x13\x2b\x93";
    let stretched = pbkdf2::pbkdf2_hmac_array::<Sha1, 32>(password.as_bytes(), salt.as_bytes(), rounds);
    [Aes128Sha1, Aes256Sha1]
        .map(|kind| (kind as u16, Key { kind, bytes: stretched[..kind.key_bytes()].to_vec() }.derive_from(FOLDED)))
}

/// Compares two codes in a time that does not depend on where they differ.
pub(in crate::auth) fn same(one: &[u8], other: &[u8]) -> bool {
    let blinded = |code| Hmac::<Sha256>::new_from_slice(&[]).expect(CHECKED).chain_update(code).finalize();
    blinded(one) == blinded(other)
}

/// The n-fold of RFC 3961, section 5.1, to one block: copies of the constant, each rotated by 13 more bits, added with the carry wrapping around.
fn fold(constant: [u8; 5]) -> [u8; BLOCK] {
    let value = constant.iter().fold(0_u64, |value, byte| value << 8 | u64::from(*byte));
    let rotated = |bits: usize| (value >> bits | value << (40 - bits)).to_be_bytes().into_iter().skip(3);
    let copies: Vec<u8> = (0..BLOCK).flat_map(|copy| rotated(13 * copy % 40)).collect();
    let add = |sum: u128, block: &[u8; BLOCK]| {
        let (sum, carry) = sum.overflowing_add(u128::from_be_bytes(*block));
        sum + u128::from(carry)
    };
    copies.as_chunks().0.iter().fold(0, add).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use hex_literal::hex;

    #[test]
    fn a_password_has_the_keys_of_rfc_3962() {
        let expected = [
            (17, hex!("4c01cd46d632d01e6dbe230a01ed642a").to_vec()),
            (18, hex!("55a6ac740ad17b4846941051e1e8b0a7548d93b0ab30a8bc3ff16280382b8c2a").to_vec()),
        ];
        assert_eq!(super::keys_after(1200, "password", "ATHENA.MIT.EDUraeburn"), expected);
    }
}
