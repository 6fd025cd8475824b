//! The owner, mode and ACLs of a file on a volume with Unix permissions, and the access list that is stored beside them.

mod current;
mod transition;

use std::os::fd::AsFd;

use lease::FileId;

use self::transition::Transition;
use super::acl::{Acl, AclTag};
use super::extra::Extra;
use super::{identity, xattr};
use crate::error::{Error, Result};
use crate::handle::Handle;
use crate::mount::Caches;
use crate::samba::ntacl;
use crate::sys::{FileType, Gid, Mode, Statx, Uid, fchmod, fchown};
use crate::volume::Volume;

const ACCESS_ACL: &str = "system.posix_acl_access";
const DEFAULT_ACL: &str = "system.posix_acl_default";
/// The hash of the Unix permissions that the file had when a client set its list. So `chmod` on the host cancels the list, as under smbd.
const STAMP_XATTR: &str = "user.tenure.stamp";
const SETUID: u32 = 0o4000;
const SETGID: u32 = 0o2000;
const STICKY: u32 = 0o1000;

/// How a volume treats the permissions and names of the host.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum HostView {
    /// Only the access lists that clients set count.
    #[default]
    Windows,
    /// Owners, modes and POSIX ACLs count. Each security descriptor that the volume gives is an encoded [`UnixRights`].
    Unix,
    /// Also, a file whose name begins with a dot has the attribute HIDDEN.
    UnixHidingDotFiles,
}

/// The permissions of a file. On a volume with Unix permissions, their encoded form takes the place of each security descriptor.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnixRights {
    /// The owner.
    pub uid: u32,
    /// The group.
    pub gid: u32,
    /// With the bits of the file's type.
    pub mode: u32,
    /// Empty if the mode says it all.
    pub access: Acl,
    /// The ACL that a folder gives to new files.
    pub default: Acl,
    /// The security descriptor that Samba or a node has stored. Empty if there is none.
    pub descriptor: Vec<u8>,
    /// The Unix permissions have changed since the descriptor was stored.
    pub is_cancelled: bool,
}

/// New permissions for a file. Each part that is none stays as it is.
#[derive(Debug, Clone, Default)]
pub struct UnixChange {
    /// The owner.
    pub uid: Option<u32>,
    /// The group.
    pub gid: Option<u32>,
    /// The mode. A folder keeps its setgid bit.
    pub mode: Option<u32>,
    /// A folder loses the setgid and sticky bits that the mode lacks, as with chmod(2).
    pub is_exact: bool,
    /// The access ACL and the default ACL.
    pub acls: Option<(Acl, Acl)>,
    /// The security descriptor to store. An empty one leaves the stored one alone.
    pub descriptor: Vec<u8>,
}

impl UnixChange {
    /// The mode, unless the ACLs set it.
    fn mode_to_set(&self) -> Option<u32> {
        if self.is_exact || self.acls.is_none() { self.mode } else { None }
    }
}

impl UnixRights {
    /// Reads what a volume with Unix permissions gives as a descriptor. Other bytes give a file that is closed to all.
    pub fn decode(bytes: &[u8]) -> UnixRights {
        let decode = || {
            let (head, rest) = bytes.split_first_chunk::<24>()?;
            let [uid, gid, mode, cancelled, access, default] = head.as_chunks::<4>().0 else { return None };
            let [uid, gid, mode, cancelled, access, default] =
                [uid, gid, mode, cancelled, access, default].map(|n| u32::from_le_bytes(*n));
            let (access, rest) = rest.split_at_checked(access as usize)?;
            let (default, rest) = rest.split_at_checked(default as usize)?;
            let (access, default) = (Acl::decode(access)?, Acl::decode(default)?);
            Some(UnixRights { uid, gid, mode, access, default, descriptor: rest.to_vec(), is_cancelled: cancelled != 0 })
        };
        decode().unwrap_or_default()
    }

    /// The stored security descriptor in those bytes, without decoding the rest.
    pub(crate) fn descriptor_in(bytes: &[u8]) -> Option<&[u8]> {
        let (head, rest) = bytes.split_first_chunk::<24>()?;
        let [.., access, default] = head.as_chunks::<4>().0 else { return None };
        rest.get(u32::from_le_bytes(*access) as usize + u32::from_le_bytes(*default) as usize..)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let (access, default) = (self.access.encode(), self.default.encode());
        let length = |bytes: &[u8]| u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        let head = [self.uid, self.gid, self.mode, self.is_cancelled.into(), length(&access), length(&default)];
        [head.map(u32::to_le_bytes).as_flattened(), &access, &default, &self.descriptor].concat()
    }

    /// True for a folder.
    pub fn is_folder(&self) -> bool {
        FileType::from_raw_mode(self.mode) == FileType::Directory
    }

    /// True if new files in this folder get its group.
    pub fn passes_group_on(&self) -> bool {
        self.mode & SETGID != 0
    }

    /// True if only owners may delete in this folder.
    pub fn is_sticky(&self) -> bool {
        self.mode & STICKY != 0
    }

    /// The entries of the access ACL, or those that the mode stands for, each after the mask.
    pub fn entries(&self) -> impl Iterator<Item = (AclTag, u32)> {
        let (acl, mask) =
            (if self.access.0.is_empty() { Acl::of_mode(self.mode) } else { self.access.clone() }, self.mode >> 3 & 7);
        acl.0.into_iter().filter_map(move |(tag, bits)| match tag {
            AclTag::Owner | AclTag::Other => Some((tag, bits)),
            AclTag::User(_) | AclTag::OwningGroup | AclTag::Group(_) => Some((tag, bits & mask)),
            AclTag::Mask => None,
        })
    }

    /// True if Linux gives a user who is not root all of these bits.
    pub fn permits(&self, uid: u32, groups: &[u32], wanted: u32) -> bool {
        let has = |bits: u32| bits & wanted == wanted;
        if uid == self.uid {
            return has(self.mode >> 6);
        }
        // Linux ignores an ACL whose mask is empty.
        if self.access.0.is_empty() || self.mode & 0o070 == 0 {
            return has(if groups.contains(&self.gid) { self.mode >> 3 } else { self.mode });
        }
        let mut is_in_group = false;
        for (tag, bits) in self.entries().filter(|(tag, _)| self.is_about(*tag, uid, groups)) {
            match tag {
                AclTag::User(_) => return has(bits),
                AclTag::OwningGroup | AclTag::Group(_) if has(bits) => return true,
                AclTag::OwningGroup | AclTag::Group(_) => is_in_group = true,
                AclTag::Owner | AclTag::Mask | AclTag::Other => {}
            }
        }
        !is_in_group && has(self.mode)
    }

    /// True if an entry applies to this user, as it would in a Windows list.
    pub fn is_about(&self, tag: AclTag, uid: u32, groups: &[u32]) -> bool {
        match tag {
            AclTag::Owner => uid == self.uid,
            AclTag::User(named) => uid == named,
            AclTag::OwningGroup => groups.contains(&self.gid),
            AclTag::Group(named) => groups.contains(&named),
            AclTag::Mask | AclTag::Other => true,
        }
    }

    /// The permissions without a descriptor.
    pub(super) fn of_host(file: impl AsFd, facts: &Statx, names: &xattr::Names) -> Result<UnixRights> {
        let acl = |name| {
            if names.has(name) {
                Acl::decode(&xattr::get(&file, name)?.unwrap_or_default()).ok_or(Error::Unsupported)
            } else {
                Ok(Acl::default())
            }
        };
        let (access, default) = (acl(ACCESS_ACL)?, acl(DEFAULT_ACL)?);
        Ok(UnixRights {
            uid: facts.stx_uid,
            gid: facts.stx_gid,
            mode: facts.stx_mode.into(),
            access,
            default,
            ..UnixRights::default()
        })
    }
}

/// The ACL of a special file.
pub(crate) fn access_acl_at(path: &std::path::Path) -> Result<Acl> {
    xattr::get_at(path, ACCESS_ACL)?.map_or(Ok(Acl::default()), |bytes| Acl::decode(&bytes).ok_or(Error::Unsupported))
}

impl Volume {
    /// Reads the permissions of an open file. A list that a client has set through a node replaces Samba's.
    pub(crate) fn unix_rights(&self, file: impl AsFd, id: FileId, is_synced: bool) -> Result<UnixRights> {
        self.unix_rights_with(&file, id, &self.facts_for_rights(&file, is_synced)?)
    }

    fn facts_for_rights(&self, file: impl AsFd, is_synced: bool) -> Result<Statx> {
        let is_current = is_synced || self.mount().caches() == Caches::default();
        if is_current { identity::facts(file) } else { identity::synced_facts(file) }
    }

    /// Like [`unix_rights`](Volume::unix_rights), with the owners and the mode in `facts`.
    pub(crate) fn unix_rights_with(&self, file: impl AsFd, id: FileId, facts: &Statx) -> Result<UnixRights> {
        let names = xattr::Names::of(&file)?;
        let mut rights = UnixRights::of_host(&file, facts, &names)?;
        let stamp = if names.has(STAMP_XATTR) { xattr::get(&file, STAMP_XATTR)? } else { None };
        if let Some(transition) = stamp.as_deref().and_then(Transition::decode) {
            let stored = transition.stored_acl_of(&rights);
            rights.descriptor = self.resolve_descriptor(stored.descriptor)?;
            rights.is_cancelled = stored.is_cancelled;
        } else if let Some(name) = self.acl_attribute_among(&names)
            && stamp.is_none()
            && let Some(stored) = xattr::get(&file, name)?
        {
            (rights.descriptor, rights.is_cancelled) = ntacl::decode(&stored, &rights).unwrap_or_default();
            // Samba's hash covers the POSIX ACLs. If this mount hides them, the stored ACL has to count, or its denials would be lost.
            rights.is_cancelled = rights.is_cancelled && xattr::is_supported(&file, ACCESS_ACL)?;
        } else if names.has(Extra::SecurityDescriptor.xattr()) {
            rights.is_cancelled = stamp.is_some_and(|stamp| !ntacl::is_hash_of(&stamp, &rights));
            rights.descriptor = self.extra(&file, id, Extra::SecurityDescriptor)?;
        } else if names.has(super::ids::ID_XATTR) {
            // The file may have been made while its share had Windows permissions.
            rights.descriptor = self.bundled_descriptor(&file, id)?.unwrap_or_default();
        }
        Ok(rights)
    }

    /// Fails if the mount has accepted a chown(2) or chmod(2), and the file does not have these owners or this mode.
    pub(crate) fn confirm_rights(&self, file: impl AsFd, (uid, gid): (Option<u32>, Option<u32>), mode: Option<u32>) -> Result<()> {
        // Elsewhere a difference can only come from another client's change.
        if !self.mount().ignores_owners() {
            return Ok(());
        }
        let facts = identity::synced_facts(file)?;
        let has_owners = uid.is_none_or(|uid| uid == facts.stx_uid) && gid.is_none_or(|gid| gid == facts.stx_gid);
        let has_mode = mode.is_none_or(|mode| (mode ^ u32::from(facts.stx_mode)).trailing_zeros() >= 9);
        if has_owners && has_mode { Ok(()) } else { Err(Error::Unsupported) }
    }
}

impl Handle {
    /// Changes the permissions, while no other node does. `change` gets the present ones.
    ///
    /// A plain chmod takes the lock too. If it hangs on a lost node, the lock's quarantine keeps it
    /// from landing after a newer one.
    ///
    /// # Errors
    /// Those of `change`, and [`Error::Unsupported`] if an ACL names users or groups and the mount has no POSIX ACLs.
    pub fn change_unix_rights(&self, change: impl FnOnce(UnixRights) -> Result<UnixChange>) -> Result<()> {
        self.alone(|| self.change_rights(change))
    }

    fn change_rights(&self, change: impl FnOnce(UnixRights) -> Result<UnixChange>) -> Result<()> {
        self.volume.refresh_rights(&self.file, self.kind, None, &self.late_errors)?;
        let facts = self.volume.facts_for_rights(&self.file, true)?;
        let before = self.volume.unix_rights_with(&self.file, self.id, &facts)?;
        let change = change(before.clone())?;
        let changed = self.begin_transition(&before, &change).and_then(|()| self.apply(&change, &facts, false));
        self.volume.forget_attributes(self.id);
        // A change that has failed may have been made in part.
        changed.and(self.volume.note_rights_changed(&self.file, self.kind))?;
        if change.uid.is_some() || change.gid.is_some() { self.give_streams_to_owner() } else { Ok(()) }
    }

    pub(crate) fn apply(&self, change: &UnixChange, before: &Statx, is_new: bool) -> Result<()> {
        let special = u32::from(before.stx_mode) & (SETGID | STICKY);
        let special = if identity::file_type(before) == FileType::Directory && !change.is_exact { special } else { 0 };
        if let Some(mode) = self.set_acls(change, before, is_new)? {
            self.set_mode(mode | special)?;
        }
        self.set_owners(change, before)?;
        let differs = |mode: &u32| change.is_exact || mode | special != u32::from(before.stx_mode) & 0o7777;
        if let Some(mode) = change.mode_to_set().filter(differs) {
            self.set_mode(mode | special)?;
        }
        self.store_descriptor(change, None)
    }

    /// Gives an unfinished entry its permissions. The mode comes last, because it finishes the
    /// entry. The entry gets the `plain_mode` if the change has neither a mode nor an ACL.
    pub(crate) fn finish_with_rights(&self, change: &UnixChange, before: &Statx, plain_mode: u32) -> Result<()> {
        // An ACL sets the mode too, so the owner's entry keeps the rights of an unfinished file.
        let mut for_now = change.clone();
        if let Some((access, _)) = &mut for_now.acls {
            access.set(AclTag::Owner, u32::from(before.stx_mode) >> 6 & 7);
        }
        let lacks_acls = self.set_acls(&for_now, before, true)?.is_some();
        self.set_owners(change, before)?;
        let mode = match &change.acls {
            Some((access, _)) if lacks_acls => change.mode_to_set().or(access.as_mode()).or(change.mode),
            Some((access, _)) => change.mode_to_set().or(access.implied_mode()),
            None => change.mode,
        };
        let kept_setgid = if change.is_exact { 0 } else { inherited_setgid(before) };
        let mode = mode.map_or(plain_mode, |mode| mode | kept_setgid);
        self.store_descriptor(change, Some(mode))?;
        self.set_mode(mode)
    }

    fn set_mode(&self, mode: u32) -> Result<()> {
        fchmod(&self.file, Mode::from_raw_mode(mode))?;
        self.volume.confirm_rights(&self.file, (None, None), Some(mode))
    }

    /// Returns the mode that has to stand in for ACLs which the mount refuses. A new file can
    /// always do without them, since its mode is no wider than the share's masks.
    fn set_acls(&self, change: &UnixChange, before: &Statx, is_new: bool) -> Result<Option<u32>> {
        let Some((access, default)) = &change.acls else { return Ok(None) };
        let set = xattr::set(&self.file, ACCESS_ACL, &access.encode()).and_then(|()| match default.0[..] {
            [] if identity::file_type(before) != FileType::Directory => Ok(()),
            [] => xattr::remove(&self.file, DEFAULT_ACL),
            _ => xattr::set(&self.file, DEFAULT_ACL, &default.encode()),
        });
        match (set, access.as_mode().or(change.mode.filter(|_| is_new))) {
            (Err(Error::Unsupported), Some(mode)) => Ok(Some(mode)),
            (set, _) => set.map(|()| None),
        }
    }

    fn set_owners(&self, change: &UnixChange, before: &Statx) -> Result<()> {
        // A chown clears the setuid and setgid bits, even if the owners stay.
        let clears = change.is_exact && u32::from(before.stx_mode) & (SETUID | SETGID) != 0;
        let uid = change.uid.filter(|uid| clears || *uid != before.stx_uid);
        let gid = change.gid.filter(|gid| clears || *gid != before.stx_gid);
        if uid.is_some() || gid.is_some() {
            fchown(&self.file, uid.map(Uid::from_raw), gid.map(Gid::from_raw))?;
            self.volume.confirm_rights(&self.file, (uid, gid), None)?;
        }
        Ok(())
    }

    /// Stores the descriptor with a stamp of the file's Unix permissions. A `later_mode` counts in
    /// place of the present one.
    fn store_descriptor(&self, change: &UnixChange, later_mode: Option<u32>) -> Result<()> {
        if change.descriptor.is_empty() {
            return Ok(());
        }
        let mut rights = UnixRights::of_host(&self.file, &identity::synced_facts(&self.file)?, &xattr::Names::of(&self.file)?)?;
        if let Some(mode) = later_mode {
            rights.mode = rights.mode & !0o7777 | mode & 0o7777;
            rights.access.follow_mode(mode);
        }
        self.set_first_descriptor(&change.descriptor)?;
        xattr::set(&self.file, STAMP_XATTR, &ntacl::hash_of(&rights))
    }

    /// Cancels the stored ACL, as a chmod on the host does.
    pub(crate) fn cancel_descriptor(&self) -> Result<()> {
        xattr::set(&self.file, STAMP_XATTR, &ntacl::hash_of(&UnixRights::default()))
            .map(|()| self.volume.forget_attributes(self.id))
    }

    /// Clears the bits that a write by an ordinary user clears. The kernel leaves them to a node that runs as root.
    pub(crate) fn clear_setuid(&self) -> Result<()> {
        let mode = u32::from(identity::facts(&self.file)?.stx_mode);
        let cleared = mode & !(SETUID | if mode & 0o010 == 0 { 0 } else { SETGID });
        if cleared != mode {
            fchmod(&self.file, Mode::from_raw_mode(cleared))?;
            self.volume.forget_attributes(self.id);
        }
        Ok(())
    }
}

/// The setgid bit that a new folder has got from its parent. Zero for a file.
pub(crate) fn inherited_setgid(new: &Statx) -> u32 {
    if identity::file_type(new) == FileType::Directory { u32::from(new.stx_mode) & SETGID } else { 0 }
}

#[cfg(test)]
mod tests;
