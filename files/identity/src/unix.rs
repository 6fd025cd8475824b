//! The Unix ids of users and groups. A token carries them as the SIDs that Samba uses for them.

use std::ffi::CString;

pub use nix::Error as HostError;
use nix::unistd::{Gid, Group, Uid, User, getgrouplist};

use crate::Sid;

/// The uid and the gid of `nobody`, as which guests act.
pub const NOBODY: u32 = 65_534;

/// A uid or a gid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum UnixId {
    /// S-1-22-1-uid.
    User(u32),
    /// S-1-22-2-gid.
    Group(u32),
}

impl UnixId {
    /// None for any other SID. The id -1 means "no change" to the kernel, so nobody has it.
    pub fn of(sid: &[u8]) -> Option<UnixId> {
        let [1, 2, 0, 0, 0, 0, 0, 22, kind @ (1 | 2), 0, 0, 0, a, b, c, d] = *sid else { return None };
        let id = Some(u32::from_le_bytes([a, b, c, d])).filter(|id| *id != u32::MAX)?;
        Some(if kind == 1 { UnixId::User(id) } else { UnixId::Group(id) })
    }

    pub fn number(self) -> u32 {
        let (UnixId::User(number) | UnixId::Group(number)) = self;
        number
    }

    pub fn is_user(self) -> bool {
        matches!(self, UnixId::User(_))
    }

    /// Its SID.
    pub fn sid(self) -> Sid {
        let (kind, id) = match self {
            UnixId::User(uid) => (1, uid),
            UnixId::Group(gid) => (2, gid),
        };
        Sid::from_bytes(&[&[1, 2, 0, 0, 0, 0, 0, 22, kind, 0, 0, 0][..], &id.to_le_bytes()].concat())
    }
}

/// Reads an answer of the name service. ENOENT means "not found" too (getpwnam(3)). A host says so
/// while `nsswitch.conf` still names a winbind or sssd that was stopped.
pub fn found<T>(answer: nix::Result<Option<T>>) -> nix::Result<Option<T>> {
    if matches!(answer, Err(HostError::ENOENT)) { Ok(None) } else { answer }
}

/// The uid, the primary group and the other groups that the host's name service gives a user. It blocks.
pub fn ids_on_host(name: &str) -> nix::Result<Option<Vec<UnixId>>> {
    found(User::from_name(name))?.map(ids_of).transpose()
}

/// Like [`ids_on_host`], for a user who was looked up already. It blocks.
pub(crate) fn ids_of(user: User) -> nix::Result<Vec<UnixId>> {
    let groups = getgrouplist(&CString::new(user.name).map_err(|_| nix::Error::EINVAL)?, user.gid)?;
    let groups = [user.gid].into_iter().chain(groups).map(|gid| UnixId::Group(gid.as_raw()));
    Ok([UnixId::User(user.uid.as_raw())].into_iter().chain(groups).collect())
}

/// The gid that the host's name service gives a group. It blocks.
pub fn gid_on_host(name: &str) -> nix::Result<Option<u32>> {
    Ok(found(Group::from_name(name))?.map(|group| group.gid.as_raw()))
}

/// The name that the host's name service gives a uid. It blocks.
pub fn name_on_host(uid: u32) -> nix::Result<Option<String>> {
    Ok(found(User::from_uid(Uid::from_raw(uid)))?.map(|user| user.name))
}

/// The name that the host's name service gives a gid. It blocks.
pub fn group_name_on_host(gid: u32) -> nix::Result<Option<String>> {
    Ok(found(Group::from_gid(Gid::from_raw(gid)))?.map(|group| group.name))
}

/// The uid and the primary gid that the host's name service gives a user. It blocks.
pub fn user_on_host(name: &str) -> nix::Result<Option<(u32, u32)>> {
    Ok(found(User::from_name(name))?.map(|user| (user.uid.as_raw(), user.gid.as_raw())))
}
