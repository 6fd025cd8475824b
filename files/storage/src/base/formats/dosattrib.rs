//! `user.DOSATTRIB`: Samba's attributes and creation time of a file.

use std::time::SystemTime;

use super::record::{Record, filetime, time};
use crate::base::attributes::Attributes;

pub(crate) const XATTR: &str = "user.DOSATTRIB";
/// No version is longer.
pub(crate) const BYTES_MAX: usize = 256;
/// The flag which says that the creation time counts.
const HAS_CREATED: u32 = 0x10;

/// Reads any version. None if the bytes are none of them.
pub(crate) fn decode(bytes: &[u8]) -> Option<Record> {
    let text = bytes.split(|byte| *byte == 0).next()?;
    let at = (text.len() + 1).next_multiple_of(2);
    let fields = bytes.get((at + 4).next_multiple_of(4)..).unwrap_or_default();
    let number = |at: usize| Some(u32::from_le_bytes(*fields.get(at..)?.first_chunk()?));
    let created = |at: usize| time(*fields.get(at..)?.first_chunk()?);
    let valid_created = |at: usize| created(at).filter(|_| number(0).is_some_and(|valid| valid & HAS_CREATED != 0));
    let (attributes, created) = match bytes.get(at).copied().unwrap_or_default() {
        0 => (u32::from_str_radix(std::str::from_utf8(text).ok()?.strip_prefix("0x")?, 16).ok()?, None),
        1 => (number(0)?, created(24)),
        2 => (number(4)?, None),
        3 => (number(4)?, valid_created(28)),
        4 => (number(4)?, valid_created(16)),
        5 => (number(4)?, valid_created(8)),
        _ => return None,
    };
    Some(Record { attributes: Attributes::new(attributes).kept(), created, ..Record::default() })
}

/// Version 5.
pub(crate) fn encode(attributes: Attributes, created: SystemTime) -> Vec<u8> {
    let bits = attributes.bits() & !Attributes::NORMAL.bits();
    [&[0, 0, 5, 0, 5, 0, 0, 0][..], &(HAS_CREATED | 1).to_le_bytes(), &bits.to_le_bytes(), &filetime(created).to_le_bytes()]
        .concat()
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use hex_literal::hex;

    use super::*;

    #[test]
    fn each_version_is_read() {
        let (hidden, created) = (Attributes::HIDDEN | Attributes::SYSTEM, UNIX_EPOCH + Duration::from_secs(1_230_865_445));
        let (newest, time) = (hex!("00000500050000001100000006000000804066c5866cc901"), hex!("804066c5866cc901"));
        assert_eq!(encode(hidden, created), newest);
        for (bytes, created) in [
            (b"0x6".to_vec(), None),
            (b"0x6\0".to_vec(), None),
            ([&b"0x6\0\x01\0\x01\0\x06\0\0\0"[..], &[0; 20], &time, &[0; 8]].concat(), Some(created)),
            ([&b"0x06\0\0\x03\0\x03\0\0\0\x11\0\0\0\x06\0\0\0"[..], &[0; 20], &time, &[0; 8]].concat(), Some(created)),
            ([&hex!("0000040004000000 51000000 06000000")[..], &[9; 8], &time].concat(), Some(created)),
            ([&hex!("0000040004000000 01000000 06000000")[..], &[9; 8], &time].concat(), None),
            (newest.to_vec(), Some(created)),
        ] {
            assert_eq!(decode(&bytes).map(|record| (record.attributes, record.created)), Some((hidden, created)), "{bytes:?}");
        }
        assert_eq!((decode(b""), decode(&newest[..10])), (None, None));
    }
}
