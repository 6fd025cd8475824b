//! The owner, mode and ACLs of a file on a volume with Unix permissions, and a change of them.

use rustix::process::{Gid, getegid, geteuid, getgroups};

use super::acl::{Acl, AclTag};
use crate::base::error::Result;
use crate::base::identity;
use crate::base::sys::{FileType, Statx};

pub(crate) const SETUID: u32 = 0o4000;
pub(crate) const SETGID: u32 = 0o2000;
pub(crate) const STICKY: u32 = 0o1000;
const OWNER_READS: u32 = 0o400;
pub(crate) const OWNER_EXECUTES: u32 = 0o100;

/// The mode that counts for a file that has lost its ACL.
const LOST_ACL_MODE: u32 = STICKY | 0o700;

/// The byte that precedes encoded [`UnixRights`]. A descriptor begins with its revision, 1.
pub(crate) const OF_HOST_USER: u8 = 0xfe;

/// The permissions of a file. On a volume with Unix permissions, their encoded form takes the place of each security descriptor.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnixRights {
    /// The owner.
    pub uid: u32,
    /// The group.
    pub gid: u32,
    /// With the bits of the file's type.
    pub mode: u32,
    /// Empty if the mode says it all.
    pub access: Acl,
    /// The ACL that a folder gives to new files.
    pub default: Acl,
    /// The security descriptor that Samba or a node has stored. Empty if there is none.
    pub descriptor: Vec<u8>,
    /// The Unix permissions have changed since the descriptor was stored.
    pub is_cancelled: bool,
}

/// New permissions for a file. Each part that is none stays as it is.
#[derive(Debug, Clone, Default)]
pub struct UnixChange {
    /// The owner.
    pub uid: Option<u32>,
    /// The group.
    pub gid: Option<u32>,
    /// The mode. A folder keeps its setgid bit.
    pub mode: Option<u32>,
    /// A folder loses the setgid and sticky bits that the mode lacks, as with chmod(2).
    pub is_exact: bool,
    /// The access ACL and the default ACL.
    pub acls: Option<(Acl, Acl)>,
    /// The security descriptor to store. An empty one leaves the stored one alone.
    pub descriptor: Vec<u8>,
}

/// A stored ACL, and whether a later change of the Unix permissions has cancelled it.
#[derive(Default)]
pub(crate) struct StoredAcl {
    pub(crate) descriptor: Vec<u8>,
    pub(crate) is_cancelled: bool,
}

impl UnixChange {
    /// The change that gives a file exactly these permissions.
    pub fn to(rights: UnixRights) -> UnixChange {
        let UnixRights { uid, gid, mode, access, default, descriptor, .. } = rights;
        let acls = Some((if access.0.is_empty() { Acl::of_mode(mode) } else { access }, default));
        UnixChange { uid: Some(uid), gid: Some(gid), mode: Some(mode & 0o7777), is_exact: true, acls, descriptor }
    }

    /// The mode, unless the ACLs set it.
    pub(crate) fn mode_to_set(&self) -> Option<u32> {
        if self.is_exact || self.acls.is_none() { self.mode } else { None }
    }
}

impl UnixRights {
    /// Reads what a volume with Unix permissions gives as a descriptor. Other bytes give a file that is closed to all.
    pub fn decode(bytes: &[u8]) -> UnixRights {
        let decode = || {
            let (head, rest) = bytes.split_first_chunk::<24>()?;
            let [uid, gid, mode, cancelled, access, default] = head.as_chunks::<4>().0 else { return None };
            let [uid, gid, mode, cancelled, access, default] =
                [uid, gid, mode, cancelled, access, default].map(|n| u32::from_le_bytes(*n));
            let (access, rest) = rest.split_at_checked(access as usize)?;
            let (default, rest) = rest.split_at_checked(default as usize)?;
            let (access, default) = (Acl::decode(access)?, Acl::decode(default)?);
            Some(UnixRights { uid, gid, mode, access, default, descriptor: rest.to_vec(), is_cancelled: cancelled != 0 })
        };
        decode().unwrap_or_default()
    }

    /// The stored security descriptor in those bytes, without decoding the rest.
    pub(crate) fn descriptor_in(bytes: &[u8]) -> Option<&[u8]> {
        let (head, rest) = bytes.split_first_chunk::<24>()?;
        let [.., access, default] = head.as_chunks::<4>().0 else { return None };
        rest.get(u32::from_le_bytes(*access) as usize + u32::from_le_bytes(*default) as usize..)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let (access, default) = (self.access.encode(), self.default.encode());
        let length = |bytes: &[u8]| u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        let head = [self.uid, self.gid, self.mode, self.is_cancelled.into(), length(&access), length(&default)];
        [head.map(u32::to_le_bytes).as_flattened(), &access, &default, &self.descriptor].concat()
    }

    /// With Windows permissions: the rights that count for a file that has lost its ACL. It is
    /// private to root, so a folder also protects the files that have only inherited its ACL.
    pub(crate) fn for_lost_acl(facts: &Statx) -> UnixRights {
        UnixRights { mode: identity::file_type(facts).as_raw_mode() | LOST_ACL_MODE, ..UnixRights::default() }
    }

    /// True if a volume with Windows permissions has given these rights in place of a lost ACL.
    pub fn are_for_lost_acl(&self) -> bool {
        self.uid == 0 && self.mode & 0o7777 == LOST_ACL_MODE && self.descriptor.is_empty()
    }

    /// True for a folder.
    pub fn is_folder(&self) -> bool {
        FileType::from_raw_mode(self.mode) == FileType::Directory
    }

    /// True if new files in this folder get its group.
    pub fn passes_group_on(&self) -> bool {
        self.mode & SETGID != 0
    }

    /// True if only owners may delete in this folder.
    pub fn is_sticky(&self) -> bool {
        self.mode & STICKY != 0
    }

    /// The entries of the access ACL, or those that the mode stands for, each after the mask.
    pub fn entries(&self) -> impl Iterator<Item = (AclTag, u32)> {
        let (acl, mask) =
            (if self.access.0.is_empty() { Acl::of_mode(self.mode) } else { self.access.clone() }, self.mode >> 3 & 7);
        acl.0.into_iter().filter_map(move |(tag, bits)| match tag {
            AclTag::Owner | AclTag::Other => Some((tag, bits)),
            AclTag::User(_) | AclTag::OwningGroup | AclTag::Group(_) => Some((tag, bits & mask)),
            AclTag::Mask => None,
        })
    }

    /// True if Linux gives a user who is not root all of these bits.
    pub fn permits(&self, uid: u32, groups: &[u32], wanted: u32) -> bool {
        let has = |bits: u32| bits & wanted == wanted;
        if uid == self.uid {
            return has(self.mode >> 6);
        }
        // Linux ignores an ACL whose mask is empty.
        if self.access.0.is_empty() || self.mode & 0o070 == 0 {
            return has(if groups.contains(&self.gid) { self.mode >> 3 } else { self.mode });
        }
        let mut is_in_group = false;
        for (tag, bits) in self.entries().filter(|(tag, _)| self.is_about(*tag, uid, groups)) {
            match tag {
                AclTag::User(_) => return has(bits),
                AclTag::OwningGroup | AclTag::Group(_) if has(bits) => return true,
                AclTag::OwningGroup | AclTag::Group(_) => is_in_group = true,
                AclTag::Owner | AclTag::Mask | AclTag::Other => {}
            }
        }
        !is_in_group && has(self.mode)
    }

    /// True if an entry applies to this user, as it would in a Windows list.
    pub fn is_about(&self, tag: AclTag, uid: u32, groups: &[u32]) -> bool {
        match tag {
            AclTag::Owner => uid == self.uid,
            AclTag::User(named) => uid == named,
            AclTag::OwningGroup => groups.contains(&self.gid),
            AclTag::Group(named) => groups.contains(&named),
            AclTag::Mask | AclTag::Other => true,
        }
    }

    /// The permissions of a host user's file, if a volume with Windows permissions has given these
    /// bytes as the file's descriptor.
    pub fn of_host_user(descriptor: &[u8]) -> Option<UnixRights> {
        descriptor.strip_prefix(&[OF_HOST_USER]).map(UnixRights::decode)
    }
}

/// The setgid bit that a new folder has got from its parent. Zero for a file.
pub(crate) fn inherited_setgid(new: &Statx) -> u32 {
    if identity::file_type(new) == FileType::Directory { u32::from(new.stx_mode) & SETGID } else { 0 }
}

/// False if a chmod would clear the setgid bit of this folder, or of one that is made in it. The
/// kernel does that unless the node is root or is in the folder's group.
pub(crate) fn chmod_keeps_setgid(folder: impl FnOnce() -> Result<Statx>) -> Result<bool> {
    if geteuid().is_root() {
        return Ok(true);
    }
    let facts = folder()?;
    let group = Gid::from_raw(facts.stx_gid);
    Ok(inherited_setgid(&facts) == 0 || group == getegid() || getgroups()?.contains(&group))
}

/// The mode of an unfinished file that is to get this `mode`. Its owner cannot execute it, which
/// tells it from a user's file after `chmod -R 1777`. Its owner can read it, because GlusterFS
/// reserves the mode 01000.
pub(crate) fn unfinished_mode(mode: u32) -> u32 {
    mode & !OWNER_EXECUTES | STICKY | OWNER_READS
}

/// The attributes of a folder do not show whether it is empty, so the caller has to check that.
pub(crate) fn looks_unfinished(facts: &Statx) -> bool {
    let has_mode = u32::from(facts.stx_mode) & (STICKY | OWNER_EXECUTES) == STICKY;
    let is_empty_file = identity::file_type(facts) == FileType::RegularFile && facts.stx_size == 0 && facts.stx_nlink == 1;
    has_mode && (is_empty_file || identity::file_type(facts) == FileType::Directory)
}
