//! Detects that a change of the catalog may have changed a user's rights on a share.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use identity::Token;

use crate::spec::{ShareSpec, names};
use crate::unix::Permissions;

/// A hash of all that the catalog decides about a user's rights to the files of a share.
///
/// An open keeps its rights when its file's permissions change, as on Windows and in POSIX. So a
/// front end checks an open again only if its user's standing has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Standing(u64);

impl ShareSpec {
    /// The user's standing under the share's present keys.
    pub fn standing(&self, token: &Token) -> Standing {
        let unix = &self.unix;
        let mut hasher = DefaultHasher::new();
        for token in [token].into_iter().chain(&unix.force_user) {
            token.hash_identity(&mut hasher);
        }
        let forced_gid = unix.force_group.as_ref().map(|(_, gid)| gid);
        (forced_gid, unix.forces_only_members, unix.guest_only, &unix.missing_account).hash(&mut hasher);
        (self.permissions == Some(Permissions::Unix), unix.lists_only, &self.veto).hash(&mut hasher);
        (names(&unix.admins, token), self.is_read_only_for(token)).hash(&mut hasher);
        Standing(hasher.finish())
    }
}
