//! The access check on a share with Unix permissions.
//!
//! smbd checks a Windows list, and then acts as the user, so that the kernel checks too. The node runs as root, and makes both checks itself.
//! So a stored list can only take away from what the host's permissions give, apart from the
//! bits that the POSIX ACL leaves to it.

use identity::unix::UnixId;
use identity::{Sid, Token};
use policy::model::WRITE;
use policy::model::bits::{EXECUTE, NEED_READ, NEED_WRITE, READ, bits_needed, kind_of, mask_of};
use policy::model::to_host::withheld_bits;
use policy::{Descriptor, names};
use storage::{Kind, UnixRights};

use crate::base::AccessMask;
use crate::share::Share;

const OF_OWNER: AccessMask = AccessMask::READ_CONTROL.union(AccessMask::WRITE_DAC).union(AccessMask::WRITE_OWNER);

/// A user as that user acts on a share.
#[derive(Debug)]
pub(crate) struct Actor {
    pub(super) token: Token,
    /// 0 for the share's administrators, whom no permission binds.
    pub(super) uid: u32,
    pub(super) lists_only: bool,
    /// For a client that uses handles, the number of folders above the share. It has traversed those in the share when it looked the file up,
    /// and the node may know the file under another of its names.
    folders_above_share: Option<usize>,
}

impl Share {
    /// None on a share with Windows permissions. Fails for a user who has lost the uid since the tree connect.
    pub(crate) fn actor(&self, user: &Token) -> storage::Result<Option<Actor>> {
        if !self.volume.is_unix() {
            return Ok(None);
        }
        let counts = |(sid, _): &&(Sid, UnixId)| user.uid().is_none() && user.is(sid.as_bytes());
        let of_host: Vec<UnixId> = self.view.of_host.lock().iter().filter(counts).map(|(_, id)| *id).collect();
        let (config, token) = (self.config(), self.config().unix.acting(user, &of_host));
        let uid = token.uid().filter(|_| config.unix.missing_account.is_none()).ok_or(storage::Error::AccessDenied)?;
        let (uid, lists_only) = (if names(&config.unix.admins, user) { 0 } else { uid }, config.unix.lists_only);
        Ok(Some(Actor { token, uid, lists_only, folders_above_share: self.view.folders_to_traverse() }))
    }
}

/// The list that is stored with a file, if it counts.
pub(super) fn stored(rights: &UnixRights, lists_only: bool) -> Option<Descriptor> {
    (lists_only || !rights.is_cancelled).then(|| Descriptor::kept(&rights.descriptor)).filter(Descriptor::has_list)
}

impl Actor {
    fn permits(&self, rights: &UnixRights, bits: u32) -> bool {
        let withheld = withheld_bits(rights) & bits;
        let list = (withheld != 0).then(|| stored(rights, false)).flatten();
        let by_list = list.map_or(0, |list| bits_needed(list.grants(&self.token), kind_of(rights)) & withheld);
        self.uid == 0 || rights.permits(self.uid, self.token.gids(), bits & !by_list)
    }

    /// True if the user may give a file this group, or the setgid bit for it.
    pub(super) fn acts_in(&self, gid: u32) -> bool {
        self.uid == 0 || self.token.gids().contains(&gid)
    }

    /// The uid and the primary gid.
    pub(crate) fn owners(&self) -> (u32, u32) {
        (self.uid, self.token.gids().first().copied().unwrap_or(identity::unix::NOBODY))
    }

    pub(crate) fn groups(&self) -> &[u32] {
        self.token.gids()
    }

    /// True if the user may traverse these folders, which begin at the root of the volume.
    pub(crate) fn passes(&self, folders: &[Vec<u8>]) -> bool {
        folders
            .iter()
            .take(self.folders_above_share.unwrap_or(usize::MAX))
            .all(|folder| self.permits(&UnixRights::decode(folder), EXECUTE))
    }

    /// The rights in the stored list, or else in the list that smbd derives from the Unix permissions.
    fn listed(&self, rights: &UnixRights) -> AccessMask {
        if self.uid == 0 {
            return AccessMask::FILE_ALL;
        }
        if let Some(list) = stored(rights, self.lists_only) {
            return list.grants(&self.token);
        }
        if self.lists_only {
            return self.by_mode(rights);
        }
        let own = rights.entries().filter(|(tag, _)| rights.is_about(*tag, self.uid, self.token.gids()));
        let mut mask = own.fold(AccessMask::empty(), |mask, (_, bits)| mask | mask_of(bits, rights.is_folder()));
        // Only the owner can chmod.
        mask.remove(AccessMask::WRITE_DAC | AccessMask::WRITE_OWNER);
        mask.set(AccessMask::WRITE_ATTRIBUTES, self.permits(rights, WRITE));
        if self.uid == rights.uid { mask | OF_OWNER } else { mask }
    }

    /// With `lists_only`, smbd derives the list from the mode alone. It ignores a POSIX ACL, and only the owner gets a right to delete.
    fn by_mode(&self, rights: &UnixRights) -> AccessMask {
        let (is_owner, is_member) = (self.uid == rights.uid, self.token.gids().contains(&rights.gid));
        let (of_owner, of_group) = (if is_owner { rights.mode >> 6 } else { 0 }, if is_member { rights.mode >> 3 } else { 0 });
        let bits = (of_owner | of_group | rights.mode) & (READ | WRITE);
        let mut mask =
            mask_of(if bits & READ == 0 { bits } else { bits | EXECUTE }, false) & !(OF_OWNER | AccessMask::DELETE_CHILD);
        mask.set(AccessMask::READ_CONTROL, bits != 0);
        mask.set(AccessMask::DELETE | AccessMask::DELETE_CHILD, of_owner & WRITE != 0);
        if is_owner { mask | OF_OWNER } else { mask }
    }

    /// The rights that a file itself gives.
    pub(super) fn own(&self, rights: &UnixRights) -> AccessMask {
        let (mut mask, pass) = (self.listed(rights), if rights.is_folder() { EXECUTE } else { 0 });
        // As on the host, an NFS client gets the names in a folder that it may read and not traverse.
        let to_read = if self.folders_above_share.is_some() { READ } else { READ | pass };
        for (bits, need) in [(to_read, NEED_READ), (WRITE | pass, NEED_WRITE), (EXECUTE, AccessMask::EXECUTE)] {
            if !self.permits(rights, bits) {
                mask.remove(need);
            }
        }
        mask
    }

    /// The rights of an open of a file below these folders. As under smbd, DELETE does not promise that [`may_unlink`](Actor::may_unlink) holds.
    pub(super) fn allowed(&self, rights: &UnixRights, above: &[Vec<u8>]) -> AccessMask {
        if !self.passes(above) {
            return AccessMask::empty();
        }
        let mask = self.own(rights) | AccessMask::READ_ATTRIBUTES | AccessMask::SYNCHRONIZE;
        // Below a stored list, smbd lets the owner delete a file whose own list is cancelled.
        let has_list = |rights: &UnixRights| stored(rights, self.lists_only).is_some();
        let is_own =
            self.uid == rights.uid && !has_list(rights) && above.last().is_some_and(|folder| has_list(&UnixRights::decode(folder)));
        if is_own && !self.lists_only || self.deletes_in(above, rights.uid) { mask | AccessMask::DELETE } else { mask }
    }

    /// True if the last of these folders gives DELETE for a file of this owner.
    pub(crate) fn deletes_in(&self, folders: &[Vec<u8>], owner: u32) -> bool {
        let folder = folders.last().map(|folder| UnixRights::decode(folder));
        folder.is_some_and(|folder| self.listed(&folder).contains(AccessMask::DELETE_CHILD) && self.passes_sticky(&folder, owner))
    }

    fn passes_sticky(&self, folder: &UnixRights, owner: u32) -> bool {
        !folder.is_sticky() || [0, owner, folder.uid].contains(&self.uid)
    }

    /// True if the kernel would let the user take the name from a file of this owner in the last of these folders.
    pub(crate) fn may_unlink(&self, folders: &[Vec<u8>], owner: u32) -> bool {
        let folder = folders.last().map(|folder| UnixRights::decode(folder));
        self.passes(folders)
            && folder.is_some_and(|folder| self.permits(&folder, WRITE | EXECUTE) && self.passes_sticky(&folder, owner))
    }

    pub(super) fn may_add(&self, folders: &[Vec<u8>], kind: Kind) -> bool {
        let needed = if kind == Kind::Directory { AccessMask::APPEND_DATA } else { AccessMask::WRITE_DATA };
        self.passes(folders) && folders.last().is_some_and(|folder| self.own(&UnixRights::decode(folder)).contains(needed))
    }

    /// True if the kernel would let the user move a file to another folder. That changes the entry `..` of a folder.
    pub(super) fn may_move(&self, rights: &UnixRights) -> bool {
        !rights.is_folder() || self.permits(rights, WRITE)
    }

    /// True if the kernel would let the user link to a file, with `fs.protected_hardlinks`.
    pub(super) fn may_link(&self, rights: &UnixRights) -> bool {
        [0, rights.uid].contains(&self.uid) || rights.mode & 0o6000 == 0 && self.permits(rights, READ | WRITE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_lists_only_the_mode_gives_what_smbd_shows() {
        let (user, group) = (UnixId::User(1), UnixId::Group(2));
        let actor = Actor {
            token: Token::of_user(user.sid(), &[]).with_ids(&[user, group]),
            uid: 1,
            lists_only: true,
            folders_above_share: None,
        };
        for (uid, gid, mode, mask) in [
            (1, 9, 0o100_600, 0x1f_01ff),
            (1, 9, 0o100_444, 0x1e_00a9),
            (9, 2, 0o100_640, 0x12_00a9),
            (9, 2, 0o042_770, 0x12_01bf),
            (9, 9, 0o041_777, 0x12_01bf),
            (9, 9, 0o100_660, 0),
        ] {
            assert_eq!(actor.listed(&UnixRights { uid, gid, mode, ..UnixRights::default() }).bits(), mask, "{mode:o}");
        }
    }
}
