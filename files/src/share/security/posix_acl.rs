//! The POSIX ACLs that a client of NFS 3 reads and sets.

use identity::Token;
use policy::model::bits::{SETGID, SETUID, STICKY};
use policy::{OwnerChange, file};
use storage::{Acl, Handle, Kind, UnixChange, UnixRights};

use crate::base::{Error, FileError, Result};
use crate::share::Share;
use crate::share::security::check::unix_rights;

/// The two ACLs of a file, with their entries in order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PosixAcls {
    /// Empty if the mode says it all.
    pub access: Acl,
    /// The ACL that a folder gives to new files.
    pub default: Acl,
}

impl PosixAcls {
    /// With the mode in place of an empty access ACL.
    #[must_use]
    pub fn or_mode(self, mode: u32) -> PosixAcls {
        PosixAcls { access: if self.access.0.is_empty() { Acl::of_mode(mode) } else { self.access }, ..self }
    }

    fn of(rights: &UnixRights) -> PosixAcls {
        PosixAcls { access: rights.access.clone(), default: rights.default.clone() }
    }
}

impl Share {
    /// It blocks.
    ///
    /// With Windows permissions, a folder shows a default ACL where its inheritable entries go
    /// before the umask. Only that keeps Linux from applying the umask itself.
    pub(crate) fn posix_acls(&self, handle: &Handle) -> storage::Result<PosixAcls> {
        if self.volume.is_unix() {
            return Ok(PosixAcls::of(&unix_rights(handle)?));
        }
        if handle.kind() != Kind::Directory {
            return Ok(PosixAcls::default());
        }
        let inherited = file::passed_on(&handle.with_above()?, Kind::Directory).filter(|acl| acl.binding_part_of(0o777) == 0);
        let default = inherited.map(|acl| Acl::of_mode(0o700 | acl.mode(Kind::Directory)));
        Ok(PosixAcls { access: Acl::default(), default: default.unwrap_or_default() })
    }

    /// Fails unless a user may give a file these ACLs. False if it has them already. It blocks.
    ///
    /// Linux sets the ACLs that a new file has just inherited. That must neither fail for a forced
    /// user, nor discard an inherited Windows ACL.
    pub(crate) fn check_posix_acls(&self, token: &Token, handle: &Handle, new: &PosixAcls) -> Result<bool> {
        if !self.volume.is_unix() {
            return Err(FileError::Unsupported.into());
        }
        let rights = unix_rights(handle)?;
        if PosixAcls::of(&rights).or_mode(rights.mode) == new.clone().or_mode(rights.mode) {
            return Ok(false);
        }
        if handle.kind() != Kind::Directory && !new.default.0.is_empty() {
            return Err(FileError::AccessDenied.into());
        }
        if self.acts_as_owner(token, rights.uid)? == Some(true) { Ok(true) } else { Err(Error::NotPrivileged) }
    }

    /// Makes a change that has been checked. It blocks.
    pub(crate) fn set_posix_acls(&self, token: &Token, handle: &Handle, new: PosixAcls) -> storage::Result<()> {
        let actor = self.actor(token)?.ok_or(storage::Error::Unsupported)?;
        handle.change_unix_rights(|rights| {
            let PosixAcls { access, default } = new.or_mode(rights.mode);
            // As with chmod(2), only a member of the group keeps the setgid bit.
            let kept = rights.mode & (SETUID | STICKY | if actor.acts_in(rights.gid) { SETGID } else { 0 });
            let mode = access.implied_mode().map(|mode| self.without_lent_ids(token, kept | mode, handle.kind()));
            // The file may have been given away since the check.
            let change = OwnerChange { mode: Some(rights.mode), ..OwnerChange::default() };
            self.check_unix_change(token, (rights.uid, rights.gid), change).map_err(|_| storage::Error::AccessDenied)?;
            Ok(UnixChange { mode, acls: Some((access, default)), is_exact: true, ..UnixChange::default() })
        })
    }
}
