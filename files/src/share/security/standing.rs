//! Finds the opens whose users have lost their rights through a change of the catalog.

use std::sync::Arc;

use identity::Token;
use lease::FileKey;
use storage::{Named, SmbPath};
use tenure_boxed::boxed;

use crate::base::{AccessMask, Cost};
use crate::share::Share;

impl Share {
    /// True if a user would no longer get the rights that an open `holds`. `rights` computes the
    /// present ones, and blocks.
    pub(crate) async fn denies_now(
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
