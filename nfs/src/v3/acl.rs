//! The POSIX ACLs of the program NFSACL on the wire, as Linux and Solaris send them.

use files::posix::{Acl, AclTag, InodeAttributes, PosixAcls};

use crate::status::{Result, Status};
use crate::xdr::{Reader, Writer};

/// The bits by which a client asks for the entries of the access ACL, and of the default ACL.
const WANTS_ACCESS: u32 = 1;
const WANTS_DEFAULT: u32 = 4;
/// The other two bits ask only for the numbers of entries.
pub(super) const ALL_WANTED: u32 = 0xf;
/// The type of each entry of a default ACL has this bit.
const OF_DEFAULT: u32 = 0x1000;
const ENTRIES_MAX: usize = 1024;

/// The tags for an id. The index of each is the number of its bit in an entry's type.
fn tags(id: u32) -> [AclTag; 6] {
    [AclTag::Owner, AclTag::User(id), AclTag::OwningGroup, AclTag::Group(id), AclTag::Mask, AclTag::Other]
}

fn decode_entry(from: &mut Reader) -> Result<(AclTag, u32)> {
    let kind = from.u32()? & !OF_DEFAULT;
    let id = from.u32()?;
    let bits = from.u32()?;
    let (_, tag) = (0..).zip(tags(id)).find(|(bit, _)| kind == 1 << bit).ok_or(Status::BADXDR)?;
    Ok((tag, bits & 7))
}

fn decode_one(from: &mut Reader) -> Result<Acl> {
    let _count = from.u32()?;
    let mut acl = Acl(from.list(ENTRIES_MAX, decode_entry)?);
    acl.0.sort_unstable();
    // The protocol demands a mask even of an ACL that only stands for a mode.
    if acl.0.len() == 4 && acl.get(AclTag::Mask) == acl.get(AclTag::OwningGroup) {
        acl.0.retain(|(tag, _)| *tag != AclTag::Mask);
    }
    Ok(acl)
}

/// Reads a secattr. An ACL that it lacks is removed, as on Linux' server.
pub(super) fn decode(from: &mut Reader) -> Result<PosixAcls> {
    let _wanted = from.u32()?;
    Ok(PosixAcls { access: decode_one(from)?, default: decode_one(from)? })
}

/// True for an ACL that the kernel accepts. Otherwise a change could end between its two ACLs.
pub(super) fn is_valid(acl: &Acl) -> bool {
    let has_all = |tags: &[AclTag]| tags.iter().all(|tag| acl.get(*tag).is_some());
    let is_unique = acl.0.is_sorted_by(|(one, _), (next, _)| one < next);
    let has_needed_mask = acl.0.len() == 3 || has_all(&[AclTag::Mask]);
    let has_valid_ids = acl.get(AclTag::User(u32::MAX)).or(acl.get(AclTag::Group(u32::MAX))).is_none();
    acl.0.is_empty()
        || has_all(&[AclTag::Owner, AclTag::OwningGroup, AclTag::Other]) && is_unique && has_needed_mask && has_valid_ids
}

fn encode_one(out: &mut Vec<u8>, mut acl: Acl, file: &InodeAttributes, flag: u32, has_entries: bool) {
    if let (Some(bits), None) = (acl.get(AclTag::OwningGroup), acl.get(AclTag::Mask)) {
        acl.0.push((AclTag::Mask, bits));
        acl.0.sort_unstable();
    }
    let entries = if has_entries { &acl.0[..] } else { &[] };
    out.count(acl.0.len()).count(entries.len());
    for &(tag, bits) in entries {
        let id = match tag {
            AclTag::Owner => file.uid,
            AclTag::OwningGroup => file.gid,
            AclTag::User(id) | AclTag::Group(id) => id,
            AclTag::Mask | AclTag::Other => 0,
        };
        let bit = tags(id).iter().take_while(|known| **known != tag).count();
        out.u32(1 << bit | flag).u32(id).u32(bits);
    }
}

/// Appends a secattr with the parts that the client has `wanted`.
pub(super) fn encode(out: &mut Vec<u8>, acls: PosixAcls, file: &InodeAttributes, wanted: u32) {
    let PosixAcls { access, default } = acls.or_mode(file.mode);
    out.u32(wanted);
    encode_one(out, access, file, 0, wanted & WANTS_ACCESS != 0);
    encode_one(out, default, file, OF_DEFAULT, wanted & WANTS_DEFAULT != 0);
}
