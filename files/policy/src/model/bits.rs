//! The rights that the three bits of a mode stand for.

use storage::{Kind, UnixRights};

use terms::access::AccessMask;

/// The bit `r` of one class.
pub const READ: u32 = 4;
/// The bit `w` of one class.
pub const WRITE: u32 = 2;
/// The bit `x` of one class.
pub const EXECUTE: u32 = 1;
/// The setuid bit: a program runs as the file's owner.
pub const SETUID: u32 = 0o4000;
/// A program runs with the file's group, and a folder passes its group on.
pub const SETGID: u32 = 0o2000;
/// Only owners may take the names of the folder's entries.
pub const STICKY: u32 = 0o1000;
/// The rights that a user lacks without the bit `r`.
pub const NEED_READ: AccessMask = AccessMask::READ_DATA.union(AccessMask::READ_EA);
/// The rights that a user lacks without the bit `w`.
pub const NEED_WRITE: AccessMask = ADD.union(AccessMask::WRITE_EA).union(AccessMask::DELETE_CHILD);
/// The rights to add data to a file, or files and subfolders to a folder.
const ADD: AccessMask = AccessMask::WRITE_DATA.union(AccessMask::APPEND_DATA);
/// The rights with which a user can take all others. No bit of a mode gives them.
pub const CONTROL: AccessMask = AccessMask::WRITE_DAC.union(AccessMask::WRITE_OWNER);

/// The kind of file that the host's mode names.
pub fn kind_of(rights: &UnixRights) -> Kind {
    if rights.is_folder() { Kind::Directory } else { Kind::File }
}

/// The rights that smbd shows for three bits. It shows `rwx` as full control.
pub fn mask_of(bits: u32, is_folder: bool) -> AccessMask {
    let all = if is_folder { AccessMask::FILE_ALL } else { AccessMask::FILE_ALL.difference(AccessMask::DELETE) };
    let write = AccessMask::FILE_GENERIC_WRITE | if is_folder { AccessMask::DELETE_CHILD } else { AccessMask::empty() };
    let parts = [(READ, AccessMask::FILE_GENERIC_READ), (WRITE, write), (EXECUTE, AccessMask::FILE_GENERIC_EXECUTE), (7, all)];
    parts.into_iter().filter(|(bit, _)| bits & bit == *bit).fold(AccessMask::empty(), |mask, (_, part)| mask | part)
}

/// The rights that three bits give.
pub(super) fn granted_by(bits: u32, kind: Kind) -> AccessMask {
    mask_of(bits, kind == Kind::Directory).difference(CONTROL)
}

/// The rights that an entry has to deny in order to take these bits away.
pub(super) fn denial_of(bits: u32) -> AccessMask {
    let parts = [(READ, NEED_READ), (WRITE, NEED_WRITE), (EXECUTE, AccessMask::EXECUTE)];
    parts.into_iter().filter(|(bit, _)| bits & bit != 0).fold(AccessMask::empty(), |mask, (_, part)| mask | part)
}

/// The part of an inherited entry's rights that three bits leave. As in Unix, deleting a file
/// needs no `w` on it.
pub(super) fn limited_to(mask: AccessMask, bits: u32) -> AccessMask {
    let mut left = mask.mapped().difference(denial_of(!bits));
    if bits & WRITE == 0 {
        left.remove(AccessMask::WRITE_ATTRIBUTES);
    }
    if bits & (READ | WRITE) != READ | WRITE {
        left.remove(CONTROL);
    }
    if bits == 0 { AccessMask::empty() } else { left }
}

fn bits_if(reads: bool, writes: bool, executes: bool) -> u32 {
    u32::from(reads) * READ + u32::from(writes) * WRITE + u32::from(executes) * EXECUTE
}

/// The bits that give no more than these rights. `w` on a folder also allows deletions.
pub(super) fn bits_within(mask: AccessMask, kind: Kind) -> u32 {
    let write = if kind == Kind::Directory { ADD | AccessMask::DELETE_CHILD } else { AccessMask::WRITE_DATA };
    bits_if(mask.contains(AccessMask::READ_DATA), mask.contains(write), mask.contains(AccessMask::EXECUTE))
}

/// The bits without which the kernel would refuse one of these rights.
pub fn bits_needed(mask: AccessMask, kind: Kind) -> u32 {
    // A Windows ACL need not grant traversal, but the kernel requires `x` for any use of a folder.
    let enters = kind == Kind::Directory && mask.intersects(AccessMask::READ_DATA | ADD | AccessMask::EXECUTE);
    let writes = mask.intersects(ADD) || enters && mask.contains(AccessMask::DELETE_CHILD);
    bits_if(mask.contains(AccessMask::READ_DATA), writes, enters || mask.contains(AccessMask::EXECUTE))
}
