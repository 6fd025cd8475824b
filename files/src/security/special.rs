//! The owners of special files, and the rights to them.
//!
//! A special file can store no ACL. With Windows permissions it has the ACL that its folder hands
//! down. It also has an owner and a mode on the host, if the node may change a file's owner.

use identity::Token;
use identity::unix::{NOBODY, UnixId};
use storage::{Kind, Special, SpecialKind, UnixChange, UnixRights};

use super::model::{READ, WRITE};
use super::{Descriptor, OwnerChange, file};
use crate::error::{Error, Result};
use crate::share::Share;
use crate::shares::may_chown;
use crate::terms::AccessMask;

fn rights_on_host(special: &Special) -> UnixRights {
    UnixRights { uid: special.owners.0, gid: special.owners.1, mode: special.mode, ..UnixRights::default() }
}

impl Share {
    /// True if special files get their creators as owners on the host.
    pub(crate) fn keeps_special_owners(&self) -> bool {
        self.volume.is_unix() || may_chown() && !self.volume.mount().ignores_owners()
    }

    /// True if the owner and the mode on the host count. With Windows permissions they do not for a
    /// file of the node's user, because older releases have made all special files so.
    fn has_own_owner(&self, special: &Special) -> bool {
        self.volume.is_unix() || self.keeps_special_owners() && special.owners.0 != 0
    }

    /// The owners of a new special file below these folders. Without them it belongs to the node's
    /// user.
    pub(crate) fn new_special_owners(&self, token: &Token, folders: &[Vec<u8>]) -> storage::Result<Option<(u32, u32)>> {
        if self.volume.is_unix() {
            let rights = self.new_file(token, folders, Kind::File, None)?.rights;
            return Ok(rights.uid.zip(rights.gid));
        }
        if !self.keeps_special_owners() {
            return Ok(None);
        }
        Ok(token.uid().map(|uid| (uid, token.gids().first().copied().unwrap_or(NOBODY))))
    }

    /// The uid, gid and mode that an NFS client sees. A file without an owner shows that of its
    /// folder, because Linux lets only an owner link to a special file.
    pub(crate) fn owners_and_mode_of_special(&self, special: &Special) -> (u32, u32, u32) {
        if self.has_own_owner(special) {
            return (special.owners.0, special.owners.1, special.mode);
        }
        let folder = special.above.last().map(|folder| Descriptor::kept(folder)).unwrap_or_default();
        let (uid, gid) = self.owners_in(&folder.with_owners());
        (uid, gid, 0o777)
    }

    /// With Windows permissions: the descriptor that a special file would store. It has no ACL.
    fn own_descriptor(&self, special: &Special) -> Descriptor {
        if self.has_own_owner(special) {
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
        let mut allowed = file::allowed(&config, token, &self.own_descriptor(special).to_keep(), Kind::File, &special.above);
        // A user who may change the file's ACL or the folder's could get the right to delete.
        let could_delete = allowed.intersects(AccessMask::DELETE | AccessMask::WRITE_DAC)
            || file::allowed_in(&config, token, &special.above).contains(AccessMask::WRITE_DAC);
        allowed.set(AccessMask::DELETE, could_delete && self.may_add(token, &special.above, Kind::File)?);
        if allowed.contains(AccessMask::DELETE) {
            allowed.insert(AccessMask::READ_ATTRIBUTES);
        }
        if self.has_own_owner(special) && special.kind != SpecialKind::Symlink {
            // The data of a pipe or socket never passes through the server, so only its mode
            // protects that.
            for (bit, rights) in [(READ, AccessMask::READ_DATA), (WRITE, AccessMask::WRITE_DATA | AccessMask::APPEND_DATA)] {
                if !on_host.permits(token.uid().unwrap_or(NOBODY), token.gids(), bit) {
                    allowed.remove(rights);
                }
            }
        }
        Ok(allowed)
    }

    /// The part of a user's change of a special file that the host gets.
    ///
    /// With Windows permissions, any user who may delete the file may ask for a change. Only root
    /// and the owner reach the host with it, and never for a device.
    pub(crate) fn change_on_host(&self, token: &Token, special: &Special, change: OwnerChange) -> Result<UnixChange> {
        let asked = UnixChange { uid: change.uid, gid: change.gid, mode: change.mode, ..UnixChange::default() };
        if self.volume.is_unix() {
            return Ok(asked);
        }
        // Windows permissions have no setuid, setgid or sticky bit.
        let on_host = UnixChange { mode: change.mode.map(|mode| mode & 0o777), ..asked };
        let (uid, gid) = special.owners;
        let is_device = matches!(special.kind, SpecialKind::Character(..) | SpecialKind::Block(..));
        let is_root = self.is_trusted_root(token);
        if is_device || !self.keeps_special_owners() || !(is_root || token.uid() == Some(uid)) {
            return Ok(UnixChange::default());
        }
        let stays_own =
            change.uid.is_none_or(|new| new == uid) && change.gid.is_none_or(|new| new == gid || token.gids().contains(&new));
        if is_root || stays_own { Ok(on_host) } else { Err(Error::NotPrivileged) }
    }
}
