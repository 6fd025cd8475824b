//! The client's side of a logon with NTLMv2 (MS-NLMP 3.3.2). The client signs nothing, so it needs no key.

use hmac::{Hmac, KeyInit as _, Mac as _};
use md5::Md5;

/// The first message of a logon (MS-NLMP 2.2.1.1).
pub(super) const NEGOTIATE: &[u8] = b"NTLMSSP\0\x01\0\0\0\x05\x02\x08\xa0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";
/// Where the fields of an `AUTHENTICATE_MESSAGE` without a version and a MIC begin.
const PAYLOAD_AT: usize = 64;

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn hmac_md5(key: &[u8], message: &[u8]) -> [u8; 16] {
    let mac = Hmac::<Md5>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.chain_update(message).finalize().into_bytes().into()
}

/// The `AUTHENTICATE_MESSAGE` that answers a challenge (MS-NLMP 2.2.1.3). None if the challenge is malformed.
pub(super) fn authenticate(user: &str, nt_hash: &[u8; 16], challenge: &[u8]) -> Option<Vec<u8>> {
    let number = |at: usize| Some(usize::from(u16::from_le_bytes(*challenge.get(at..)?.first_chunk()?)));
    let target_info = challenge.get(number(44)?..)?.get(..number(40)?)?;
    // The versions of the response and its time precede the client's nonce.
    let blob = [&[1, 1][..], &[0; 14], &rand::random::<[u8; 8]>(), &[0; 4], target_info, &[0; 4]].concat();
    let key = hmac_md5(nt_hash, &utf16(&user.to_uppercase()));
    let proof = hmac_md5(&key, &[challenge.get(24..32)?, &blob].concat());
    // The LM response, the NT response, the domain, the user, the machine and the session key.
    let fields = [vec![0; 24], [&proof[..], &blob].concat(), Vec::new(), utf16(user), Vec::new(), Vec::new()];
    let (mut message, mut at) = (b"NTLMSSP\0\x03\0\0\0".to_vec(), PAYLOAD_AT);
    for field in &fields {
        message.extend(u16::try_from(field.len()).ok()?.to_le_bytes().repeat(2));
        message.extend(u32::try_from(at).ok()?.to_le_bytes());
        at += field.len();
    }
    Some([&message, &NEGOTIATE[12..16], &fields.concat()].concat())
}
