//! Reading and writing at places of a buffer, with every bound checked.

use std::io::{Cursor, ErrorKind};

use binrw::meta::{ReadEndian, WriteEndian};
use binrw::{BinRead, BinWrite};

use crate::WireError;

/// Reads a structure of fixed length that begins at `at`.
pub fn fixed<T>(bytes: &[u8], at: usize, what: &'static str) -> Result<T, WireError>
where
    T: ReadEndian + for<'a> BinRead<Args<'a> = ()>,
{
    let bytes = bytes.get(at..).ok_or(WireError::Truncated(what))?;
    T::read(&mut Cursor::new(bytes)).map_err(|error| {
        let cause = error.root_cause();
        if matches!(cause, binrw::Error::BadMagic { .. }) {
            WireError::Mark(what)
        } else if matches!(cause, binrw::Error::Io(error) if error.kind() == ErrorKind::UnexpectedEof) {
            WireError::Truncated(what)
        } else {
            WireError::Value(what)
        }
    })
}

/// Appends a structure of fixed length.
///
/// # Panics
///
/// If a check in the structure's declaration refuses the value.
pub fn put<T>(bytes: &mut Vec<u8>, value: &T)
where
    T: WriteEndian + for<'a> BinWrite<Args<'a> = ()>,
{
    let end = bytes.len() as u64;
    let mut cursor = Cursor::new(bytes);
    cursor.set_position(end);
    value.write(&mut cursor).expect("writing to memory does not fail");
}

/// The bytes that an offset and a length of a message name. Without a length the offset means nothing and is not looked at.
pub fn span<'a>(
    bytes: &'a [u8],
    offset: impl TryInto<usize>,
    length: impl TryInto<usize>,
    what: &'static str,
) -> Result<&'a [u8], WireError> {
    let length: usize = length.try_into().map_err(|_| WireError::Range(what))?;
    if length == 0 {
        return Ok(&[]);
    }
    let offset: usize = offset.try_into().map_err(|_| WireError::Range(what))?;
    let end = offset.checked_add(length).ok_or(WireError::Range(what))?;
    bytes.get(offset..end).ok_or(WireError::Range(what))
}

/// Appends zeros until the length counted from `start` is a multiple of `alignment`.
pub fn align_to(bytes: &mut Vec<u8>, start: usize, alignment: usize) {
    let length = bytes.len().saturating_sub(start).next_multiple_of(alignment);
    bytes.resize(start.saturating_add(length), 0);
}

/// The length of a buffer as a field of the wire.
///
/// # Panics
/// When the buffer is longer than the field can say. Only what this program made is encoded, and it keeps its limits.
pub fn length<T: TryFrom<usize>>(of: usize) -> T {
    T::try_from(of).ok().expect("what is sent is not longer than its length field can say")
}

/// Overwrites the four bytes at `at`, which were written before.
pub fn patch(bytes: &mut [u8], at: usize, value: u32) {
    if let Some(place) = at.checked_add(4).and_then(|end| bytes.get_mut(at..end)) {
        place.copy_from_slice(&value.to_le_bytes());
    }
}

/// `N` bytes of `bytes` from `at` on, if they are there.
pub fn array_at<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}
