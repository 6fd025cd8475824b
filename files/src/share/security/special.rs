//! The owners of special files, and the rights to them.
//!
//! A special file can store no Windows ACL. With Windows permissions it has the ACL that its folder
//! hands down, and an owner and a mode besides.

use identity::Token;
use identity::unix::{NOBODY, UnixId};
use policy::model::WRITE;
use policy::model::bits::{EXECUTE, READ};
use policy::{Descriptor, OwnerChange, file};
use storage::{Kind, Special, SpecialKind, UnixChange, UnixRights};

use crate::base::{AccessMask, Error, Result};
use crate::share::Share;
use crate::share::security::Creation;

fn rights_on_host(special: &Special) -> UnixRights {
    let (uid, gid) = special.owners;
    UnixRights { uid, gid, mode: special.mode, access: special.acl.clone(), ..UnixRights::default() }
}

impl Share {
    /// The owners of a new special file below these folders. Without them it belongs to the node's
    /// user.
    pub(crate) fn new_special_owners(&self, token: &Token, folders: &[Vec<u8>]) -> storage::Result<Option<(u32, u32)>> {
        if self.volume.is_unix() {
            let rights = self.new_file(Creation { token, folders, kind: Kind::File }, None)?.rights;
            return Ok(rights.uid.zip(rights.gid));
        }
        let gid = match file::group_passed_on(folders) {
            Some(group) => self.number_of(&group, false),
            None => token.gids().first().copied().unwrap_or(NOBODY),
        };
        Ok(token.uid().map(|uid| (uid, gid)))
    }

    /// True if a user may do what Unix leaves to the owner of a special file. None if it has no
    /// owner.
    pub(crate) fn acts_as_owner_of_special(&self, token: &Token, special: &Special) -> storage::Result<Option<bool>> {
        if self.volume.is_unix() {
            return self.acts_as_owner(token, special.owners.0);
        }
        Ok(special.has_owner.then_some(self.is_trusted_root(token) || token.uid() == Some(special.owners.0)))
    }

    /// Fails unless the kernel would let a user make this change to a special file with an owner.
    pub(crate) fn check_special_change(&self, token: &Token, special: &Special, change: OwnerChange) -> Result<()> {
        if self.volume.is_unix() {
            return self.check_unix_change(token, special.owners, change);
        }
        let (uid, gid) = special.owners;
        let stays_own =
            change.uid.is_none_or(|new| new == uid) && change.gid.is_none_or(|new| new == gid || token.gids().contains(&new));
        let is_allowed = self.is_trusted_root(token) || token.uid() == Some(uid) && stays_own || change == OwnerChange::default();
        if is_allowed { Ok(()) } else { Err(Error::NotPrivileged) }
    }

    /// The uid, gid and mode that an NFS client sees. A file without an owner shows that of its
    /// folder, because Linux lets only an owner link to a special file.
    pub(crate) fn owners_and_mode_of_special(&self, special: &Special) -> (u32, u32, u32) {
        if special.has_owner {
            return (special.owners.0, special.owners.1, special.mode);
        }
        let folder = special.above.last().map(|folder| Descriptor::kept(folder)).unwrap_or_default();
        let (uid, gid) = self.owners_in(&folder.with_owners());
        (uid, gid, special.mode)
    }

    /// With Windows permissions: the descriptor that a special file would store. It has no ACL.
    fn own_descriptor(&self, special: &Special) -> Descriptor {
        if special.has_owner {
            Descriptor { owner: self.sid_for(UnixId::User(special.owners.0)), ..Descriptor::default() }
        } else {
            Descriptor::default()
        }
    }

    /// A special file shows its mode, or the ACL that its folder hands down.
    pub(crate) fn descriptor_of_special(&self, token: &Token, special: &Special) -> storage::Result<Descriptor> {
        Ok(match self.actor(token)? {
            Some(actor) => self.unix_descriptor(&actor, &rights_on_host(special)),
            None => self.own_descriptor(special).completed(&self.config(), &special.above, Kind::File),
        })
    }

    /// All that the permissions let a user do with a special file.
    pub(super) fn allowed_on_special(&self, token: &Token, special: &Special) -> storage::Result<AccessMask> {
        if self.is_in_others_bin(token, &special.above)? {
            return Ok(AccessMask::empty());
        }
        let on_host = rights_on_host(special);
        if let Some(actor) = self.actor(token)? {
            let mut allowed = actor.allowed(&on_host, &special.above);
            allowed.set(AccessMask::DELETE, actor.may_unlink(&special.above, on_host.uid));
            return Ok(allowed);
        }
        if self.is_trusted_root(token) {
            return Ok(AccessMask::FILE_ALL);
        }
        if !file::traverses(token, self.on_the_way(&special.above)) {
            return Ok(AccessMask::empty());
        }
        let config = self.config();
        let own = self.own_descriptor(special);
        let mut allowed = file::allowed(&config, token, &own.to_keep(), Kind::File, &special.above);
        // A user who may change the file's ACL or the folder's could get the right to delete.
        let could_delete = allowed.intersects(AccessMask::DELETE | AccessMask::WRITE_DAC)
            || file::allowed_in(&config, token, &special.above).contains(AccessMask::WRITE_DAC);
        let passes_sticky = special.above.last().is_none_or(|folder| file::passes_sticky(token, &Descriptor::kept(folder), &own));
        allowed.set(AccessMask::DELETE, could_delete && passes_sticky && self.may_add(token, &special.above, Kind::File)?);
        if allowed.contains(AccessMask::DELETE) {
            allowed.insert(AccessMask::READ_ATTRIBUTES);
        }
        if self.acts_as_owner_of_special(token, special)? == Some(true) {
            // A special file has no ACL that its owner could change to get this right.
            allowed.insert(AccessMask::FILE_GENERIC_READ);
        }
        if special.has_owner && special.kind != SpecialKind::Symlink {
            // The data of a pipe or socket never passes through the server, so only its mode
            // protects that.
            let writing = AccessMask::WRITE_DATA | AccessMask::APPEND_DATA | AccessMask::WRITE_ATTRIBUTES;
            for (bit, rights) in [(READ, AccessMask::READ_DATA), (WRITE, writing), (EXECUTE, AccessMask::EXECUTE)] {
                if !on_host.permits(token.uid().unwrap_or(NOBODY), token.gids(), bit) {
                    allowed.remove(rights);
                }
            }
        }
        Ok(allowed)
    }

    /// The part of a checked change of a special file that is carried out.
    ///
    /// With Windows permissions, a device never changes, and only root gives an owner to a file
    /// without one.
    pub(crate) fn change_on_host(&self, token: &Token, special: &Special, change: OwnerChange) -> UnixChange {
        let asked = UnixChange { uid: change.uid, gid: change.gid, mode: change.mode, ..UnixChange::default() };
        if self.volume.is_unix() {
            return asked;
        }
        let is_device = matches!(special.kind, SpecialKind::Character(..) | SpecialKind::Block(..));
        if is_device || !special.has_owner && !self.is_trusted_root(token) {
            return UnixChange::default();
        }
        // With Windows permissions, only a folder has a setgid or a sticky bit.
        UnixChange { mode: change.mode.map(|mode| mode & 0o777), ..asked }
    }
}
