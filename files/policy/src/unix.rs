//! The settings of a share with Unix permissions, the identity with which a user acts on it, and
//! the types for Unix ids and their changes.

use std::collections::BTreeMap;

use identity::unix::UnixId;
use identity::{Sid, Token};

/// Which permissions count on a share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Permissions {
    /// The access lists that clients set. All files belong to the node's user.
    Windows,
    /// The host's owners, modes and POSIX ACLs, and stored access lists within those.
    Unix,
}

/// The settings that count only with [`Permissions::Unix`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a setting of its own, as an operator writes it")]
pub struct UnixRules {
    /// These users and groups act as root.
    pub admins: Vec<Sid>,
    /// All others act as this user.
    pub force_user: Option<Token>,
    /// All users act as guests, unless a user is forced.
    pub guest_only: bool,
    /// The primary group of all users, with its gid.
    pub force_group: Option<(Sid, u32)>,
    /// That group is forced only on its members.
    pub forces_only_members: bool,
    /// The catalog no longer has the forced user or group of this name, so nobody gets in.
    pub missing_account: Option<String>,
    /// The bits that a new file may have, and those that it gets in any case.
    pub file_mode: (u32, u32),
    /// The bits that a new folder may have, and those that it gets in any case.
    pub folder_mode: (u32, u32),
    /// The masks do not limit a folder's default ACL.
    pub inherit_acls: bool,
    /// A new file gets its folder's mode in place of the masks.
    pub inherit_mode: bool,
    /// Stored lists count even after a change of the Unix permissions, and no POSIX ACL is written for them.
    pub lists_only: bool,
    /// A name that begins with a dot does not make a file HIDDEN.
    pub show_dot_files: bool,
}

impl Default for UnixRules {
    fn default() -> UnixRules {
        UnixRules {
            admins: Vec::new(),
            force_user: None,
            guest_only: false,
            force_group: None,
            forces_only_members: false,
            missing_account: None,
            file_mode: (0o744, 0),
            folder_mode: (0o755, 0),
            inherit_acls: false,
            inherit_mode: false,
            lists_only: false,
            show_dot_files: false,
        }
    }
}

impl UnixRules {
    /// True if several users act under one uid.
    pub fn shares_uid(&self) -> bool {
        self.guest_only || self.force_user.is_some()
    }

    /// The token with which a user acts. `of_host` has the ids that the host gives a user who has none.
    pub fn acting(&self, user: &Token, of_host: &[UnixId]) -> Token {
        let own = if user.is_anonymous() || self.guest_only { Token::of_guest() } else { user.clone().with_ids(of_host) };
        let is_member = |(sid, gid): &&(Sid, u32)| own.is(sid.as_bytes()) || own.gids().contains(gid);
        let group = self.force_group.as_ref().filter(|group| !self.forces_only_members || is_member(group));
        let token = self.force_user.clone().unwrap_or(own);
        match group {
            Some((sid, gid)) => token.with_group(sid).with_ids(&[UnixId::Group(*gid)]),
            None => token,
        }
    }
}

/// The Unix ids of some SIDs: for a user the uid and the groups, and for a group its gid.
///
/// A SID whose number is both has the gid and then the uid.
pub type Mapped = BTreeMap<Sid, Vec<UnixId>>;

/// The ids of the account itself among the [`Mapped`] ids of its SID, without those of a user's groups.
pub fn own_ids(ids: &[UnixId]) -> &[UnixId] {
    if ids.first().is_some_and(|id| id.is_user()) { &ids[..1] } else { ids }
}

/// The owner, group and mode that a client sets. Each part that is none stays.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OwnerChange {
    /// The new owner.
    pub uid: Option<u32>,
    /// The new group.
    pub gid: Option<u32>,
    /// The new permission bits.
    pub mode: Option<u32>,
}
