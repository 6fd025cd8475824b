//! Checks an open again after a change of the catalog.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use identity::Token;
use tenure_boxed::boxed;

use super::Open;
use crate::base::{AccessMask, CreateOptions};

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
