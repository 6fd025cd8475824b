//! Reading and writing at places of an SMB2 message, with every bound checked.

use binrw::meta::{ReadEndian, WriteEndian};
use binrw::{BinRead, BinWrite};
pub(crate) use terms::bytes::{align_to, fixed, length, patch, put, span};

use super::WireError;

/// SMB2_FILEID (MS-SMB2 2.2.14.1): how an open is called on the wire.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, BinRead, BinWrite)]
#[brw(little)]
pub struct FileId {
    /// The part that outlives a connection, if the open does.
    pub persistent: u64,
    /// The part that is only good for one session.
    pub volatile: u64,
}

impl FileId {
    /// What a related request of a compound uses for "the open of the request before" (MS-SMB2 3.3.5.2.7.2).
    pub const RELATED: FileId = FileId { persistent: u64::MAX, volatile: u64::MAX };
}

/// How long an SMB2 header is: where every body begins (MS-SMB2 2.2.1).
pub(crate) const BODY: usize = 64;

/// Lists in SMB2 messages are aligned to this many bytes.
const ALIGNMENT: usize = 8;

/// Reads the fixed part of a body. It has to be there up to its last byte, reserved ones included: the body begins with its length, in
/// which the lowest bit only says that something follows.
pub(crate) fn body<T>(message: &[u8], what: &'static str) -> Result<T, WireError>
where
    T: ReadEndian + for<'a> BinRead<Args<'a> = ()>,
{
    let read = fixed(message, BODY, what)?;
    let size = message.get(BODY..).and_then(|body| body.first_chunk::<2>()).ok_or(WireError::Truncated(what))?;
    let end = BODY.saturating_add(usize::from(u16::from_le_bytes(*size) & !1));
    if message.len() < end { Err(WireError::Truncated(what)) } else { Ok(read) }
}

/// Appends structures of fixed length.
pub(crate) fn put_all<T>(bytes: &mut Vec<u8>, values: &[T])
where
    T: WriteEndian + for<'a> BinWrite<Args<'a> = ()>,
{
    for value in values {
        put(bytes, value);
    }
}

/// As [`span`], for what belongs behind the header: a length without an offset that leads past the header is no field of the message.
pub(crate) fn variable<'a>(
    message: &'a [u8],
    offset: impl TryInto<usize> + Copy,
    length: impl TryInto<usize>,
    what: &'static str,
) -> Result<&'a [u8], WireError> {
    let found = span(message, offset, length, what)?;
    if !found.is_empty() && offset.try_into().is_ok_and(|offset| offset < BODY) {
        return Err(WireError::Range(what));
    }
    Ok(found)
}

/// Appends zeros until the length is a multiple of eight.
pub(crate) fn align(bytes: &mut Vec<u8>) {
    align_to(bytes, 0, ALIGNMENT);
}
