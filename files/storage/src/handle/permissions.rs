//! Changes the owner, mode and ACLs of a file, and the access list that is stored beside them.

use super::Handle;
use crate::base::error::{Error, Result};
use crate::base::formats::acl::AclTag;
use crate::base::formats::ntacl;
use crate::base::formats::transition::{Transition, steps_of};
use crate::base::formats::unix_rights::{SETGID, SETUID, STICKY, UnixChange, UnixRights, inherited_setgid};
use crate::base::identity;
use crate::base::sys::{FileType, Gid, Mode, Statx, Uid, fchmod, fchown};
use crate::mount::xattr;
use crate::volume::metadata::unix::{ACCESS_ACL, DEFAULT_ACL, STAMP_XATTR};

/// The most bytes of both ACLs in the record itself. Longer ones go to the hidden folder, because
/// ext4 has one block for all attributes of a file.
const INLINE_BYTES_MAX: usize = 1024;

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

    /// Records a change that is about to replace the stored ACL.
    pub(super) fn begin_transition(&self, before: &UnixRights, change: &UnixChange) -> Result<()> {
        let is_read_by_all = self.volume.cluster().is_none_or(|cluster| cluster.rule_level() >= lease::ACL_TRANSITIONS_SINCE);
        if change.descriptor.is_empty() || !is_read_by_all {
            return Ok(());
        }
        let mut transition = Transition {
            before: ntacl::hash_of(before),
            was_cancelled: before.is_cancelled,
            steps: steps_of(before, change),
            old: before.descriptor.clone(),
            new: change.descriptor.clone(),
        };
        if transition.old.len() + transition.new.len() <= INLINE_BYTES_MAX {
            match xattr::set(&self.file, STAMP_XATTR, &transition.encode()?) {
                // The file's other attributes may have taken the room.
                Err(Error::DiskFull) => {}
                recorded => return recorded,
            }
        }
        transition.old = self.volume.store_descriptor(&transition.old)?;
        transition.new = self.volume.store_descriptor(&transition.new)?;
        xattr::set(&self.file, STAMP_XATTR, &transition.encode()?)
    }
}

#[cfg(test)]
mod tests {
    use lease::VolumeId;

    use super::*;
    use crate::base::formats::acl::Acl;
    use crate::volume::metadata::records::Extra;
    use crate::{Attributes, HostView, Kind, Mount, Setting, SmbPath, Volume};

    fn change_to(descriptor: &[u8], reader: u32) -> UnixChange {
        let tags = [AclTag::Owner, AclTag::User(reader), AclTag::OwningGroup, AclTag::Mask, AclTag::Other];
        let acl = Acl(tags.into_iter().zip([7, 5, 0, 5, 0]).collect());
        UnixChange { acls: Some((acl.clone(), acl)), descriptor: descriptor.to_vec(), ..UnixChange::default() }
    }

    #[test]
    fn a_change_that_ends_after_any_call_leaves_the_old_acl_or_the_new_one() {
        let top = tempfile::tempdir().unwrap();
        let setting = Setting { mount: Mount::new(false, false).into(), cluster: None, follow_symlinks: false };
        let volume = Volume::open_as(top.path(), VolumeId::new(1), setting, HostView::Unix).unwrap();
        for (name, new) in [("short", vec![1; 40]), ("long", vec![1; 5000])] {
            let path = SmbPath::parse(name).unwrap();
            let folder = volume.create_new(&path, Kind::Directory, Attributes::default()).unwrap();
            let rights = || volume.unix_rights(&folder.file, folder.id, true).unwrap();
            let acl = || Some(rights()).filter(|rights| !rights.is_cancelled).map(|rights| rights.descriptor);
            folder.change_unix_rights(|_| Ok(change_to(b"old", 1001))).unwrap();
            let change = change_to(&new, 1002);
            let posix = change.acls.as_ref().unwrap().0.encode();

            folder.begin_transition(&rights(), &change).unwrap();
            assert_eq!(acl(), Some(b"old".to_vec()));
            for attribute in [ACCESS_ACL, DEFAULT_ACL] {
                xattr::set(&folder.file, attribute, &posix).unwrap();
                assert_eq!(acl(), Some(new.clone()), "after {attribute}");
            }
            folder.set_extra(Extra::SecurityDescriptor, &new).unwrap();
            assert_eq!(acl(), Some(new));
            folder.set_mode(0o700).unwrap();
            assert_eq!(acl(), None, "a chmod ends the stored ACL");
        }
    }
}
