//! Makes the change of a stored ACL one step for clients, wherever its node dies.
//!
//! The host takes the POSIX ACLs, the owners, the mode and the stored ACL in a call each. So the
//! node first replaces the file's stamp by a record of both ACLs. The old one counts until the Unix
//! permissions change, and the new one from then on. The change's last call writes a stamp again.

use xxhash_rust::xxh3::xxh3_64;

use super::{STAMP_XATTR, UnixChange, UnixRights};
use crate::error::{Error, Result};
use crate::handle::Handle;
use crate::metadata::acl::Acl;
use crate::metadata::xattr;
use crate::samba::ntacl;

/// The most bytes of both ACLs in the record itself. Longer ones go to the hidden folder, because
/// ext4 has one block for all attributes of a file.
const INLINE_BYTES_MAX: usize = 1024;

/// The record of a change that has begun. It is longer than any stamp.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Transition {
    /// The stamp of the Unix permissions before the change.
    before: [u8; 32],
    was_cancelled: bool,
    /// The [outline](outline_of) of the Unix permissions after each call of the change.
    steps: Vec<[u8; 8]>,
    /// Each is a descriptor, or a reference to one.
    old: Vec<u8>,
    new: Vec<u8>,
}

/// The ACL that a file in transition has.
pub(super) struct StoredAcl {
    pub(super) descriptor: Vec<u8>,
    pub(super) is_cancelled: bool,
}

impl Transition {
    pub(super) fn stored_acl_of(self, now: &UnixRights) -> StoredAcl {
        if ntacl::is_hash_of(&self.before, now) {
            StoredAcl { descriptor: self.old, is_cancelled: self.was_cancelled }
        } else if self.steps.contains(&outline_of(now)) {
            StoredAcl { descriptor: self.new, is_cancelled: false }
        } else {
            // A later chmod or chown ends the stored ACL, as it does with a stamp.
            StoredAcl { descriptor: self.old, is_cancelled: true }
        }
    }

    fn encode(&self) -> Result<Vec<u8>> {
        let steps = u8::try_from(self.steps.len()).map_err(|_| Error::InvalidParameter)?;
        let old_bytes = u16::try_from(self.old.len()).map_err(|_| Error::DescriptorTooLarge)?;
        let head = [&self.before[..], &[self.was_cancelled.into(), steps], &old_bytes.to_le_bytes()].concat();
        Ok([&head, self.steps.as_flattened(), &self.old, &self.new].concat())
    }

    /// None for a stamp.
    pub(super) fn decode(bytes: &[u8]) -> Option<Transition> {
        let (before, rest) = bytes.split_first_chunk()?;
        let (&[was_cancelled, steps, low, high], rest) = rest.split_first_chunk()?;
        let (steps, rest) = rest.split_at_checked(8 * usize::from(steps))?;
        let (old, new) = rest.split_at_checked(u16::from_le_bytes([low, high]).into())?;
        let steps = steps.as_chunks().0.to_vec();
        Some(Transition { before: *before, was_cancelled: was_cancelled != 0, steps, old: old.to_vec(), new: new.to_vec() })
    }
}

/// A hash of what Unix permissions give to whom. Unlike a stamp it can be foreseen, because it does
/// not depend on whether the host keeps them as an ACL or as a mode.
fn outline_of(rights: &UnixRights) -> [u8; 8] {
    let owners = [rights.uid, rights.gid].map(u32::to_le_bytes);
    let access = Acl(rights.entries().collect());
    xxh3_64(&[owners.as_flattened(), &access.encode(), &rights.default.encode()].concat()).to_le_bytes()
}

/// The outlines through which [`Handle::apply`] takes a file.
fn steps_of(before: &UnixRights, change: &UnixChange) -> Vec<[u8; 8]> {
    let mut ways = vec![before.clone()];
    let mut steps = Vec::new();
    if let Some((access, default)) = &change.acls {
        let mut with_acls =
            UnixRights { mode: access.implied_mode().unwrap_or(before.mode), access: access.clone(), ..before.clone() };
        steps.push(outline_of(&with_acls));
        if before.is_folder() {
            with_acls.default = default.clone();
        }
        // A mount without POSIX ACLs gets a mode in their place.
        let with_mode = access.as_mode().map(|mode| UnixRights { mode, ..before.clone() });
        ways = [with_acls].into_iter().chain(with_mode).collect();
    }
    for mut rights in ways {
        steps.push(outline_of(&rights));
        rights.uid = change.uid.unwrap_or(rights.uid);
        rights.gid = change.gid.unwrap_or(rights.gid);
        steps.push(outline_of(&rights));
        if let Some(mode) = change.mode_to_set() {
            rights.mode = mode;
            rights.access.follow_mode(mode);
            steps.push(outline_of(&rights));
        }
    }
    steps.dedup();
    steps
}

impl Handle {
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

    use super::super::{ACCESS_ACL, DEFAULT_ACL};
    use super::*;
    use crate::metadata::acl::AclTag;
    use crate::metadata::extra::Extra;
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

    #[test]
    fn the_stored_form_stays_readable() {
        let transition = Transition { before: [7; 32], was_cancelled: true, steps: vec![[9; 8]], old: vec![1, 2], new: vec![3] };
        let stored = [&[7; 32][..], &[1, 1, 2, 0], &[9; 8], &[1, 2, 3]].concat();
        assert_eq!(transition.encode().as_ref(), Ok(&stored));
        assert_eq!(Transition::decode(&stored), Some(transition));
        assert_eq!(Transition::decode(&[7; 32]), None);
    }
}
