//! The attribute NTACL: the ACL that Samba's module `acl_xattr` stores, with a hash of the Unix permissions that it belongs to.

use sha2::{Digest as _, Sha256};

use super::acl::{Acl, AclTag};
use super::unix_rights::{StoredAcl, UnixRights};

/// Samba's default name, and the one that Ceph's smb module and Samba in containers use.
pub(crate) const XATTRS: [&str; 2] = ["security.NTACL", "user.NTACL"];
/// Where version 4 has the hash of the Unix permissions, and where it has the descriptor.
const HASH_AT: usize = 96;
const DESCRIPTOR_AT: u32 = 160;

/// The ACL of a file with these Unix permissions. None for an unknown version, which smbd ignores.
///
/// Version 3 has only a hash that needs smbd to compute. Its list always counts, which can only take rights away.
pub(crate) fn decode(stored: &[u8], rights: &UnixRights) -> Option<StoredAcl> {
    let (start, hash) = match u16::from_le_bytes(*stored.first_chunk()?) {
        1 => (8, None),
        2 => (28, None),
        3 => (80, None),
        4 => (DESCRIPTOR_AT, Some(stored.get(HASH_AT..HASH_AT + 32)?)),
        _ => return None,
    };
    let descriptor = moved(stored.get(start as usize..)?, |offset| offset.wrapping_sub(start));
    Some(StoredAcl { descriptor, is_cancelled: hash.is_some_and(|hash| !is_hash_of(hash, rights)) })
}

/// Version 4 for a file with these Unix permissions. Without them it is version 1, which always counts.
pub(crate) fn encode(descriptor: &[u8], rights: Option<&UnixRights>) -> Vec<u8> {
    let version = if rights.is_some() { 4 } else { 1 };
    let mut bytes = vec![version, 0, version, 0, 0, 0, 2, 0];
    if let Some(rights) = rights {
        bytes.extend([4, 0, 2, 0, 1, 0]);
        bytes.extend([0; 64]);
        bytes.extend(b"posix_acl\0");
        bytes.resize(HASH_AT, 0);
        bytes.extend(hash_of(rights));
        bytes.resize(DESCRIPTOR_AT as usize, 0);
    }
    let start = if rights.is_some() { DESCRIPTOR_AT } else { 8 };
    bytes.extend(moved(descriptor, |offset| offset + start));
    bytes
}

/// Samba counts the four offsets of a descriptor from the start of the attribute.
fn moved(descriptor: &[u8], change: impl Fn(u32) -> u32) -> Vec<u8> {
    let mut bytes = descriptor.to_vec();
    for offset in bytes.get_mut(4..20).unwrap_or_default().as_chunks_mut::<4>().0.iter_mut().filter(|offset| **offset != [0; 4]) {
        *offset = change(u32::from_le_bytes(*offset)).to_le_bytes();
    }
    bytes
}

/// smbd also obeys a list after a change of the setuid, setgid or sticky bit alone, because its second hash leaves those out.
pub(crate) fn is_hash_of(hash: &[u8], rights: &UnixRights) -> bool {
    (0..8).any(|special| hash_with_mode(rights, rights.mode ^ special << 9) == hash)
}

pub(crate) fn hash_of(rights: &UnixRights) -> [u8; 32] {
    hash_with_mode(rights, rights.mode)
}

fn hash_with_mode(rights: &UnixRights, mode: u32) -> [u8; 32] {
    let mut bytes = [0x2_0000_u32, if rights.is_folder() { 0x2_0004 } else { 0 }].map(u32::to_le_bytes).concat();
    bytes.extend([rights.uid, rights.gid].map(|id| u64::from(id).to_le_bytes()).concat());
    bytes.extend(mode.to_le_bytes());
    put_acl(&mut bytes, &if rights.access.0.is_empty() { Acl::of_mode(mode) } else { rights.access.clone() });
    if rights.is_folder() {
        put_acl(&mut bytes, &rights.default);
    }
    Sha256::digest(bytes).into()
}

fn put_acl(bytes: &mut Vec<u8>, acl: &Acl) {
    let align = |bytes: &mut Vec<u8>| bytes.resize(bytes.len().next_multiple_of(8), 0);
    let count = u32::try_from(acl.0.len()).unwrap_or(u32::MAX).to_le_bytes();
    bytes.extend(count);
    align(bytes);
    bytes.extend([count, [0; 4]].concat());
    for (tag, bits) in &acl.0 {
        let (number, id) = match *tag {
            AclTag::User(uid) => (1, Some(uid)),
            AclTag::Owner => (2, None),
            AclTag::Group(gid) => (3, Some(gid)),
            AclTag::OwningGroup => (4, None),
            AclTag::Other => (5, None),
            AclTag::Mask => (6, None),
        };
        align(bytes);
        bytes.extend([number, 0, number, 0]);
        if let Some(id) = id {
            align(bytes);
            bytes.extend(u64::from(id).to_le_bytes());
        }
        bytes.extend(bits.to_le_bytes());
    }
}
