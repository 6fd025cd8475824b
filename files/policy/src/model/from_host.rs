//! The ACL that stands for the host's mode and POSIX ACLs.

use identity::Sid;
use identity::sid::{CREATOR_GROUP, CREATOR_OWNER, EVERYONE};
use identity::unix::UnixId;
use storage::{Acl, AclTag, UnixRights};

use super::bits::{denial_of, granted_by, kind_of, mask_of};
use crate::descriptor::{DACL_PRESENT, DACL_PROTECTED, Descriptor};
use crate::list::{self, Entry, INHERIT_ONLY, INHERITABLE};

/// How an ACL shows the host's permissions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rendering {
    /// One entry for each POSIX entry, as smbd shows them. Explorer would reorder denials.
    AsSamba,
    /// With denials, and with full control only for the owner. `nfs4_setfacl` sends back what it
    /// has read, so the ACL must give no more than the host does.
    Exact,
}

/// One entry of a POSIX ACL, with the ACL's mask applied.
struct Grant {
    tag: AclTag,
    sid: Vec<u8>,
    bits: u32,
}

/// The descriptor that stands for the host's mode and POSIX ACLs.
pub fn acl_of_host(rights: &UnixRights, rendering: Rendering, sid_of: impl Fn(UnixId) -> Sid) -> Descriptor {
    let sid_of = |id| sid_of(id).as_bytes().to_vec();
    let (owner, group) = (sid_of(UnixId::User(rights.uid)), sid_of(UnixId::Group(rights.gid)));
    let grants = |of: &UnixRights, owner: &[u8], group: &[u8]| -> Vec<Grant> {
        let sid = |tag| match tag {
            AclTag::Owner => owner.to_vec(),
            AclTag::OwningGroup => group.to_vec(),
            AclTag::User(uid) => sid_of(UnixId::User(uid)),
            AclTag::Group(gid) => sid_of(UnixId::Group(gid)),
            AclTag::Mask | AclTag::Other => EVERYONE.to_vec(),
        };
        of.entries().filter(|(tag, _)| *tag != AclTag::WITHHELD).map(|(tag, bits)| Grant { tag, sid: sid(tag), bits }).collect()
    };
    let child = UnixRights { mode: mode_below(&rights.default, 0o777), access: rights.default.clone(), ..UnixRights::default() };
    let own = grants(rights, &owner, &group);
    let inheritable = if rights.default.0.is_empty() { Vec::new() } else { grants(&child, &CREATOR_OWNER, &CREATOR_GROUP) };
    let all = [render(&own, rights, rendering, 0), render(&inheritable, rights, rendering, INHERITABLE | INHERIT_ONLY)];
    let list = list::encode_or_deny_all(all.into_iter().flatten());
    // Unix permissions do not follow those of the folder.
    Descriptor { control: DACL_PRESENT | DACL_PROTECTED, owner, group, list, ..Descriptor::default() }
}

fn render<'a>(grants: &'a [Grant], rights: &UnixRights, rendering: Rendering, flags: u8) -> Vec<Entry<'a>> {
    let as_samba = |grant: &'a Grant| Entry::allowed(&grant.sid, mask_of(grant.bits, rights.is_folder()), flags);
    if rendering == Rendering::AsSamba {
        return grants.iter().map(as_samba).collect();
    }
    let deny = |grant: &'a Grant, bits: u32| {
        (bits & !grant.bits != 0).then(|| Entry::denied(&grant.sid, denial_of(bits & !grant.bits), flags))
    };
    let is_group = |grant: &&Grant| matches!(grant.tag, AclTag::OwningGroup | AclTag::Group(_));
    let shared = grants.iter().filter(|grant| grant.tag >= AclTag::OwningGroup).fold(0, |bits, grant| bits | grant.bits);
    let mut all = Vec::new();
    for grant in grants {
        match grant.tag {
            AclTag::Owner | AclTag::User(_) => all.extend(deny(grant, shared)),
            // A user gets the bits of each of its groups, so all groups come before their denials.
            AclTag::Other => all.extend(grants.iter().filter(is_group).filter_map(|group| deny(group, grant.bits))),
            AclTag::OwningGroup | AclTag::Group(_) | AclTag::Mask => {}
        }
        let exact = Entry::allowed(&grant.sid, granted_by(grant.bits, kind_of(rights)), flags);
        all.push(if grant.tag == AclTag::Owner { as_samba(grant) } else { exact });
    }
    all
}

/// The mode that Linux gives a file which is made with `mode` below this default ACL.
pub fn mode_below(default: &Acl, mode: u32) -> u32 {
    let bits = |tag| default.get(tag).unwrap_or(7);
    let group = default.get(AclTag::Mask).unwrap_or_else(|| bits(AclTag::OwningGroup));
    mode & (!0o777 | bits(AclTag::Owner) << 6 | group << 3 | bits(AclTag::Other))
}
