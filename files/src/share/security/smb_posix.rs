//! Modes and owners for SMB clients with the POSIX extensions.

use identity::Token;
use policy::model::bits::{SETGID, SETUID};
use policy::{Descriptor, OwnerChange};
use storage::{Kind, NewFile};

use crate::share::Share;
use crate::share::security::new::last_of;

impl Share {
    /// True if the user acts under a uid or a gid that is not the user's own.
    pub(crate) fn lends_ids_to(&self, token: &Token) -> bool {
        let rules = &self.config().unix;
        rules.force_user.is_some() || rules.force_group.is_some() || rules.guest_only || token.is_anonymous()
    }

    /// The mode without the bits that would let a program keep such ids on the host.
    pub(crate) fn without_lent_ids(&self, token: &Token, mode: u32, kind: Kind) -> u32 {
        if kind == Kind::File && self.lends_ids_to(token) { mode & !(SETUID | SETGID) } else { mode }
    }

    /// The permissions of a file that a client makes with the POSIX extensions. With `idsfromsid`
    /// Linux has also `asked` for owners.
    pub(crate) fn new_smb_posix_file(
        &self,
        token: &Token,
        folders: &[Vec<u8>],
        kind: Kind,
        mode: Option<u32>,
        asked: Option<&Descriptor>,
    ) -> storage::Result<NewFile> {
        let Some(actor) = self.actor(token)? else { return self.new_posix_file(token, folders, kind, mode) };
        let mode = mode.map(|mode| self.without_lent_ids(token, mode, kind));
        let owners = asked.and_then(Descriptor::creation_by_numbers).filter(|_| !self.lends_ids_to(token)).unwrap_or_default();
        self.unix_new(&actor, &last_of(folders)?, kind, None, OwnerChange { mode, ..owners })
    }

    /// The uid that a POSIX client sees for a special file. With Windows permissions the file has
    /// no owner and shows as the user's, because Linux lets only an owner set times.
    pub(crate) fn shown_owner_of_special(&self, token: &Token, uid: u32) -> u32 {
        if self.volume.is_unix() { uid } else { self.number_of(token.user().as_bytes(), true) }
    }
}
