//! Finds the opens whose users have lost their rights through a change of the catalog.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use identity::Token;
use tenure_boxed::boxed;

use crate::open::Open;
use crate::rules::{Permissions, ShareSpec, names};
use crate::share::Cost;
use crate::terms::{AccessMask, CreateOptions};

/// A hash of the identity under which a user acts on a share.
///
/// An open keeps its rights when its file's permissions change, as on Windows and in POSIX. So a
/// front end checks an open again only if its user's standing has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Standing(u64);

impl ShareSpec {
    /// The user's standing under the share's present keys.
    #[doc(hidden)]
    pub fn standing(&self, token: &Token) -> Standing {
        let unix = &self.unix;
        let mut hasher = DefaultHasher::new();
        for token in [token].into_iter().chain(&unix.force_user) {
            token.hash_identity(&mut hasher);
        }
        let forced_gid = unix.force_group.as_ref().map(|(_, gid)| gid);
        (self.permissions == Some(Permissions::Unix), unix.guest_only).hash(&mut hasher);
        (names(&unix.admins, token), forced_gid, unix.forces_only_members, unix.lists_only, &unix.missing_account)
            .hash(&mut hasher);
        Standing(hasher.finish())
    }
}

impl Open {
    /// True if this user would no longer get the open's rights.
    #[doc(hidden)]
    #[boxed]
    pub async fn has_lost_rights(&self, token: Arc<Token>) -> bool {
        let is_for_backup = self.options.contains(CreateOptions::OPEN_FOR_BACKUP_INTENT);
        if is_for_backup && token.is_administrator() && !self.share.volume.is_unix() {
            return false;
        }
        // Each request is checked against the share's lists, so an open may keep more than those allow.
        let held = self.access.difference(AccessMask::SYNCHRONIZE) & self.share.config().allows(&token);
        let inode = self.inode();
        match self.share.run(Cost::Long, move || inode.allowed(&token)).await {
            // A user who may change the permissions could get any right back.
            Ok(allowed) => !allowed.contains(held) && !allowed.contains(AccessMask::WRITE_DAC),
            Err(storage::Error::AccessDenied) => true,
            // No other user can reach a deleted file.
            Err(storage::Error::NotFound | storage::Error::PathNotFound) => false,
            Err(error) => {
                tracing::warn!(path = %self.path(), %error, "cannot check an open after its user's rights have changed, so it stays");
                false
            }
        }
    }
}
