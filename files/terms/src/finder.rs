//! The data that Apple's Finder gets with each entry of a listing.

use crate::access::AccessMask;

/// The data that replaces the size of the extended attributes and the short name in FileIdBothDirectoryInformation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FinderEntry {
    /// The most that the user may do with the file.
    pub maximal: AccessMask,
    /// The length of its resource fork.
    pub fork_bytes: u64,
    /// Its Finder info.
    pub info: [u8; 32],
    /// It has named streams.
    pub has_streams: bool,
    /// Its Unix mode. Zero leaves that to the client.
    pub mode: u16,
}
