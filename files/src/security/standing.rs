//! Finds the opens whose users have lost their rights through a change of the catalog.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use identity::Token;
use lease::FileKey;
use storage::{Named, SmbPath};
use tenure_boxed::boxed;

use crate::open::Open;
use crate::rules::{Permissions, ShareSpec, names};
use crate::share::{Cost, Share};
use crate::terms::{AccessMask, CreateOptions};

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

impl Share {
    /// True if a user would no longer get the rights that an open `holds`. `rights` computes the
    /// present ones, and blocks.
    async fn denies_now(
        &self,
        token: &Token,
        path: &SmbPath,
        holds: AccessMask,
        rights: impl FnOnce() -> storage::Result<AccessMask> + Send + 'static,
    ) -> bool {
        if !self.reaches(path) {
            return true;
        }
        // Each request is checked against the share's lists, so an open may hold more than those
        // allow.
        let needed = holds.difference(AccessMask::SYNCHRONIZE) & self.config().allows(token);
        match self.run(Cost::Long, rights).await {
            // A user who may change the permissions could get any right back.
            Ok(rights) => !rights.contains(needed) && !rights.contains(AccessMask::WRITE_DAC),
            Err(storage::Error::AccessDenied) => true,
            // The open of a deleted file stays, because it blocks nobody.
            Err(storage::Error::NotFound | storage::Error::PathNotFound) => false,
            Err(error) => {
                tracing::warn!(%path, %error, "cannot check an open after its user's rights have changed, so it stays");
                false
            }
        }
    }

    /// Like [`Open::has_lost_rights`], for an open that waits in the table for its client. `path`
    /// is the file's in the volume, and `access` the mask that was granted.
    #[boxed]
    pub async fn has_kept_open_lost_rights(self: &Arc<Self>, token: Token, file: FileKey, path: &str, access: u32) -> bool {
        // Only a session knows the ids that the host gives a user.
        let lacks_ids = self.volume.is_unix() && self.config().unix.acting(&token, &[]).uid().is_none();
        if lacks_ids {
            return false;
        }
        let Ok(path) = SmbPath::parse(path) else { return false };
        let share = Arc::clone(self);
        let user = token.clone();
        let known = path.clone();
        let rights = move || {
            let handle = share.volume.open_known(&known, &file)?;
            share.rights(&user, Named::File(&handle), &handle.above_now()?)
        };
        self.denies_now(&token, &path, AccessMask::from_bits_retain(access), rights).await
    }
}

impl Open {
    /// True if this user would no longer get the open's rights. A user who may only read the share
    /// keeps an open for writing, unless that has taken a lock.
    #[boxed]
    pub async fn has_lost_rights(&self, token: Arc<Token>) -> bool {
        let has_locked = self.has_locked.load(Ordering::Relaxed);
        if has_locked && self.access.contains(AccessMask::WRITE_DATA) && self.share.config().is_read_only_for(&token) {
            return true;
        }
        let is_for_backup = self.options.contains(CreateOptions::OPEN_FOR_BACKUP_INTENT);
        if is_for_backup && token.is_administrator() && !self.share.volume.is_unix() {
            return false;
        }
        let inode = self.inode();
        let user = Arc::clone(&token);
        self.share.denies_now(&token, &self.handle.path(), self.access, move || inode.allowed(&user)).await
    }
}
