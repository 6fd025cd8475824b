//! The data of reparse points (MS-FSCC 2.1.2), and the error that names a symbolic link
//! (MS-SMB2 2.2.2.2.1).

pub use terms::reparse::{TAG_JUNCTION, TAG_NFS, TAG_SYMLINK};

use super::bytes::{length, span};
use super::{WireError, text};

/// The tag, the length of the data, and two reserved bytes.
pub const HEADER_BYTES: usize = 8;
/// MAXIMUM_REPARSE_DATA_BUFFER_SIZE
const BYTES_MAX: usize = 16 << 10;
const WHAT: &str = "a reparse point";
/// IO_REPARSE_TAG_AF_UNIX, with which Windows and Linux 7.2 make a socket.
const TAG_SOCKET: u32 = 0x8000_0023;
/// SYMLINK_FLAG_RELATIVE
const RELATIVE: u32 = 1;

/// The data of a reparse point.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReparsePoint {
    /// A symbolic link.
    Symlink {
        /// Its substitute name.
        target: String,
        /// SYMLINK_FLAG_RELATIVE
        is_relative: bool,
    },
    /// A junction, with its substitute name.
    Junction(String),
    /// A symbolic link in the form of NFS, whose target is a POSIX path.
    NfsSymlink(String),
    /// A named pipe.
    Pipe,
    /// A Unix socket.
    Socket,
    /// A character device, with its major and minor number.
    Character(u32, u32),
    /// A block device, with its major and minor number.
    Block(u32, u32),
}

fn array<const N: usize>(bytes: &[u8], at: usize) -> Result<[u8; N], WireError> {
    terms::bytes::array_at(bytes, at).ok_or(WireError::Truncated(WHAT))
}

/// The tag of a reparse buffer, and the data behind its header.
pub fn split(buffer: &[u8]) -> Result<(u32, &[u8]), WireError> {
    let data_bytes = usize::from(u16::from_le_bytes(array(buffer, 4)?));
    let data = buffer.get(HEADER_BYTES..).filter(|data| data.len() == data_bytes && buffer.len() <= BYTES_MAX);
    Ok((u32::from_le_bytes(array(buffer, 0)?), data.ok_or(WireError::Range(WHAT))?))
}

impl ReparsePoint {
    /// Reads a reparse buffer. None for any other tag than those of this module.
    pub fn decode(buffer: &[u8]) -> Result<Option<ReparsePoint>, WireError> {
        let (tag, data) = split(buffer)?;
        let (short, long) = (|at| array(data, at).map(u16::from_le_bytes), |at| array(data, at).map(u32::from_le_bytes));
        let rest = |at: usize| data.get(at..).ok_or(WireError::Truncated(WHAT));
        let substitute = |names_at| text::decode(span(rest(names_at)?, short(0)?, short(2)?, WHAT)?, WHAT);
        Ok(Some(match tag {
            TAG_SYMLINK => ReparsePoint::Symlink { target: substitute(12)?, is_relative: long(8)? & RELATIVE != 0 },
            TAG_JUNCTION => ReparsePoint::Junction(substitute(8)?),
            TAG_SOCKET => ReparsePoint::Socket,
            TAG_NFS => match &array(data, 0)? {
                b"LNK\x01\0\0\0\0" => ReparsePoint::NfsSymlink(text::decode(rest(8)?, WHAT)?),
                b"FIFO\0\0\0\0" => ReparsePoint::Pipe,
                b"SOCK\0\0\0\0" => ReparsePoint::Socket,
                b"CHR\0\0\0\0\0" => ReparsePoint::Character(long(8)?, long(12)?),
                b"BLK\0\0\0\0\0" => ReparsePoint::Block(long(8)?, long(12)?),
                _ => return Err(WireError::Value(WHAT)),
            },
            _ => return Ok(None),
        }))
    }

    /// The reparse buffer.
    pub fn encode(&self) -> Vec<u8> {
        self.encode_with(0, 1)
    }

    /// An error response has the length of the unparsed path in place of the reserved bytes. Zeros
    /// fill the data up to a multiple of `alignment`.
    fn encode_with(&self, unparsed_bytes: u16, alignment: usize) -> Vec<u8> {
        let nfs = |kind: &[u8], data: &[u8]| (TAG_NFS, [kind, &[0; 4], data].concat());
        let device = |major: &u32, minor: &u32| [major.to_le_bytes(), minor.to_le_bytes()].concat();
        let (tag, mut data) = match self {
            ReparsePoint::Symlink { target, is_relative } => {
                (TAG_SYMLINK, names(target, &u32::from(*is_relative).to_le_bytes(), &[]))
            }
            ReparsePoint::Junction(target) => (TAG_JUNCTION, names(target, &[], &[0; 2])),
            ReparsePoint::NfsSymlink(target) => nfs(b"LNK\x01", &text::encode(target)),
            ReparsePoint::Pipe => nfs(b"FIFO", &[]),
            ReparsePoint::Socket => nfs(b"SOCK", &[]),
            ReparsePoint::Character(major, minor) => nfs(b"CHR\0", &device(major, minor)),
            ReparsePoint::Block(major, minor) => nfs(b"BLK\0", &device(major, minor)),
        };
        data.resize(data.len().next_multiple_of(alignment), 0);
        [&tag.to_le_bytes()[..], &length::<u16>(data.len()).to_le_bytes(), &unparsed_bytes.to_le_bytes(), &data].concat()
    }

    /// Appends the ERROR Response for STATUS_STOPPED_ON_SYMLINK. `unparsed` is the rest of the
    /// request's path. Dialect 3.1.1 has the data `in_context`.
    pub fn encode_error(&self, unparsed: &str, in_context: bool, message: &mut Vec<u8>) {
        let size = |bytes: &[u8]| length::<u32>(bytes.len()).to_le_bytes();
        // go-smb2 needs an error context whose length is a multiple of 8. Samba and smbprotocol
        // refuse padding behind the context, so the padding is a part of the link's data.
        let alignment = if in_context { 8 } else { 1 };
        let tagged = [&b"SYML"[..], &self.encode_with(length(text::length(unparsed)), alignment)].concat();
        let mut data = [&size(&tagged)[..], &tagged].concat();
        if in_context {
            data = [&size(&data)[..], &[0; 4], &data].concat();
        }
        message.extend([&[9, 0, u8::from(in_context), 0][..], &size(&data), &data].concat());
    }
}

/// The offsets and lengths of a link's two names, its `flags`, and the names with this `ending`.
fn names(target: &str, flags: &[u8], ending: &[u8]) -> Vec<u8> {
    let of_server = target.strip_prefix(r"\??\UNC").map(|path| format!("\\{path}"));
    let printed = of_server.as_deref().or_else(|| target.strip_prefix(r"\??\")).unwrap_or(target);
    let (substitute, printed) = (text::encode(target), text::encode(printed));
    let places = [0, substitute.len(), substitute.len().saturating_add(ending.len()), printed.len()];
    [places.map(|place| length::<u16>(place).to_le_bytes()).as_flattened(), flags, &substitute, ending, &printed, ending].concat()
}

#[cfg(test)]
mod tests {
    use super::ReparsePoint;

    #[test]
    fn an_error_context_is_padded_whatever_the_length_of_the_target() {
        for (target, context_bytes, padded_bytes) in [("a", 32, 40), ("ab", 40, 48)] {
            let mut message = Vec::new();
            ReparsePoint::Symlink { target: target.into(), is_relative: true }.encode_error("", true, &mut message);
            assert!(message.starts_with(&[9, 0, 1, 0, padded_bytes, 0, 0, 0, context_bytes]));
            assert_eq!(message.split_off(8).len(), usize::from(padded_bytes));
        }
    }

    #[test]
    fn each_kind_is_read_back_and_no_part_of_it_is_accepted() {
        for point in [
            ReparsePoint::Symlink { target: r"..\ä".into(), is_relative: true },
            ReparsePoint::Junction(r"\??\C:\data".into()),
            ReparsePoint::NfsSymlink("/etc".into()),
            ReparsePoint::Pipe,
            ReparsePoint::Socket,
            ReparsePoint::Character(1, 3),
            ReparsePoint::Block(8, 0),
        ] {
            let mut bytes = point.encode();
            assert_eq!(ReparsePoint::decode(&bytes), Ok(Some(point)));
            while bytes.pop().is_some() {
                assert!(ReparsePoint::decode(&bytes).is_err());
            }
        }
    }
}
