//! Decodes the extended attributes that a client sets (MS-FSCC 2.4.16).

use files::{EA_BYTES_MAX, Error, FileError};

use crate::ntstatus::status;
use crate::wire::NtStatus;
use crate::wire::info::ea::{FullEa, NEED_EA, decode_attributes, encode_attributes};

/// Bytes of a name.
const NAME_BYTES_MAX: usize = 254;
/// A longer list is refused unread, because decoding takes several times its size.
const LIST_BYTES_MAX: usize = 128 << 10;

/// Reads what a client sets.
pub(super) fn parse(data: &[u8]) -> Result<Vec<FullEa>, NtStatus> {
    if data.len() > LIST_BYTES_MAX {
        return Err(NtStatus::EA_TOO_LARGE);
    }
    let attributes = decode_attributes(data).map_err(|_| NtStatus::EA_LIST_INCONSISTENT)?;
    for FullEa { flags, name, .. } in &attributes {
        let legal = |byte: &u8| byte.is_ascii() && !byte.is_ascii_control() && !b"\"*+,/:;<=>?[\\]|".contains(byte);
        if name.is_empty() || name.len() > NAME_BYTES_MAX || !name.iter().all(legal) || flags & !NEED_EA != 0 {
            return Err(NtStatus::INVALID_EA_NAME);
        }
    }
    if encode_attributes(&attributes, EA_BYTES_MAX).1 { Ok(attributes) } else { Err(NtStatus::EA_TOO_LARGE) }
}

/// The status for attributes that were not set. A file without room for more gives DISK_FULL, which
/// Linux reports as ENOSPC. Linux would make EIO of EA_TOO_LARGE.
pub(super) fn refusal(error: Error) -> NtStatus {
    if error == Error::File(FileError::AttributesTooLarge) { NtStatus::DISK_FULL } else { status(error) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attribute(name: &str, value: &str) -> FullEa {
        FullEa { flags: 0, name: name.into(), value: value.into() }
    }

    fn parsed(name: &str, value: &str) -> Result<Vec<FullEa>, NtStatus> {
        parse(&encode_attributes(&[attribute(name, value)], usize::MAX).0)
    }

    #[test]
    fn names_are_legal_and_stay_as_they_are() {
        assert_eq!(parsed("NewEA", "x"), Ok(vec![attribute("NewEA", "x")]));
        for name in ["", "a*", "a,b", "a\u{1}", "grün"] {
            assert_eq!(parsed(name, "x"), Err(NtStatus::INVALID_EA_NAME), "{name}");
        }
        assert_eq!(parsed("a", &"x".repeat(EA_BYTES_MAX)), Err(NtStatus::EA_TOO_LARGE));
        assert_eq!(parse(&[1, 0, 0]), Err(NtStatus::EA_LIST_INCONSISTENT));
    }
}
