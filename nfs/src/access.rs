//! The bits of ACCESS, which NFS 3 and NFS 4 number alike.

use files::AccessMask;

const READ: u32 = 1;
const LOOKUP: u32 = 2;
const MODIFY_AND_EXTEND: u32 = 4 | 8;
const DELETE: u32 = 0x10;
const EXECUTE: u32 = 0x20;
const READ_AND_LIST_XATTRS: u32 = 0x40 | 0x100;
const WRITE_XATTRS: u32 = 0x80;
/// The bits that NFS 4.2 adds.
pub(crate) const OF_XATTRS: u32 = READ_AND_LIST_XATTRS | WRITE_XATTRS;

/// The bits that have a meaning for a folder, or else for a file.
pub(crate) fn meaningful(is_folder: bool) -> u32 {
    READ | MODIFY_AND_EXTEND | if is_folder { LOOKUP | DELETE } else { EXECUTE }
}

pub(crate) fn allowed_by(rights: AccessMask) -> u32 {
    let needs = [
        (READ, AccessMask::READ_DATA),
        (MODIFY_AND_EXTEND, AccessMask::WRITE_DATA),
        (DELETE, AccessMask::DELETE_CHILD),
        (LOOKUP | EXECUTE, AccessMask::EXECUTE),
        (READ_AND_LIST_XATTRS, AccessMask::READ_EA),
        (WRITE_XATTRS, AccessMask::WRITE_EA),
    ];
    needs.into_iter().filter(|(_, need)| rights.contains(*need)).map(|(bits, _)| bits).sum()
}
